/**
 * Formats tool results as JSON lines.
 *
 * Text that a peer controls appears only inside JSON strings, so it cannot end its line or forge a field.
 */
import { wellFormedJson } from "../core/contract/json.ts";
import { keepStart } from "../core/contract/shorten.ts";
import type { InboxItem } from "../messaging/client/inbox/item.ts";
import { describeNotice, peerLabel } from "../messaging/client/publish/peer-label.ts";
import type { CotalError } from "../core/contract/errors.ts";
import { isControlPart } from "../requests/contract/status.ts";
import { ReplyPart } from "../requests/contract/requests.ts";
import { adviseTools } from "./advice.ts";

/** Maximum size of a tool result, not counting a final summary line. */
export const MAX_RESULT_BYTES = 16 * 1024;
const MAX_FIELD_LENGTH = 256;

/** `<` could close a tag that the client wraps around a result. The rest are invisible or break lines. */
const UNSAFE = /[<\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

export function jsonLine(value: unknown): string {
  return wellFormedJson(value).replace(UNSAFE, (match) => match.split("").map(escapeCodeUnit).join(""));
}

const escapeCodeUnit = (unit: string): string => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`;

export function clip(text: string | undefined, length = MAX_FIELD_LENGTH): string | undefined {
  return text && keepStart(text, length, "…");
}

/** Returns how many leading lines fit in one result. */
export function countFitting(lines: readonly string[]): number {
  let bytes = 0;
  const index = lines.findIndex((line) => (bytes += Buffer.byteLength(line) + 1) > MAX_RESULT_BYTES);
  return index === -1 ? lines.length : index;
}

/** Shortens `text` by a tenth at a time until its line fits in one result. `length` is how much of `text` it holds. */
export function fitPrefix(text: string, build: (prefix: string) => object): { line: string; length: number } {
  for (let length = Math.min(text.length, MAX_RESULT_BYTES); ; length = Math.floor(length * 0.9)) {
    const prefix = keepStart(text, length);
    const line = jsonLine(build(prefix));
    if (countFitting([line]) === 1) return { line, length: prefix.length };
  }
}

export function formatObject(value: object): string {
  const line = jsonLine(value);
  return countFitting([line]) === 1 ? line : fitPrefix(line, (start) => ({ truncated: true, start })).line;
}

export function formatList(rows: readonly object[], whenEmpty: string): string {
  if (rows.length === 0) return whenEmpty;
  const lines = rows.map(formatObject);
  const omitted = lines.splice(countFitting(lines)).length;
  return [...lines, ...(omitted > 0 ? [jsonLine({ omitted })] : [])].join("\n");
}

/** Errors are quoted too, because an endpoint chooses the text of its own errors. */
export function formatError({ code, message, outcome, next }: CotalError): string {
  return formatObject({
    error: code,
    message: clip(message, 1000),
    outcome,
    next: clip(next && adviseTools(next), 1000),
  });
}

/** A message as a model reads it. Clipping keeps its fields under half of a result, even if every character needs an escape. */
export const shownMessage = (item: InboxItem, viewerOwner: string) => ({
  kind: kindOf(item),
  from: item.from.id,
  name: peerLabel({ id: item.from.id, name: keepStart(item.from.name, MAX_FIELD_LENGTH) }, viewerOwner),
  channel: item.kind === "chat" ? clip(item.channel) : undefined,
  role: item.kind === "ask" ? clip(item.role) : undefined,
  id: clip(item.id),
  replyTo: clip(item.replyTo),
  state: item.parts.flatMap((part) => ReplyPart.safeParse(part).data?.state ?? [])[0],
  sentAt: timeOf(item.ts),
  text: bodyOf(item, viewerOwner),
});

/** Yields one line, or several if the message is too long for one result. */
export function* messageLines(item: InboxItem, viewerOwner: string): Generator<string, void> {
  const { text, ...header } = shownMessage(item, viewerOwner);
  for (const piece of textPieces(header, text)) yield jsonLine(piece);
}

/** Divides a message's text so that each piece's line fits in one result. All but the last have `continues`. */
export function* textPieces<Header extends object>(header: Header, body: string): Generator<Header & { text: string }> {
  let rest = body;
  do {
    const total = rest.length;
    const pieceOf = (text: string) => ({ ...header, text, continues: text.length < total || undefined });
    const { length } = fitPrefix(rest, pieceOf);
    yield pieceOf(rest.slice(0, length));
    rest = rest.slice(length);
  } while (rest !== "");
}

/** The sender chooses the number, which may be no valid time. */
function timeOf(epochMs: number): string | undefined {
  const date = new Date(epochMs);
  return Number.isNaN(date.getTime()) ? undefined : date.toISOString();
}

function bodyOf(item: InboxItem, viewerOwner: string): string {
  if (item.kind === "dm" && item.notice !== undefined) return describeNotice(item.notice, viewerOwner);
  const attachments = item.parts
    .filter((part) => part.kind !== "text" && (!isControlPart(part) || "schema" in part))
    .map((part) => JSON.stringify(part));
  return [item.text, ...attachments].filter(Boolean).join("\n");
}

function kindOf(item: InboxItem): string {
  if (item.kind === "dm") return item.notice === undefined ? "dm" : "notice";
  return item.kind === "chat" ? "channel" : "request";
}
