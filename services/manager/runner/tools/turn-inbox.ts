/**
 * Lets the model read replies and posts during a turn. They are acknowledged when the turn ends. New requests are not
 * returned, because each gets its own turn.
 */
import { once } from "node:events";
import { waitAtMost } from "../../../../shared/core/async/wait.ts";
import { MAX_RESULT_BYTES } from "../../../../shared/mcp/format.ts";
import type { BatchInbox } from "../../../../shared/mcp/inbox.ts";
import { type PromptMessage, linesOf } from "../prompts/message.ts";
import { fitting, isPost } from "../turns/queue.ts";
import type { Input } from "../store.ts";
import { receiveFiles } from "./files.ts";
import type { Turn } from "../turns/turn.ts";
import { type ToolHost, countWait } from "./tool-host.ts";

function isReplyFor(turn: Turn | undefined, { kind, request, replyFor }: Input): boolean {
  if (replyFor !== undefined) return replyFor.parent === turn?.work.key && turn.isListening;
  return kind === "reply" && (request === undefined || request.id === turn?.work.request?.id);
}

/** The files' text would not fit in the result. */
async function withFiles(host: ToolHost, input: Input): Promise<PromptMessage> {
  if (input.files === undefined) return input.message;
  const { attachedFiles, fileError } = await receiveFiles(host, input);
  return { ...input.message, attachedFiles: attachedFiles?.map(({ name, path }) => ({ name, path })), fileError };
}

export function turnInbox(host: ToolHost): BatchInbox {
  const { queue } = host;
  const readable = (turn: Turn | undefined): Input[] =>
    queue.all().filter((input) => {
      const isOwnThread = input.thread === (turn === undefined ? host.thread : turn.thread);
      return (isPost(input) || isReplyFor(turn, input)) && isOwnThread && turn?.inputs.includes(input) !== true;
    });
  return {
    read: async (limit, waitMs, signal) => {
      const turn = host.turn();
      const deadline = performance.now() + waitMs;
      while (readable(turn).length === 0 && !signal.aborted && performance.now() < deadline) {
        const waited = new AbortController();
        const added = waitAtMost(once(queue, "added", { signal: waited.signal }), deadline - performance.now());
        await (turn?.wait(added) ?? added);
        waited.abort();
      }
      const available = host.turn() === turn ? readable(turn) : [];
      if (available.length === 0 && host.turn() === turn) countWait(host, "inbox", waitMs);
      const inputs = fitting(available.slice(0, limit), MAX_RESULT_BYTES);
      const messages = await Promise.all(inputs.map((input) => withFiles(host, input)));
      return {
        lines: messages.flatMap(linesOf),
        more: available.length > inputs.length,
        settle: (delivered) => {
          if (turn === undefined) return delivered ? queue.finish(inputs) : undefined;
          turn.inputs = delivered
            ? [...turn.inputs, ...inputs]
            : turn.inputs.filter((input) => !inputs.includes(input));
          // What the model told the requester before it read this reply was not yet the answer.
          if (inputs.some(({ request }) => request !== undefined)) {
            turn.tools.answer = undefined;
            turn.tools.hasAskedPeer = false;
          }
        },
      };
    },
    buffered: () => readable(host.turn()).length,
    release: () => queue.release(queue.all()),
  };
}
