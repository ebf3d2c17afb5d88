/** Downloads the files of a message for the agent. They are stored outside its working directory, for a day. */
import { lstatSync, readFileSync, readdirSync, rmSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import { badRequest } from "../../../../shared/core/contract/errors.ts";
import { keepStart } from "../../../../shared/core/contract/shorten.ts";
import { saveFile } from "../../../../shared/messaging/client/files/disk.ts";
import { safeFileName } from "../../../../shared/messaging/client/files/names.ts";
import type { Session } from "../../../../shared/sdk/session/types.ts";
import type { RunnerContext } from "../context.ts";
import type { AttachedFile } from "../control/protocol.ts";
import { readableDirectory, restrict } from "../files.ts";
import { attachedName, conversationDirectories, createAttachmentDirectory, describeFile } from "./attached-files.ts";
import type { Input, ReceivedFile } from "../store.ts";
import { RECEIVED_PREFIX, receivedPrefix, tagsOfInput } from "../erase/selection.ts";

export const MAX_FILES_PER_MESSAGE = 32;
const MAX_NAME_LENGTH = 256;
/** The prompt has only the path of a larger file. */
const MAX_SHOWN_BYTES = 4 * 2 ** 20;
/** A follow-up may still refer to a file. */
const RETENTION_MS = 86_400_000;

export type MessageWithFiles = Pick<Input, "key" | "thread" | "files" | "from" | "request" | "replyFor" | "answers">;

/** `files` are the message's downloaded files. */
export const withParts = (files: readonly AttachedFile[], { files: parts = [] }: MessageWithFiles): ReceivedFile[] =>
  files.flatMap(({ path }, index) => (parts[index] === undefined ? [] : { path, part: parts[index] }));

export async function downloadFiles(
  context: RunnerContext & { readonly session: Session },
  input: MessageWithFiles,
  signal: AbortSignal,
): Promise<AttachedFile[]> {
  const { dir, launch, session } = context;
  const { key, thread, files: parts = [] } = input;
  if (parts.length === 0) return [];
  if (parts.length > MAX_FILES_PER_MESSAGE) throw badRequest(`an agent takes at most ${MAX_FILES_PER_MESSAGE} files`);
  const readable = readableDirectory(dir, launch);
  removeOldFiles(readable);
  for (const each of conversationDirectories(readable)) {
    const isOld = lstatSync(each).mtimeMs < Date.now() - RETENTION_MS;
    removeOldFiles(each);
    if (isOld && readdirSync(each).length === 0) rmdirSync(each);
  }
  const directory = createAttachmentDirectory(context, thread);
  const files: AttachedFile[] = [];
  for (const [index, part] of parts.entries()) {
    const fileName = safeFileName(receivedPrefix(tagsOfInput(input)) + attachedName(`${index}-${key}`, part.name));
    // The file of an earlier attempt may belong to the agent's own user by now.
    rmSync(join(directory, fileName), { force: true });
    const path = await saveFile(session, { ...part, name: fileName }, directory, { signal });
    const name = keepStart(part.name, MAX_NAME_LENGTH);
    files.push(
      lstatSync(path).size > MAX_SHOWN_BYTES
        ? { name, path }
        : describeFile(name, path, readFileSync(path), part.mediaType),
    );
    restrict(path, launch.user, 0o600);
  }
  return files;
}

function removeOldFiles(directory: string): void {
  for (const name of readdirSync(directory).filter((each) => each.startsWith(RECEIVED_PREFIX))) {
    const path = join(directory, name);
    const savedAt = lstatSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
    if (savedAt < Date.now() - RETENTION_MS) rmSync(path, { force: true });
  }
}
