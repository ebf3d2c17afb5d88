/** The arguments of the tool `ask`, and what a call with them means. */
import { Message, Part, Role } from "@a2a-js/sdk";
import { z } from "zod";
import type { Publication } from "../../../shared/a2a/contract/publications.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { JsonText, parseJsonText } from "../../../shared/mcp/json-argument.ts";
import { nullAsAbsent } from "../../../shared/mcp/null-arguments.ts";
import { MAX_WAIT_SECONDS } from "../../../shared/mcp/wait-limit.ts";
import { A2A_TASK_LIMITS } from "../../../shared/requests/contract/a2a-tasks.ts";

/** The text is the message's other part. */
const MAX_FILES = 31;

const Name = z.string().max(A2A_TASK_LIMITS.idLength);

const File = z.strictObject({
  name: z.string().min(1),
  text: z.string().optional().describe("The content of a text file"),
  base64: z.base64().optional().describe("The content of any other file"),
  mediaType: z.string().optional(),
});

const COMMON_FIELDS = {
  text: z.string().optional().describe("What you ask. With id: your answer to its question."),
  id: z.string().optional().describe("From an earlier result. Without text, waits for that request's answer."),
  cancel: z.boolean().optional().describe("With id: cancels the request"),
  key: Name.optional().describe("For programs that retry: a repeat with the same key asks nothing again"),
  waitSeconds: z.number().min(0).optional().describe(`Default and longest: ${MAX_WAIT_SECONDS}`),
};

const AgentArguments = z.strictObject({
  ...COMMON_FIELDS,
  thread: Name.optional().describe("From an earlier result, for a follow-up in the same conversation"),
  files: z.array(File).max(MAX_FILES).optional(),
});

/** A run has no conversation, and takes no files. */
const WorkflowArguments = z.strictObject({
  ...COMMON_FIELDS,
  data: JsonText.optional().describe("Structured input, or the answer to a question that has a schema, as JSON"),
});

export type Arguments = z.output<typeof AgentArguments> & z.output<typeof WorkflowArguments>;

export const argumentsOf = ({ to }: Publication): z.ZodType<Arguments> =>
  z.preprocess(withoutEmptyTexts, nullAsAbsent<Arguments>("start" in to ? WorkflowArguments : AgentArguments));

/** Models also give `""` for arguments of other types. */
const withoutEmptyTexts = (args: unknown): unknown =>
  isObject(args) ? Object.fromEntries(Object.entries(args).filter(([, value]) => value !== "")) : args;

export type Operation =
  | { readonly kind: "send"; readonly message: Message }
  | { readonly kind: "wait" | "cancel"; readonly id: string };

/**
 * `callId` stands in for a missing `key`. Models often fill optional arguments with empty values, which therefore count
 * as absent.
 */
export function operationOf(args: Arguments, callId: string): Operation {
  const { id = "", thread = "", key, cancel = false } = args;
  const parts = partsOf(args);
  if (cancel) {
    if (id === "" || parts.length > 0) throw badRequest("cancel needs id, and takes no message");
    return { kind: "cancel", id };
  }
  if (parts.length > 0) {
    const ids = { messageId: key || callId, taskId: id, contextId: thread };
    return { kind: "send", message: { ...Message.fromJSON(ids), role: Role.ROLE_USER, parts } };
  }
  if (id !== "") return { kind: "wait", id };
  throw badRequest("the request has no content; give text to ask, or the id from an earlier result");
}

function partsOf({ text, data, files = [] }: Arguments): Part[] {
  const parts = text ? [Part.fromJSON({ text })] : [];
  const value = data ? parseJsonText(data, "data", "put a string in double quotes, or give it as text") : null;
  if (value !== null) parts.push({ ...Part.fromJSON({}), content: { $case: "data", value } });
  return [...parts, ...files.map(filePart)];
}

function filePart({ name, text, base64, mediaType = "" }: z.output<typeof File>): Part {
  if ((text && base64) || (text ?? base64) === undefined)
    throw badRequest(`the file ${name} needs either text or base64`);
  const value = base64 ? Buffer.from(base64, "base64") : Buffer.from(text ?? "");
  return { filename: name, mediaType, metadata: undefined, content: { $case: "raw", value } };
}
