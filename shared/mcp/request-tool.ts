/** The tool that asks an agent or a role, and waits for that answer. A managed agent's own tools for that build on it. */
import { z } from "zod";
import { pause } from "../core/async/wait.ts";
import { badRequest } from "../core/contract/errors.ts";
import { parseJson } from "../core/contract/json.ts";
import type { FileToSend, RequestOptions, SentRequest } from "../requests/client/types.ts";
import { AnswerJsonSchema, AnswerSchema } from "../requests/contract/answer-schema.ts";
import type { RequestStatus } from "../requests/contract/status.ts";
import { type RequestTarget, isOpenState } from "../requests/contract/requests.ts";
import { fitPrefix } from "./format.ts";
import { describeMissingRole } from "./missing-role.ts";
import { type Tool, type ToolContext, defineTool, isNotObserver, withoutAtSign } from "./tool.ts";
import { MAX_WAIT_SECONDS } from "./wait-limit.ts";

/** Models often fill optional arguments with empty values, which therefore count as absent. */
export const RequestInput = z.object({
  agent: z.string().optional(),
  role: z.string().optional(),
  text: z.string().optional(),
  thread: z.string().optional(),
  // Several model APIs reject an object parameter that declares no properties.
  schema: z.string().optional().describe('The answer\'s fields as JSON, such as {"ok":"boolean"}'),
  jsonSchema: z.string().optional().describe("Or a JSON Schema"),
  id: z.string().optional().describe("Continues with an earlier request"),
  offset: z.number().optional(),
  cancel: z.boolean().optional(),
});

/** `tool` is the one with which the model continues with a request, if that is not the one that it has called. */
type Continuing = {
  readonly tool?: string;
  readonly offset?: number | undefined;
  readonly cancel?: boolean | undefined;
};

export const REQUEST_TOOL: Tool = defineTool({
  name: "cotal_request",
  description: "Ask an agent or a role, and wait for the answer. For a follow-up, give the same thread.",
  input: RequestInput,
  allowed: isNotObserver,
  run: (args, context) => runRequestTool(args, context),
});

export async function runRequestTool(
  args: z.infer<typeof RequestInput>,
  context: ToolContext,
  files: readonly FileToSend[] = [],
): Promise<string> {
  const { id, agent, role, text, thread, schema, jsonSchema } = args;
  if (id && text) throw badRequest("give either id or text", "for a follow-up, give text and thread");
  if (id) return continueWith(context.session.requests.get(id), context, args);
  if (args.cancel === true) throw badRequest("cancel needs id");
  if (!text || Boolean(agent) === Boolean(role)) throw badRequest("give text, and either agent or role");
  const fields = schema ? AnswerSchema.safeParse(parseJson(schema)).data : undefined;
  if (schema && fields === undefined) {
    throw badRequest("schema must map each field to string, number, boolean, array, record or null");
  }
  const document = jsonSchema ? AnswerJsonSchema.safeParse(parseJson(jsonSchema)).data : undefined;
  if (jsonSchema && document === undefined) throw badRequest("jsonSchema must be a JSON object");
  const to = role ? { role } : { agent: await context.resolveRecipient(withoutAtSign(agent ?? "")) };
  return ask(context, to, text, { thread: thread || undefined, schema: fields, jsonSchema: document, files });
}

export async function ask(
  context: ToolContext,
  to: RequestTarget,
  text: string,
  options: RequestOptions,
  continuing: Continuing = {},
): Promise<string> {
  const { session } = context;
  const request = await session.request(to, text, options);
  if ("agent" in to || (await session.audience({ kind: "ask", role: to.role })).state !== "none")
    return continueWith(request, context, continuing);
  const status = await request.status();
  if (!isOpenState(status.state)) return continueWith(request, context, continuing);
  const next = `Call ${continuing.tool ?? "again"} with this id and cancel, and then ask another role or answer without it.`;
  return formatOpen(status, `${await describeMissingRole(session, to.role)} ${next}`);
}

/** Waits for the answer, reads more of it, or cancels the request. */
export async function continueWith(
  request: SentRequest,
  context: ToolContext,
  continuing: Continuing,
): Promise<string> {
  const { peers, signal } = context;
  const { tool = "again", offset = 0, cancel } = continuing;
  const waitMs = peers?.waitMs ?? MAX_WAIT_SECONDS * 1000;
  const status = cancel === true ? await request.cancel() : await waitBriefly(request, waitMs, signal);
  if (isOpenState(status.state))
    return formatOpen(status, peers?.afterWaiting(status.id, waitMs) ?? `call ${tool} with this id to wait longer`);
  const files = status.files.length > 0 && peers !== undefined ? await peers.receiveFiles(status) : status.files;
  return formatEnded(status, files, offset, tool);
}

async function waitBriefly(request: SentRequest, waitMs: number, callerGone: AbortSignal): Promise<RequestStatus> {
  const waited = new AbortController();
  const stop = (): void => waited.abort();
  callerGone.addEventListener("abort", stop, { signal: waited.signal });
  void pause(waitMs, waited.signal).then(stop);
  try {
    return await request.result({ signal: waited.signal });
  } catch (error) {
    if (!waited.signal.aborted || callerGone.aborted) throw error;
    return await request.status();
  } finally {
    stop();
  }
}

const headerOf = ({ id, state, thread, agent, conversationLost, conversationShortened }: RequestStatus): object => ({
  id,
  state,
  thread,
  from: agent,
  conversationLost: conversationLost || undefined,
  conversationShortened,
});

const formatOpen = (status: RequestStatus, next: string): string =>
  fitPrefix(status.text, (text) => ({ ...headerOf(status), text, next })).line;

function formatEnded(status: RequestStatus, files: readonly object[], offset: number, tool: string): string {
  const attached = [...(status.value === undefined ? [] : [status.value]), ...files].map((each) =>
    JSON.stringify(each),
  );
  const rest = [status.text, ...attached].filter(Boolean).join("\n").slice(offset);
  const nextStep = (shown: number): string | undefined =>
    shown < rest.length ? `call ${tool} with this id and offset ${offset + shown} for the rest` : undefined;
  return fitPrefix(rest, (start) => ({ ...headerOf(status), text: start, next: nextStep(start.length) })).line;
}
