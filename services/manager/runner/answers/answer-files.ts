/**
 * Collects the files of an answer: those that the agent saves in a directory for that request, and those that are
 * embedded in its messages.
 *
 * Invariant: the runner reads and removes nothing outside that directory. The runner can have rights that a sandboxed
 * agent lacks, so it follows no link, even one that is created meanwhile.
 */
import { createHash } from "node:crypto";
import { closeSync, constants, openSync, readdirSync, rmdirSync, unlinkSync } from "node:fs";
import { open } from "node:fs/promises";
import { basename, join } from "node:path";
import { badRequest, systemCode } from "../../../../shared/core/contract/errors.ts";
import { uploadAll } from "../../../../shared/requests/client/files.ts";
import type { FileToSend } from "../../../../shared/requests/client/types.ts";
import type { ArtifactPart } from "../../../../shared/messaging/contract/parts.ts";
import type { Session } from "../../../../shared/sdk/session/types.ts";
import type { RunnerContext } from "../context.ts";
import { MAX_FILES_PER_MESSAGE } from "../prompts/received-files.ts";
import type { Request } from "../store.ts";

type Context = RunnerContext & { readonly session: Session };
/** `path` leads to the directory that was opened, even if that is replaced. */
type OpenDirectory = { readonly path: string; readonly close: () => void };

/** A named pipe must not block. */
const READ_FLAGS = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;

export class AnswerFiles {
  /** It is in the working directory, because some programs cannot write anywhere else. */
  readonly directory: string;
  readonly #context: Context;
  readonly #reader: string;
  readonly #embedded: FileToSend[] = [];

  constructor(context: Context, { id, from }: Request) {
    const digest = createHash("sha256").update(`${context.session.me.id} ${from} ${id}`).digest("hex");
    this.directory = join(context.launch.cwd, `.cotal-answer-${digest.slice(0, 16)}`);
    this.#context = context;
    this.#reader = from;
  }

  readonly add = (file: FileToSend): void => {
    // One more than the limit is enough for `upload` to refuse them.
    if (this.#embedded.length <= MAX_FILES_PER_MESSAGE) this.#embedded.push(file);
  };

  async upload(): Promise<ArtifactPart[]> {
    const directory = this.#openDirectory();
    try {
      const paths = directory === undefined ? [] : pathsIn(directory);
      if (paths.length + this.#embedded.length > MAX_FILES_PER_MESSAGE)
        throw badRequest(`an answer can have at most ${MAX_FILES_PER_MESSAGE} files`);
      const parts = await this.#uploadAll(this.#embedded);
      for (const path of paths) parts.push(...(await this.#uploadSaved(path)));
      return parts;
    } finally {
      directory?.close();
    }
  }

  remove(): void {
    let directory: OpenDirectory | undefined;
    try {
      directory = this.#openDirectory();
      if (directory === undefined) return;
      for (const path of pathsIn(directory)) unlinkSync(path);
      rmdirSync(this.directory);
    } catch (thrown) {
      this.#context.transcript.add("runner", `Cannot remove ${this.directory}: ${systemCode(thrown)}`);
    } finally {
      directory?.close();
    }
  }

  #uploadAll(files: readonly FileToSend[]): Promise<ArtifactPart[]> {
    return uploadAll(this.#context.session, files, { agent: this.#reader });
  }

  async #uploadSaved(path: string): Promise<ArtifactPart[]> {
    const name = basename(path);
    const refusal = badRequest(`${JSON.stringify(name)} is a link, a directory or unreadable`);
    const file = await open(path, READ_FLAGS).catch(() => Promise.reject(refusal));
    try {
      const stats = await file.stat();
      if (!stats.isFile() || stats.nlink > 1) throw refusal;
      const content = file.createReadStream({ autoClose: false });
      return await this.#uploadAll([{ name, content }]).finally(() => content.destroy());
    } finally {
      await file.close();
    }
  }

  #openDirectory(): OpenDirectory | undefined {
    try {
      const fd = openSync(this.directory, READ_FLAGS | constants.O_DIRECTORY);
      // Agents have sandboxes and users of their own only on Linux.
      return {
        path: process.platform === "linux" ? `/proc/self/fd/${fd}` : this.directory,
        close: () => closeSync(fd),
      };
    } catch (thrown) {
      if (systemCode(thrown) === "ENOENT") return undefined;
      throw badRequest("saveFilesIn is not a readable directory");
    }
  }
}

const pathsIn = ({ path }: OpenDirectory): string[] =>
  readdirSync(path)
    .toSorted()
    .map((name) => join(path, name));
