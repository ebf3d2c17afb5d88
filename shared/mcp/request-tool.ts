/** The tool that asks an agent or a role, and waits for that answer. */
import { z } from "zod";
import { pause } from "../core/async/wait.ts";
import { badRequest } from "../core/contract/errors.ts";
import { parseJson } from "../core/contract/json.ts";
import type { SentRequest } from "../requests/client/types.ts";
import { AnswerJsonSchema, AnswerSchema } from "../requests/contract/answer-schema.ts";
import type { RequestStatus } from "../requests/contract/status.ts";
import { isOpenState } from "../requests/contract/requests.ts";
import { fitPrefix } from "./format.ts";
import { MAX_WAIT_SECONDS } from "./message-tools.ts";
import { type Tool, type ToolContext, defineTool, isNotObserver, withoutAtSign } from "./tool.ts";

/** Models often fill optional arguments with empty values, which therefore count as absent. */
const Input = z.object({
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

export const REQUEST_TOOL: Tool = defineTool({
  name: "cotal_request",
  description: "Ask an agent or a role, and wait for the answer. For a follow-up, give the same thread.",
  input: Input,
  allowed: isNotObserver,
  run: async (args, context) => {
    if (args.id && args.text) throw badRequest("give either id or text", "for a follow-up, give text and thread");
    if (args.cancel === true && !args.id) throw badRequest("cancel needs id");
    const request = args.id ? context.session.requests.get(args.id) : await send(args, context);
    const waitMs = context.peers?.waitMs ?? MAX_WAIT_SECONDS * 1000;
    const status = args.cancel === true ? await request.cancel() : await waitBriefly(request, waitMs, context.signal);
    if (!isOpenState(status.state)) return formatStatus(status, args.offset ?? 0);
    const next = context.peers?.afterWaiting(status.id, waitMs) ?? "call again with this id to wait longer";
    return formatStatus(status, 0, next);
  },
});

async function send(
  { agent, role, text, thread, schema, jsonSchema }: z.infer<typeof Input>,
  context: ToolContext,
): Promise<SentRequest> {
  if (!text || Boolean(agent) === Boolean(role)) throw badRequest("give text, and either agent or role");
  const fields = schema ? AnswerSchema.safeParse(parseJson(schema)).data : undefined;
  if (schema && fields === undefined) {
    throw badRequest("schema must map each field to string, number, boolean, array, record or null");
  }
  const document = jsonSchema ? AnswerJsonSchema.safeParse(parseJson(jsonSchema)).data : undefined;
  if (jsonSchema && document === undefined) throw badRequest("jsonSchema must be a JSON object");
  const to = role ? { role } : { agent: await context.resolveRecipient(withoutAtSign(agent ?? "")) };
  return context.session.request(to, text, { thread: thread || undefined, schema: fields, jsonSchema: document });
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

function formatStatus(
  { id, state, thread, agent, text, value, files, conversationLost }: RequestStatus,
  offset: number,
  whileOpen?: string,
): string {
  const attached = [...(value === undefined ? [] : [value]), ...files].map((each) => JSON.stringify(each));
  const rest = [text, ...attached].filter(Boolean).join("\n").slice(offset);
  const header = { id, state, thread, from: agent, conversationLost: conversationLost || undefined };
  const nextStep = (shown: number): string | undefined => {
    if (whileOpen !== undefined) return whileOpen;
    return shown < rest.length ? `call again with this id and offset ${offset + shown} for the rest` : undefined;
  };
  return fitPrefix(rest, (start) => ({ ...header, text: start, next: nextStep(start.length) })).line;
}
