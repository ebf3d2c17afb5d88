/** The options `--file`, which attaches files to a message, and `--save`, which saves those of received messages. */
import { Option } from "commander";
import { CotalError, ErrorCode, notExecuted, systemCode } from "../../shared/core/contract/errors.ts";
import { saveFile, uploadFile } from "../../shared/messaging/client/files/disk.ts";
import { type Content, type MessageOptions, extractMentions } from "../../shared/messaging/client/publish/compose.ts";
import { type Part, text } from "../../shared/messaging/contract/parts.ts";
import type { Destination } from "../../shared/messaging/contract/recipients-shapes.ts";
import type { Session } from "../../shared/sdk/session/types.ts";

export type FileOption = { readonly file?: readonly string[] };
export const fileOption = (): Option =>
  new Option("--file <path>", "attach a file; repeat it for several").argParser(
    (path, earlier: string[] | undefined) => [...(earlier ?? []), path],
  );

export type SaveOption = { readonly save?: string | undefined };
export const saveOption = (): Option => new Option("--save <directory>", "save the messages' files in this directory");

type Draft = { readonly content: Content; readonly options: MessageOptions };

/** Uploads the files, and returns what to send. */
export async function withFiles(
  session: Session,
  message: string,
  to: Destination,
  paths: readonly string[] = [],
): Promise<Draft> {
  if (paths.length === 0) return { content: message, options: {} };
  const parts: Part[] = [text(message)];
  for (const path of paths) parts.push(await uploadFile(session, path, to));
  // The SDK finds mentions only in a message that is plain text.
  return { content: parts, options: { mentions: extractMentions(message) } };
}

export type SavedFile = { readonly name: string; readonly digest: string } & (
  | { readonly path: string }
  | { readonly error: { readonly code: ErrorCode; readonly message: string } }
);

export const isUnsaved = (file: SavedFile): boolean => "error" in file;

/** A sender can cause these, so they must not stop a reader at that message. */
const FILE_ERRORS: ReadonlySet<ErrorCode> = new Set([ErrorCode.NotFound, ErrorCode.ContractMismatch]);

/** Returns an error for a file that can never be fetched, and throws any other. Without a directory, it saves nothing. */
export async function saveFiles(
  session: Session,
  parts: readonly Part[],
  directory: string | undefined,
  signal?: AbortSignal,
): Promise<SavedFile[]> {
  if (directory === undefined) return [];
  const saved: SavedFile[] = [];
  for (const part of parts) {
    if (part.kind !== "artifact") continue;
    const { name, digest } = part;
    try {
      saved.push({ name, digest, path: await saveFile(session, part, directory, { signal }) });
    } catch (error) {
      if (!(error instanceof CotalError)) throw diskError(directory, error);
      if (!FILE_ERRORS.has(error.code)) throw error;
      saved.push({ name, digest, error: { code: error.code, message: error.message } });
    }
  }
  return saved;
}

function diskError(directory: string, error: unknown): unknown {
  const code = systemCode(error);
  if (code === undefined) return error;
  return notExecuted(
    ErrorCode.FailedPrecondition,
    `cannot save a file in ${directory} (${code})`,
    "choose a directory that you can write to, and that has free space",
  );
}
