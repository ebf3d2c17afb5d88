/** One tool for each of the persona's peers. A call is a request, whose result is the tool's. */
import { z } from "zod";
import { notAcceptedError } from "../../../../../../shared/messaging/contract/accept-from.ts";
import type { Peer } from "../../../../../../shared/agents/files/peers.ts";
import { retry } from "../../../../../../shared/core/async/retry.ts";
import { Outcome, badRequest, isUnreachable, toCotalError } from "../../../../../../shared/core/contract/errors.ts";
import { dotForm } from "../../../../../../shared/core/contract/principals.ts";
import { resolveRecipient } from "../../../../../../shared/messaging/client/publish/recipient.ts";
import type { FileToSend, SentRequest } from "../../../../../../shared/requests/client/types.ts";
import type { RequestStatus } from "../../../../../../shared/requests/contract/status.ts";
import { fileOfPart } from "../files.ts";
import { filesOf } from "../messages.ts";
import { type CallContext, type Tool, type ToolResult, checkedBy, unknownOutcome } from "./tool.ts";

const Input = z.object({ question: z.string().trim().min(1), files: z.array(z.string()).nullish() });

const FILES = { type: "array", items: { type: "string" }, description: "Names of files to pass on" } as const;

/** A small model chooses better among short names, and among fewer arguments. */
export const peerTool = (peer: Peer, hasFiles: boolean): Tool => ({
  name: `ask_${peer.name}`,
  description: peer.description || `Ask ${peer.name}.`,
  inputSchema: {
    type: "object",
    properties: { question: { type: "string" }, ...(hasFiles && { files: FILES }) },
    required: ["question"],
  },
  check: checkedBy(Input),
  repeat: "by-key",
  run: (args, context, key) => context.turn.wait(ask(context, peer, Input.parse(args), key)),
});

async function ask(context: CallContext, peer: Peer, input: z.infer<typeof Input>, key: string): Promise<ToolResult> {
  const { signal, timings, turn, transcript } = context;
  const policy = { retryIf: isUnreachable, delay: timings.retryMs, signal };
  let sent: SentRequest | undefined;
  try {
    const request = await retry(policy, () => send(context, peer, input, key));
    sent = request;
    return resultOf(context, peer, await retry(policy, () => request.result({ signal })));
  } catch (thrown) {
    const { message, outcome } = toCotalError(thrown);
    if (!signal.aborted)
      return sent === undefined && outcome === Outcome.NotExecuted
        ? { outcome: "failed", text: message }
        : unknownOutcome(message);
    // A turn that is only suspended finds the request again.
    if (turn.isInterrupted())
      sent
        ?.cancel()
        .catch((error: unknown) =>
          transcript.add("runner", `Cannot cancel its request: ${toCotalError(error).message}`),
        );
    throw thrown;
  }
}

async function send(
  context: CallContext,
  { kind, name }: Peer,
  input: z.infer<typeof Input>,
  key: string,
): Promise<SentRequest> {
  const { session, turn, message } = context;
  const to = kind === "role" ? { role: name } : { agent: dotForm(await resolveRecipient(session, name)) };
  // Models often fill an optional list with an empty entry.
  const names = (input.files ?? []).filter((file) => file !== "");
  const files = await Promise.all(names.map((file) => fileToSend(context, file)));
  return session.request(to, input.question, {
    ...turn.childOptions(to),
    ...message.trace,
    madeFor: message.madeFor,
    files,
    idempotencyKey: key,
  });
}

/** Only the conversation's own files can be passed on. Of several with one name, it is the latest. */
async function fileToSend({ conversation, files, session }: CallContext, name: string): Promise<FileToSend> {
  const known = filesOf([...conversation.earlier.flatMap(({ steps }) => steps), ...conversation.steps]);
  const file = known.findLast((each) => each.name === name);
  if (file === undefined)
    throw badRequest(
      `There is no file ${JSON.stringify(name)}. The files are: ${JSON.stringify(known.map((each) => each.name))}`,
    );
  const content = file.part === undefined ? await files.read(file) : session.files.download(file.part);
  return { name, mediaType: file.mediaType, content };
}

function resultOf({ session, accepts }: CallContext, { name }: Peer, status: RequestStatus): ToolResult {
  const { state, agent, replyId, value } = status;
  if (agent !== undefined && replyId !== undefined && !accepts(agent))
    return { outcome: "failed", text: notAcceptedError(session.me.name, agent).message };
  const text = [status.text, value === undefined ? "" : JSON.stringify(value)].filter(Boolean).join("\n");
  const files = status.files.length === 0 ? undefined : status.files.map(fileOfPart);
  if (state === "answered") return { outcome: "done", text, files };
  if (state === "needs-input")
    return { outcome: "done", text: `${name} needs an answer before it can go on: ${text}`, files };
  return { outcome: "failed", text: `${name} gave no answer. The request ended as ${state}. ${text}`.trim() };
}
