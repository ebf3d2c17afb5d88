/** A message for the model. It becomes JSON lines only in a prompt, in a tool's result and in the runner's stored state. */
import { jsonLine, textPieces } from "../../../../shared/mcp/format.ts";
import type { AnswerForm } from "../../../../shared/requests/contract/answer-schema.ts";

/** A program gets every field, in the order in which it was set. */
export type PromptMessage = AnswerForm & {
  readonly kind: string;
  readonly from?: string | undefined;
  readonly name?: string | undefined;
  readonly id?: string | undefined;
  readonly channel?: string | undefined;
  readonly run?: string | undefined;
  readonly text?: string | undefined;
  readonly lastAttempt?: string | undefined;
  readonly saveFilesIn?: string | undefined;
  readonly [field: string]: unknown;
};

/** The model can also read these kinds with `cotal_inbox`, so each of their lines must fit in a tool's result. */
const DIVIDED_KINDS: readonly string[] = ["dm", "channel", "request", "notice"];

/** The queue measures and stores its messages after every change. */
const writtenLines = new WeakMap<PromptMessage, readonly string[]>();

/** Each piece repeats what identifies the message. Only the first has what a turn has added. */
function piecesOf(message: PromptMessage): PromptMessage[] {
  if (!DIVIDED_KINDS.includes(message.kind)) return [message];
  const {
    text = "",
    thread,
    schema,
    jsonSchema,
    lastAttempt,
    saveFilesIn,
    attachedFiles,
    fileError,
    ...header
  } = message;
  const added = { thread, schema, jsonSchema, lastAttempt, saveFilesIn, attachedFiles, fileError };
  return [...textPieces(header, text)].map((piece, index) => (index === 0 ? { ...piece, ...added } : piece));
}

export function linesOf(message: PromptMessage): readonly string[] {
  const lines = writtenLines.get(message) ?? piecesOf(message).map(jsonLine);
  writtenLines.set(message, lines);
  return lines;
}

/** Reads the stored lines of one message. */
export function messageIn(lines: readonly string[]): PromptMessage {
  const pieces = lines.map((line) => JSON.parse(line) as PromptMessage);
  return { kind: "", ...pieces[0], text: pieces.map(({ text }) => text).join(""), continues: undefined };
}

/** The transcript's entries for a message. */
export function entriesOf(message: PromptMessage): string[] {
  const { kind, from, name, channel, run } = message;
  const label = `${channel === undefined ? kind : `#${channel}`} from ${name ?? (run === undefined ? from : `run ${run}`)}`;
  return piecesOf(message).map(({ text = "(no text)" }) => `${label}: ${text}`.toWellFormed());
}
