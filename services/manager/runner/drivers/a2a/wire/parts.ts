/** Creates and reads the parts of messages and artifacts, in the forms of A2A 1.0 and 0.3. */
import type { Part } from "@a2a-js/sdk";
import { isObject } from "../../../../../../shared/core/contract/json.ts";
import { type Fields, type Unread, field, metadataOf, textField, unreadOf } from "./fields.ts";

/** A part that cannot be read has no `content`. It matters only if it belongs to the answer. */
export type ReadPart = Part & { readonly unread?: Unread };

/** With HTTP+JSON, version 0.3 puts a part's data in a further field `data`. */
export type WireOptions = { readonly isDataNested: boolean };

const KNOWN_KIND = /text|data|file/i;
const DESCRIPTIVE_FIELDS = new Set(["kind", "type", "metadata", "filename", "mediaType", "media_type"]);
/** The SDKs' mark for data that version 0.3 can send only inside an object. */
const WRAPPED_DATA = "data_part_compat";

export const partOf = (content: Part["content"], filename = "", mediaType = ""): Part => ({
  content,
  filename,
  mediaType,
  metadata: undefined,
});
export const textPart = (value: string): Part => partOf({ $case: "text", value });
export const dataPart = (value: unknown): Part => partOf({ $case: "data", value });
export const unreadPart = (json: unknown): ReadPart => ({ ...partOf(undefined), unread: unreadOf(json) });

/** A streamed text is split into parts at any point, so nothing is put between them. */
export const textIn = (parts: readonly Part[] = []): string =>
  parts.map(({ content }) => (content?.$case === "text" ? content.value : "")).join("");

export const dataIn = (parts: readonly Part[] = []): unknown[] =>
  parts.flatMap(({ content }) => (content?.$case === "data" ? [content.value as unknown] : []));

export const isTextOrData = ({ content }: Part): boolean => content?.$case === "text" || content?.$case === "data";

export function readParts(json: unknown, options: WireOptions): ReadPart[] {
  if (json === undefined) return [];
  if (!Array.isArray(json)) return [unreadPart({ parts: json })];
  return json.flatMap((part: unknown) => (isObject(part) ? (readPart(part, options) ?? []) : unreadPart(part)));
}

/** Returns undefined for a part that is empty. */
function readPart(fields: Fields, options: WireOptions): ReadPart | undefined {
  const isEmpty = Object.entries(fields).every(([name, value]) => value === null || DESCRIPTIVE_FIELDS.has(name));
  if (isEmpty) return undefined;
  const file = isObject(fields["file"]) ? fields["file"] : {};
  const kind = textField(fields, "kind") || textField(fields, "type");
  const content = kind === "" || KNOWN_KIND.test(kind) ? contentOf(fields, file, options) : undefined;
  const metadata = metadataOf(fields);
  if (content === undefined) return { ...unreadPart(fields), metadata };

  const filename = textField(fields, "filename") || textField(file, "name");
  const part = partOf(content, filename, textField(fields, "mediaType") || textField(file, "mimeType"));
  const { [WRAPPED_DATA]: isWrapped, ...others } = metadata ?? {};
  if (isWrapped !== true || !isObject(content.value) || !("value" in content.value)) return { ...part, metadata };
  return { ...dataPart(content.value["value"]), metadata: Object.keys(others).length > 0 ? others : undefined };
}

/** Returns undefined unless the part has exactly one valid content. */
function contentOf(fields: Fields, file: Fields, { isDataNested }: WireOptions): Part["content"] {
  const [text, data] = [field(fields, "text"), field(fields, "data")];
  const bytes = field(fields, "raw") ?? field(file, "bytes") ?? field(file, "fileWithBytes");
  const url = field(fields, "url") ?? field(file, "uri") ?? field(file, "fileWithUri");
  const filled = [text, data, bytes, url].filter((value) => value !== undefined && value !== "");
  if (filled.length > 1) return undefined;
  // Some servers send every field, and leave the unused ones empty.
  const isChosen = (value: unknown): boolean => value !== undefined && (value !== "" || filled.length === 0);
  if (isChosen(text))
    return typeof text === "string" || typeof text === "number" ? { $case: "text", value: String(text) } : undefined;
  if (isChosen(data)) return { $case: "data", value: isDataNested && isObject(data) ? (data["data"] ?? data) : data };
  if (isChosen(bytes) && typeof bytes === "string") return { $case: "raw", value: Buffer.from(bytes, "base64") };
  return isChosen(url) && typeof url === "string" ? { $case: "url", value: url } : undefined;
}
