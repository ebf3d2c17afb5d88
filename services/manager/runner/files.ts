/** The files in an agent's directory, and the location of the runner's programs. */
import { createHash } from "node:crypto";
import { chmodSync, chownSync, lstatSync, mkdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join, resolve } from "node:path";
import { makeFolderDurably, renameDurably } from "../../../shared/core/durable-files.ts";
import { readIfThere } from "../../../shared/core/files.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import type { AgentAccess } from "../../../shared/identity/client/managed-agent.ts";
import type { Launch, OsUser, RunnerStatus } from "./control/protocol.ts";
import { sandboxOf } from "../../../shared/agents/sandbox/settings.ts";
import { realPath } from "../../../shared/agents/sandbox/mounts.ts";

export const AgentFile = {
  /** Identifies the runner's process, so that a restarted manager can find it. A shared process removes it when the runner ends. */
  Runner: "runner.json",
  Status: "runner-status.json",
  /** The runner's own standard error, which is empty unless it crashed. */
  Crash: "runner.log",
  /** The details with which the agent connects to the space. */
  Access: "access.json",
  /** A copy for an SDK program that has its own user. That user can change it, so the runner never reads it. */
  ProgramAccess: "program-access.json",
  /** The state that lets the agent continue its turns after a restart (`store.ts`). */
  Turns: "turns.json",
  /** The changes since that file was written (`journal/journal.ts`). */
  TurnsJournal: "turns.journal",
  /** Holds the results of workflow turns. */
  Results: "results",
  /** Marks the prompts that must not be repeated (`work/prompt-marks.ts`). */
  Prompted: "prompted",
  /** The logs of the messages that the agent's sessions hold (`shared/messaging/client/inbox/hold-log.ts`). */
  Holds: "holds",
  Transcript: "transcript.jsonl",
  OlderTranscript: "transcript.1.jsonl",
  /** The end of a transferred transcript, which is shown to the agent with its first prompt. */
  History: "history.txt",
  /** In a sandbox: the files that the program may read, and the state that it may write. */
  Readable: "readable",
  ProgramState: "program-state",
} as const;

/** A socket's path is limited to 104 bytes on macOS and 108 on Linux. */
const MAX_SOCKET_DIRECTORY_BYTES = 88;

function socketDirectory(dir: string): string {
  const path = resolve(dir, "sockets");
  if (Buffer.byteLength(path) <= MAX_SOCKET_DIRECTORY_BYTES) return path;
  return `/tmp/cotal-${createHash("sha256").update(path).digest("hex").slice(0, 32)}`;
}

export const socketPath = (dir: string, name: "control" | "mcp"): string => join(socketDirectory(dir), `${name}.sock`);

/** The path of a socket that the agent program connects to. A sandbox sees these, but not the control socket. */
export function agentSocketPath(dir: string, { persona }: Launch, name: "mcp" | "net" | "env" | "sdk"): string {
  const directory = socketDirectory(dir);
  return join(sandboxOf(persona) === undefined ? directory : join(realPath(directory), "box"), `${name}.sock`);
}

/** Where to put the files that the agent program reads. */
export const readableDirectory = (dir: string, { persona }: Launch): string =>
  sandboxOf(persona) === undefined ? dir : join(realPath(dir), AgentFile.Readable);

export function removeSockets(dir: string): void {
  const path = socketDirectory(dir);
  if (lstatSync(path, { throwIfNoEntry: false })?.uid === process.getuid?.()) rmSync(path, { recursive: true });
}

/** An agent with its own OS user may enter the directories, but can open only the files that are given to it. */
export function prepareDirectories(dir: string, user: OsUser | undefined): void {
  makeFolderDurably(dir);
  // Not recursive, so that it fails if another user has taken the name in /tmp.
  mkdirSync(socketDirectory(dir), { mode: 0o700 });
  if (user !== undefined) for (const path of [dir, socketDirectory(dir)]) chmodSync(path, 0o711);
}

/** Restricts a file to the agent's own user, or else to this process's. Other agents share the agent's group. */
export function restrict(path: string, user: OsUser | undefined, mode: number): void {
  chmodSync(path, mode);
  if (user !== undefined) chownSync(path, user.uid, -1);
}

/** Replaces a private file atomically and durably, and returns its path. It belongs to `reader`, if that is given. */
export function replaceFile(path: string, text: string | Uint8Array, reader?: OsUser, mode = 0o600): string {
  const temporary = `${path}.tmp`;
  // After a crash, it may belong to the reader already.
  if (reader !== undefined) rmSync(temporary, { force: true });
  writeFileSync(temporary, text, { mode, flush: true });
  if (reader !== undefined) restrict(temporary, reader, mode);
  renameDurably(temporary, path);
  return path;
}

/** Replaces a private file atomically, and flushes it in the background. A power cut until then can leave it empty. */
export function replaceFileLazily(path: string, text: string): void {
  writeFileSync(`${path}.tmp`, text, { mode: 0o600 });
  renameSync(`${path}.tmp`, path);
  // The file may have been removed by then.
  flushInBackground(path).catch(() => undefined);
}

/** Flushes a file or a folder without blocking the process. */
export async function flushInBackground(path: string): Promise<void> {
  await using file = await open(path, "r");
  await file.sync();
}

export const readOptional = (path: string): string => readIfThere(path) ?? "";

/** Parses JSON that a runner or manager wrote. Returns undefined if it is empty or was cut short by a crash. */
export const parseOwn = <T>(text: string): T | undefined => parseJson(text) as T | undefined;

export const readJson = <T>(dir: string, name: string): T | undefined => parseOwn<T>(readOptional(join(dir, name)));

/** Returns the status that the agent's latest runner last saved. */
export function readStatus(dir: string): RunnerStatus {
  return readJson<RunnerStatus>(dir, AgentFile.Status) ?? { state: "stopped", turns: 0, permissions: [] };
}

export function writeAccess(dir: string, access: AgentAccess, user?: OsUser): void {
  replaceFile(join(dir, AgentFile.Access), JSON.stringify(access));
  if (user !== undefined) replaceFile(join(dir, AgentFile.ProgramAccess), JSON.stringify(access), user);
}
