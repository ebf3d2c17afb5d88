/** Shows the files of a workflow turn to the agent. They are copied outside its worktree, so they are never committed. */
import { chmodSync, mkdirSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { TextDecoder, getBOMEncoding } from "@exodus/bytes/encoding.js";
import { readLimitsIn } from "../../../../shared/agents/sandbox/read-limits.ts";
import { keepEnd } from "../../../../shared/core/contract/shorten.ts";
import { tryListFolder } from "../../../../shared/core/files.ts";
import type { RunnerContext } from "../context.ts";
import type { AttachedFile, WorkflowTurn } from "../control/protocol.ts";
import { readableDirectory, replaceFile } from "../files.ts";
import { realPath } from "../permissions/rule-paths.ts";
import type { CallFacts } from "../permissions/tool-call.ts";

type Place = Pick<RunnerContext, "dir" | "launch" | "command">;

export const ATTACHED_PREFIX = "attached-";
/** Has a directory for each conversation. */
const CONVERSATIONS = "attached";
const CHARSET = /;\s*charset\s*=\s*"?([\w.:-]{1,40})/i;
const MAX_TEXT_LENGTH = 20_000;
/** Anthropic's API refuses an image of more than 5 MB as base64. */
const MAX_IMAGE_BYTES = 3.5 * 2 ** 20;
/** The first bytes, in hex, of the formats that the model providers accept. */
const IMAGE_SIGNATURES = {
  "image/png": /^89504e470d0a1a0a/,
  "image/jpeg": /^ffd8ff/,
  "image/gif": /^474946383[79]61/,
  "image/webp": /^52494646.{8}57454250/,
};

/** A program with read limits gets a directory for each conversation, so that one cannot read the files of another. */
export function attachmentDirectory({ dir, launch, command }: Place, thread: string | undefined): string {
  const readable = readableDirectory(dir, launch);
  return readLimitsIn(command.env) === undefined ? readable : join(readable, CONVERSATIONS, thread ?? "main");
}

export const conversationDirectories = (readable: string): string[] =>
  tryListFolder(join(readable, CONVERSATIONS)).map((name) => join(readable, CONVERSATIONS, name));

/** An agent with its own user must be able to enter it. */
export function createAttachmentDirectory(place: Place, thread: string | undefined): string {
  const directory = attachmentDirectory(place, thread);
  if (mkdirSync(directory, { recursive: true }) !== undefined)
    for (const path of [dirname(directory), directory]) chmodSync(path, 0o711);
  return directory;
}

export function attachFiles(place: Place, { files = [] }: WorkflowTurn, thread?: string): AttachedFile[] {
  return files.map(({ name, sha256, source }) => {
    const bytes = readFileSync(source);
    const directory = createAttachmentDirectory(place, thread);
    const path = replaceFile(join(directory, attachedName(sha256, name)), bytes, place.launch.user);
    return describeFile(name, path, bytes);
  });
}

/** The agent may read a file with such a name without asking. */
export const attachedName = (id: string, name: string): string =>
  `${ATTACHED_PREFIX}${id.slice(0, 12)}-${name.replace(/[^\w.-]+/g, "_").slice(-100)}`;

export function imageTypeOf(bytes: Buffer): string | undefined {
  const start = bytes.toString("hex", 0, 12);
  return Object.entries(IMAGE_SIGNATURES).find(([, signature]) => signature.test(start))?.[0];
}

/** `mediaType` is what the sender has declared. */
export function describeFile(name: string, path: string, bytes: Buffer, mediaType = ""): AttachedFile {
  const imageType = imageTypeOf(bytes);
  if (imageType === undefined) return { name, path, ...shownText(decodeText(bytes, mediaType)) };
  return bytes.length > MAX_IMAGE_BYTES ? { name, path } : { name, path, imageType };
}

type FileText = Pick<AttachedFile, "text" | "whyNoText">;

/** Has neither field for a binary file. */
export function decodeText(bytes: Buffer, mediaType: string): FileText {
  const declared = CHARSET.exec(mediaType)?.[1];
  try {
    const text = new TextDecoder(getBOMEncoding(bytes) ?? declared ?? "utf-8", { fatal: true }).decode(bytes);
    return text.includes("\0") ? {} : { text };
  } catch {
    if (declared !== undefined) return { whyNoText: `it cannot be read in its declared encoding, ${declared}` };
    return bytes.includes(0)
      ? {}
      : { whyNoText: "it is not UTF-8 text, and its sender has declared no other encoding" };
  }
}

/** Some programs cannot read outside their directory, so the prompt has the end of a log, where its error usually is. */
function shownText(decoded: FileText): FileText {
  const { text = "" } = decoded;
  const omitted = text.length - MAX_TEXT_LENGTH;
  if (omitted <= 0) return decoded;
  return { text: `[The first ${omitted} characters are only in the file.]\n${keepEnd(text, MAX_TEXT_LENGTH)}` };
}

export function readsAttachedFiles(place: Place, { kind, paths, hidesPaths }: CallFacts, thread?: string): boolean {
  const isAttached = (path = ""): boolean =>
    basename(path).startsWith(ATTACHED_PREFIX) && dirname(path) === realPath("/", attachmentDirectory(place, thread));
  return (
    kind === "read" &&
    hidesPaths !== true &&
    paths.length > 0 &&
    paths.every((path) => !path.split("/").includes("..") && isAttached(realPath(place.launch.cwd, path)))
  );
}
