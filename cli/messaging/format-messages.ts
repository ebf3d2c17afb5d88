/**
 * Prints a message as a line of text, or as JSON with the wire protocol's field names.
 *
 * `kind` (§4) and `from.id` come from the NATS subject and are verified. `from.name` is the sender's own claim.
 */
import type { InboxItem } from "../../shared/messaging/client/inbox/item.ts";
import { describeNotice, peerLabel } from "../../shared/messaging/client/publish/peer-label.ts";
import { MessageKind } from "../../shared/messaging/contract/message.ts";
import { isControlPart } from "../../shared/requests/contract/status.ts";
import type { Item, Output, WriteResult } from "../core/output/output.ts";
import { indented, oneLine } from "../core/output/text.ts";
import type { Names } from "../../shared/identity/contract/people.ts";
import type { SavedFile } from "./files.ts";
import { safeFileName } from "../../shared/messaging/client/files/names.ts";

const WIRE_KINDS = { chat: MessageKind.Channel, dm: MessageKind.Dm, ask: MessageKind.Anycast } as const;

export function printMessage(
  out: Output,
  item: InboxItem,
  viewerOwner: string,
  names: Names,
  files: readonly SavedFile[] = [],
): Promise<WriteResult> {
  const lines = [toLine(out, item, viewerOwner, names), ...files.map(savedLine)];
  return out.write({ ...toJson(item), ...(files.length > 0 && { files }) }, lines.join("\n"));
}

function savedLine(file: SavedFile): string {
  return "path" in file
    ? `  Saved ${oneLine(file.path)}`
    : `  Cannot save ${safeFileName(file.name)}: ${oneLine(file.error.message)}`;
}

function toJson(item: InboxItem): Item {
  const { id, from, historical, parts, ts, mentions, replyTo, contextId, receivedSeq } = item;
  return {
    kind: WIRE_KINDS[item.kind],
    id,
    from,
    ...(item.kind === "chat" ? { channel: item.channel } : {}),
    ...(item.kind === "ask" ? { role: item.role } : {}),
    ...(item.kind === "dm" && item.notice !== undefined ? { notice: item.notice } : {}),
    historical,
    parts,
    ts,
    ...(mentions.length === 0 ? {} : { mentions }),
    ...(replyTo === undefined ? {} : { replyTo }),
    ...(contextId === undefined ? {} : { contextId }),
    ...(receivedSeq === undefined ? {} : { seq: receivedSeq }),
  };
}

function toLine(out: Output, item: InboxItem, viewerOwner: string, names: Names): string {
  const source =
    item.kind === "chat" ? `#${oneLine(item.channel)}` : item.kind === "dm" ? "dm" : `ask ${oneLine(item.role)}`;
  const notice = item.kind === "dm" ? item.notice : undefined;
  const body = indented(notice === undefined ? textOf(item) : describeNotice(notice, viewerOwner), 2);
  const prefix = `${formatTime(item.ts)} ${out.style("cyan", source)} ${out.style("bold", oneLine(peerLabel(item.from, viewerOwner, names)))}:`;
  return item.historical ? `${prefix} ${body} ${out.style("dim", "(earlier)")}` : `${prefix} ${body}`;
}

/** Parts other than text and files appear as `[kind]`. */
function textOf({ parts, text }: InboxItem): string {
  const placeholders = parts
    .filter((part) => part.kind !== "text" && !isControlPart(part))
    .map((part) =>
      part.kind === "artifact" ? `[file ${safeFileName(part.name)}, ${part.size} bytes]` : `[${part.kind}]`,
    );
  return [text, ...placeholders].filter((part) => part !== "").join(" ");
}

/** The timestamp comes from the sender and may be out of range. */
function formatTime(ts: number): string {
  const date = new Date(ts);
  return Number.isNaN(date.getTime()) ? "--:--:--" : date.toTimeString().slice(0, 8);
}
