/** Carries out a call of the tool `ask`, with the operations of A2A's tasks. */
import type { CallToolResult } from "@modelcontextprotocol/server";
import { pause, unlessAborted, waitAtMost } from "../../../shared/core/async/wait.ts";
import { ErrorCode, isUnreachable, toCotalError } from "../../../shared/core/contract/errors.ts";
import { TRANSIENT_ERRORS } from "../../../shared/endpoints/client/retry.ts";
import { MAX_WAIT_SECONDS } from "../../../shared/mcp/wait-limit.ts";
import { refusalOf } from "../json-rpc/answer.ts";
import type { CallContext } from "../tasks/context.ts";
import { waitForResult } from "../tasks/follow.ts";
import { admitMessage } from "../tasks/operations.ts";
import { type Snapshot, isInProgress } from "../tasks/progress.ts";
import { acceptMessage } from "../tasks/send.ts";
import { cancelTask, readSnapshot } from "../tasks/tasks.ts";
import { type Arguments, operationOf } from "./arguments.ts";
import { jsonBlock, resultOf } from "./results.ts";

export type ToolCall = {
  /** The same in each repeat by the proxy. */
  readonly id: string;
  /** When the client began to wait, in epoch milliseconds. */
  readonly startedAt: number;
  readonly onProgress: (snapshot: Snapshot) => Promise<void>;
  /** Gets the errors that are not the caller's fault. */
  readonly onFailure: (thrown: unknown) => void;
};

const PROGRESS_MS = 5000;
/** A read waits while the delivery service restarts, which must not keep the id from the client. */
const READ_MS = 3000;
/** These refusals of the tasks name A2A's fields. */
const REWORDINGS: readonly (readonly [RegExp, string])[] = [
  [/^this messageId/, "this key"],
  [/another contextId$/, "another thread"],
  [/^you have no such task/, "you have no such request"],
  [/^the task is not waiting for your input.*/, "that request has no open question; to ask again, leave out id"],
];

/** Never rejects. An error says how to continue without asking twice. */
export async function ask(context: CallContext, args: Arguments, call: ToolCall): Promise<CallToolResult> {
  let recovery = "repeat it";
  try {
    context.signal.throwIfAborted();
    const operation = operationOf(args, call.id);
    if (operation.kind === "cancel")
      return { ...(await resultOf(context, await cancelTask(context, operation.id))), isError: false };
    if (operation.kind === "send") {
      admitMessage(context);
      recovery = `the request may have been sent, so repeat the call with the key ${operation.message.messageId}`;
    }
    const first = await (operation.kind === "send"
      ? acceptMessage(context, operation.message, { willFollow: args.waitSeconds !== 0 })
      : readSnapshot(context, operation.id));
    recovery = `do not ask again, but call with only the id ${first.task.id}`;
    const until = call.startedAt + Math.min(args.waitSeconds ?? Infinity, MAX_WAIT_SECONDS) * 1000;
    return await resultOf(context, await follow(context, first, until, call));
  } catch (thrown) {
    const refusal = refusalOf(thrown);
    if (refusal === undefined && !context.signal.aborted) call.onFailure(thrown);
    const error = refusal === undefined ? `${causeOf(thrown)}; ${recovery}` : inToolTerms(refusal.message);
    return { content: [jsonBlock({ error })], isError: true };
  }
}

function causeOf(thrown: unknown): string {
  const error = toCotalError(thrown);
  return isUnreachable(error) || error.code === ErrorCode.Internal ? "the call was interrupted" : error.message;
}

const inToolTerms = (message: string): string =>
  REWORDINGS.reduce((text, [pattern, words]) => text.replace(pattern, words), message);

/** Returns an open request if the time is over, or the server stops. */
async function follow(context: CallContext, first: Snapshot, until: number, call: ToolCall): Promise<Snapshot> {
  let current = first;
  while (isInProgress(current.progress.state) && Date.now() < until && !context.signal.aborted) {
    await call.onProgress(current);
    current = await nextSnapshot(context, current, Math.min(PROGRESS_MS, until - Date.now()));
  }
  return current;
}

function ignoreTransient(thrown: unknown): undefined {
  if (!TRANSIENT_ERRORS.has(toCotalError(thrown).code)) throw thrown;
  return undefined;
}

async function nextSnapshot(context: CallContext, known: Snapshot, waitMs: number): Promise<Snapshot> {
  const waited = new AbortController();
  void pause(waitMs, waited.signal).then(() => waited.abort());
  context.signal.addEventListener("abort", () => waited.abort(), { signal: waited.signal });
  try {
    const result = await unlessAborted(waitForResult({ ...context, signal: waited.signal }, known), waited.signal);
    if (result !== undefined || context.signal.aborted) return result ?? known;
    return (await waitAtMost(readSnapshot(context, known.task.id).catch(ignoreTransient), READ_MS)) ?? known;
  } finally {
    waited.abort();
  }
}
