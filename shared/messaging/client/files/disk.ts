/** Moves files between the disk and a space. The browser's build does not include this file. */
import { createHash, randomUUID } from "node:crypto";
import { createReadStream } from "node:fs";
import { type FileHandle, link, lstat, open, rename, rm } from "node:fs/promises";
import { basename, join, resolve } from "node:path";
import { digestHex } from "../../../core/contract/canonical.ts";
import { badRequest, systemCode } from "../../../core/contract/errors.ts";
import { flushFolder, makeFolderDurably } from "../../../core/durable-files.ts";
import type { ArtifactPart } from "../../contract/parts.ts";
import type { Destination } from "../../contract/recipients-shapes.ts";
import type { FileTransferOptions, Files } from "./files.ts";
import { mediaTypeOf, safeFileName } from "./names.ts";

/**
 * Uploads a file from the disk as a stream, and returns the part to send to `to`.
 * @example await session.dm("bob", [await uploadFile(session, "invoice.pdf", { kind: "dm", to: "bob" })]);
 */
export async function uploadFile(
  session: { readonly files: Files },
  path: string,
  to: Destination,
  options?: FileTransferOptions,
): Promise<ArtifactPart> {
  const handle = await openToRead(path);
  try {
    if ((await handle.stat()).isDirectory())
      throw badRequest(`cannot send ${path}: it is a directory`, "put it in an archive first");
    const name = basename(path);
    return await session.files.upload(handle.createReadStream(), {
      name,
      mediaType: mediaTypeOf(name),
      to,
      signal: options?.signal,
    });
  } finally {
    await handle.close();
  }
}

function openToRead(path: string): Promise<FileHandle> {
  return open(path).catch((error: unknown) => {
    const code = systemCode(error);
    throw badRequest(`cannot read ${path}: ${code === "ENOENT" ? "there is no such file" : code}`);
  });
}

/**
 * Saves a received file in a directory under a safe form of its name, and returns its absolute path. The file appears only
 * once it is verified. If a different file has that name, the start of the digest is added to it. Saving a file again
 * returns the same path.
 * @example for (const part of item.parts) if (part.kind === "artifact") await saveFile(session, part, "downloads");
 */
export async function saveFile(
  session: { readonly files: Files },
  part: ArtifactPart,
  directory: string,
  options?: FileTransferOptions,
): Promise<string> {
  makeFolderDurably(directory, 0o777);
  const staged = join(directory, `.cotal-${randomUUID()}.part`);
  try {
    // It is fetched even if the directory has it. Otherwise a part could name a file that its sender never had.
    const size = await writeDurably(staged, session.files.download(part, options));
    for (let attempt = 0; ; attempt += 1) {
      const path = resolve(directory, safeFileName(part.name, suffixOf(part, attempt)));
      if (!(await tryPublish(staged, path)) && !(await hasContent(path, size, part.digest))) continue;
      flushFolder(directory);
      return path;
    }
  } finally {
    await rm(staged, { force: true });
  }
}

function suffixOf({ digest }: ArtifactPart, attempt: number): string {
  if (attempt === 0) return "";
  const start = digestHex(digest).slice(0, 8);
  return attempt === 1 ? `-${start}` : `-${start}-${attempt}`;
}

/** Returns the file's size. */
async function writeDurably(path: string, chunks: AsyncIterable<Uint8Array>): Promise<number> {
  const handle = await open(path, "wx");
  try {
    for await (const chunk of chunks) await handle.appendFile(chunk);
    await handle.sync();
    return (await handle.stat()).size;
  } finally {
    await handle.close();
  }
}

const NO_HARD_LINKS: ReadonlySet<string | undefined> = new Set(["EPERM", "ENOTSUP", "ENOSYS"]);

/** Returns false if the path is taken. Unlike a rename, a link never replaces a file. */
async function tryPublish(staged: string, path: string): Promise<boolean> {
  try {
    await link(staged, path).catch(async (error: unknown) => {
      if (!NO_HARD_LINKS.has(systemCode(error))) throw error;
      // Reserve the name first, so that the rename replaces only our own empty file.
      await (await open(path, "wx")).close();
      await rename(staged, path);
    });
    return true;
  } catch (error) {
    if (systemCode(error) === "EEXIST") return false;
    throw error;
  }
}

async function hasContent(path: string, size: number, digest: string): Promise<boolean> {
  const stats = await lstat(path);
  if (!stats.isFile() || stats.size !== size) return false;
  const hash = createHash("sha256");
  for await (const chunk of createReadStream(path)) hash.update(chunk as Buffer);
  return hash.digest("hex") === digestHex(digest);
}
