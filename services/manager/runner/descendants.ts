/**
 * Finds and kills everything that an agent program started, including processes that left its process group.
 *
 * Node cannot become a subreaper, so a runner gives its program a marker that descendants inherit. The marker is a
 * digest of the runner's identity, so `runner.json` is enough to find them after a crash. Nothing is polled. In the
 * process that model agents share, the digest also covers the agent's directory.
 *
 * Invariant: a process is the agent's only if it has the marker, or if its parent or its session's leader is.
 */
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { resolve } from "node:path";
import { tryReadFile } from "../../../shared/core/files.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import {
  type ProcessIdentity,
  type ProcessStat,
  bootId,
  hasProcFiles,
  ownIdentity,
  readStat,
  runPs,
  signalProcess,
} from "../../../shared/daemon/process/process-identity.ts";
import { AgentFile, readJson, readStatus } from "./files.ts";

/** Codex hides variables whose names contain KEY, SECRET or TOKEN from its commands. */
const VARIABLE = "COTAL_AGENT_MARKER";
const PRLIMIT = "/usr/bin/prlimit";
const KILL_MS = 2000;
const RESCAN_MS = 20;
const PS_ROW = /^ *(\d+) +(\d+) +(\d+) +(\S+) +(\S+ +\S+ +\d+ [\d:]+ \d+)(.*)$/gm;

/** `dir` is set for a runner in the shared process. */
type Ancestor = ProcessIdentity & { readonly dir?: string };
type CommandLine = { readonly file: string; readonly args: readonly string[] };

export type Descendant = ProcessIdentity & ProcessStat;
type Listed = Descendant & { readonly isMarked: boolean };

/** A number of up to 62 bits, which is too large to matter as a limit. */
export function markerOf({ pid, start, boot, dir }: Ancestor): string {
  const name = `${pid} ${start} ${boot}${dir === undefined ? "" : ` ${dir}`}`;
  return String(createHash("sha256").update(name).digest().readBigUInt64BE() >> 2n);
}

/** Call in the runner before it starts its program. Returns the variables to add to the program's environment. */
export function markDescendants(): Record<string, string> {
  const marker = markerOf(ownIdentity());
  // A variable is lost to `env -i`, and to servers that overwrite their environment with a title. A resource limit
  // survives both, and Linux does not enforce the one on file locks. Without prlimit, only the variable is used.
  if (hasProcFiles()) {
    const env = { PATH: `/usr/bin:${process.env["PATH"]}` };
    spawnSync("prlimit", ["--pid", String(process.pid), `--locks=${marker}:`], { env, stdio: "ignore" });
  }
  return { [VARIABLE]: marker };
}

/** Like `markDescendants`, for the shared process, whose own limit every agent's processes would inherit. */
export function markCommand(dir: string, line: CommandLine): CommandLine & { readonly env: Record<string, string> } {
  const marker = markerOf({ ...ownIdentity(), dir });
  const env = { [VARIABLE]: marker };
  if (!hasProcFiles() || !existsSync(PRLIMIT)) return { ...line, env };
  return { file: PRLIMIT, args: [`--locks=${marker}:`, "--", line.file, ...line.args], env };
}

/** Kills what one agent of this shared process has left running. Returns the processes that survive. */
export const killSharedDescendants = (dir: string): Promise<Descendant[]> =>
  killDescendants({ ...ownIdentity(), dir }, []);

/** `known` are processes that are the agent's if they are still running, with or without the marker. */
export async function findDescendants(runner: Ancestor, known: readonly ProcessIdentity[]): Promise<Descendant[]> {
  if (runner.boot !== bootId()) return [];
  const listed = hasProcFiles() ? listFromProc(runner) : await listFromPs(runner);
  const others = listed.filter(({ pid }) => pid !== process.pid);
  const starts = new Map(known.map(({ pid, start }) => [pid, start]));
  const found = new Set<number>();
  for (let count = -1; count !== found.size;) {
    count = found.size;
    for (const { pid, start, parent, session, isMarked } of others) {
      if (isMarked || starts.get(pid) === start || found.has(parent) || found.has(session)) found.add(pid);
    }
  }
  return others.filter(({ pid }) => found.has(pid));
}

/** Skips a process that cannot be signalled, such as one started with sudo. */
export function signalEach(processes: readonly ProcessIdentity[], signal: NodeJS.Signals): void {
  for (const target of processes) {
    try {
      signalProcess(target, signal);
    } catch {
      continue;
    }
  }
}

/** Searches again after each round, because a process can fork before it dies. Returns those that survive. */
export async function killDescendants(runner: Ancestor, known: readonly ProcessIdentity[]): Promise<Descendant[]> {
  const deadline = performance.now() + KILL_MS;
  let found = await findDescendants(runner, known);
  while (found.length > 0) {
    signalEach(found, "SIGKILL");
    await pause(RESCAN_MS, undefined);
    found = await findDescendants(runner, found);
    if (performance.now() >= deadline) break;
  }
  return found;
}

/** Kills what the last runner of the agent's directory left running. Call it only after that runner has exited. */
export async function killLeftovers(dir: string): Promise<void> {
  const runner = readJson<ProcessIdentity>(dir, AgentFile.Runner);
  if (runner === undefined) return;
  const { program, shared } = readStatus(dir);
  if (shared === undefined) await killDescendants(runner, program === undefined ? [] : [program]);
  else if (shared.hasServers) await killDescendants({ ...runner, dir: resolve(dir) }, []);
}

function listFromProc(runner: Ancestor): Listed[] {
  const marker = markerOf(runner);
  const limit = new RegExp(`^Max file locks +${marker} `, "m");
  const pids = readdirSync("/proc").map(Number).filter(Number.isInteger);
  return pids.flatMap((pid) => {
    const stat = readStat(pid);
    // A process that is older than the runner cannot descend from it.
    if (stat === undefined || Number(stat.start) < Number(runner.start)) return [];
    const isMarked =
      limit.test(readProc(pid, "limits")) || readProc(pid, "environ").split("\0").includes(`${VARIABLE}=${marker}`);
    return [{ pid, boot: runner.boot, ...stat, isMarked }];
  });
}

/** Empty if the process has exited, or belongs to another user. */
const readProc = (pid: number, name: string): string => tryReadFile(`/proc/${pid}/${name}`, "latin1") ?? "";

/** The `ps` of macOS does not report sessions, so the process group takes their place. */
async function listFromPs(runner: Ancestor): Promise<Listed[]> {
  const variable = new RegExp(` ${VARIABLE}=${markerOf(runner)}\\b`);
  const columns = ["pid", "ppid", "pgid", "stat", "lstart", "command"].flatMap((name) => ["-o", `${name}=`]);
  const rows = [...(await runPs(["axeww", ...columns])).matchAll(PS_ROW)].filter((row) => !row[4]?.startsWith("Z"));
  return rows.map(([, pid, parent, group, , start = "", command = ""]) => ({
    pid: Number(pid),
    start,
    boot: runner.boot,
    parent: Number(parent),
    group: Number(group),
    session: Number(group),
    isMarked: variable.test(command),
  }));
}
