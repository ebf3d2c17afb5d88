/** Converts a turn's message to A2A's parts and metadata. */
import { readFile, stat } from "node:fs/promises";
import type { Part } from "@a2a-js/sdk";
import { detailsOf } from "../../../../../shared/a2a/contract/part-details.ts";
import type { A2aServer } from "../../../../../shared/agents/programs/a2a-server.ts";
import { mediaTypeOf } from "../../../../../shared/messaging/client/files/names.ts";
import { A2A_MESSAGE_PART } from "../../../../../shared/requests/contract/a2a-tasks.ts";
import type { Part as CotalPart } from "../../../../../shared/messaging/contract/parts.ts";
import { describeAnswer, describeLastAttempt } from "../../prompts/schema-text.ts";
import type { PlainMessage } from "../driver.ts";
import type { Dialect } from "./frameworks/index.ts";
import { LimitExceeded } from "./http.ts";
import { partOf, textPart } from "./wire/parts.ts";

export type Content = { readonly parts: Part[]; readonly metadata?: Readonly<Record<string, unknown>> };

/** Files are sent inside the JSON of the request. */
const MAX_SENT_BYTES = 20 * 2 ** 20;
const UNKNOWN_TYPE = "application/octet-stream";
const OWN_KEY = /^ai\.cotal\./;

export async function contentOf(message: PlainMessage, server: A2aServer, dialect: Dialect): Promise<Content> {
  const { text, schema, lastAttempt } = message;
  const files = await readFiles(message.files);
  // A2A has no field for a schema, and most agents pass only text to their model.
  const instructions = [
    ...(lastAttempt === undefined ? [] : [describeLastAttempt(lastAttempt)]),
    ...(schema === undefined ? [] : [`Answer with only ${describeAnswer(message)}.`]),
  ];
  if (server.messageParts !== "intact") return { parts: [textPart([text, ...instructions].join("\n\n")), ...files] };

  const sent = message.parts.filter(({ kind }) => kind !== A2A_MESSAGE_PART);
  const parts = [...intactParts(sent, files), ...instructions.map(textPart)];
  if (server.confirmations !== "sender" && parts.some(dialect.isDecision))
    throw new Error("the message was not sent, because it has a tool call or a response to one");
  return { parts: parts.length > 0 ? parts : [textPart("")], metadata: callersMetadata(message.parts) };
}

async function readFiles(files: PlainMessage["files"]): Promise<Part[]> {
  const parts: Part[] = [];
  let bytes = 0;
  for (const { name, path, mediaType, imageType } of files) {
    bytes += (await stat(path)).size;
    if (bytes > MAX_SENT_BYTES) throw new LimitExceeded(`the files for it are over ${MAX_SENT_BYTES / 2 ** 20} MiB`);
    const declared = mediaType === UNKNOWN_TYPE ? undefined : mediaType;
    const type = declared || (mediaTypeOf(name) ?? imageType ?? UNKNOWN_TYPE);
    parts.push(partOf({ $case: "raw", value: await readFile(path) }, name, type));
  }
  return parts;
}

/** `files` has the content of the first artifact parts. A part of any other kind is sent as data. */
function intactParts(parts: readonly CotalPart[], files: readonly Part[]): Part[] {
  const unplaced = [...files];
  const converted = parts.map((part): Part => {
    if (part.kind === "text") return { ...textPart(part.text), ...detailsOf(part) };
    if (part.kind === "data") return { ...partOf({ $case: "data", value: part.data }), ...detailsOf(part) };
    const file = part.kind === "artifact" ? unplaced.shift() : undefined;
    return file === undefined
      ? partOf({ $case: "data", value: part })
      : { ...file, metadata: detailsOf(part).metadata };
  });
  return [...converted, ...unplaced];
}

/** The server trusts Cotal's own keys, so a sender cannot set them. */
function callersMetadata(parts: readonly CotalPart[]): Record<string, unknown> {
  const { metadata = {} } = detailsOf(parts.find(({ kind }) => kind === A2A_MESSAGE_PART) ?? {});
  return Object.fromEntries(Object.entries(metadata).filter(([key]) => !OWN_KEY.test(key)));
}
