/**
 * Runs CLI commands as real processes.
 *
 * `stopAllProcesses` stops every process started here, and `processesUsing` finds leaked ones.
 */
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { type Subprocess, execa } from "execa";
import { expect } from "vitest";
import { timingsEnv } from "../../../shared/core/async/timings.ts";
import { OPTIONAL_DAEMONS } from "../../../shared/identity/keys/daemons.ts";
import { printed } from "../harness/printed.ts";
import { programFile } from "./programs.ts";
import { canRunInProcess, runInProcess } from "./cli-in-process.ts";
import { WORKTREE_ROOT } from "../changes/repository.ts";
import { WAIT_LIMIT_MS } from "../until.ts";

const BIN = join(import.meta.dirname, "..", "..", "..", "cli", "bin.js");

export type Item = { readonly kind: string; readonly [field: string]: unknown };

export type CliResult = {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
  /** Parses standard output as JSON lines, skipping empty ones. Throws on invalid JSON. */
  readonly items: () => Item[];
};

export type Running = {
  readonly process: Subprocess;
  /** Standard output and error so far. */
  readonly out: () => string;
  readonly err: () => string;
  /** Waits until standard output or error contains the text. */
  readonly waitForOutput: (text: string, timeoutMs?: number) => Promise<void>;
  /** Objects on standard output so far. */
  readonly items: () => Item[];
  readonly ended: Promise<CliResult>;
};

export type CliOptions = {
  /** Runs the source with this Node, instead of the build. */
  readonly node?: string;
  readonly cwd?: string;
  readonly env?: Readonly<Record<string, string>>;
  /** Its own process group, as a terminal's foreground job has. */
  readonly group?: boolean;
  readonly input?: string | Uint8Array;
};

const running = new Set<Subprocess>();

/** Starts `cotal` with these arguments. */
export function startCli(args: readonly string[], options: CliOptions = {}): Running {
  const program = options.node === undefined ? programFile("cli/main") : BIN;
  const child = execa(options.node ?? process.execPath, [program, ...args], {
    ...(options.input === undefined ? { stdin: "ignore" } : { input: options.input }),
    detached: options.group === true,
    cwd: options.cwd ?? process.cwd(),
    env: { ...cleanEnv(), ...timingsEnv(process.env), ...options.env },
    extendEnv: false,
    buffer: false,
    reject: false,
    forceKillAfterDelay: false,
  });
  running.add(child);
  let out = "";
  let err = "";
  child.stdout.setEncoding("utf8").on("data", (text: string) => {
    out += text;
    printed("cli", text);
  });
  child.stderr.setEncoding("utf8").on("data", (text: string) => {
    err += text;
    printed("cli", text);
  });
  const ended = child.then(({ exitCode = null }): CliResult => {
    running.delete(child);
    return { code: exitCode, out, err, items: () => itemsOf(out) };
  });
  return {
    process: child,
    out: () => out,
    err: () => err,
    items: () => itemsOf(out.slice(0, out.lastIndexOf("\n") + 1)),
    ended,
    waitForOutput: async (text, timeoutMs = WAIT_LIMIT_MS) => {
      const deadline = Date.now() + timeoutMs;
      while (!`${out}\n${err}`.includes(text)) {
        if (Date.now() > deadline) throw new Error(`never said ${JSON.stringify(text)}; out: ${out}; err: ${err}`);
        await sleep(20);
      }
    },
  };
}

/** Runs `cotal` to completion. */
export function cli(args: readonly string[], options: CliOptions = {}): Promise<CliResult> {
  return startCli(args, options).ended;
}

/** Like `cli`, but in this process where the command and the test project allow it. */
export async function runCommand(args: readonly string[]): Promise<CliResult> {
  if (!process.env["COTAL_TEST_CLI_IN_PROCESS"] || !canRunInProcess(args)) return cli(args);
  const { code, out, err } = await runInProcess(args);
  printed("cli", out + err);
  return { code, out, err, items: () => itemsOf(out) };
}

function itemsOf(text: string): Item[] {
  return text
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => JSON.parse(line) as Item);
}

/** Excludes the developer's settings and disables colour. To save time, optional daemons start only with `withDaemons`. */
function cleanEnv(): Record<string, string> {
  const kept = Object.entries(process.env).filter(
    (entry): entry is [string, string] =>
      entry[1] !== undefined && !/^(?:COTAL_|FORCE_COLOR$|NO_COLOR$|NODE_OPTIONS$|VITEST)/.test(entry[0]),
  );
  return {
    ...Object.fromEntries(kept),
    COTAL_WITHOUT: OPTIONAL_DAEMONS.join(","),
    COTAL_NOTIFY_DESKTOP: "off",
    COTAL_MANAGER_WORKTREES: WORKTREE_ROOT,
  };
}

/** The argument that makes `up` or `startLocalSpace` start these optional daemons. */
export function withDaemons(...names: string[]): string {
  return `--without=${OPTIONAL_DAEMONS.filter((name) => !names.includes(name)).join(",")}`;
}

/** Stops every process started by this module. */
export function stopAllProcesses(): void {
  for (const child of running) child.kill("SIGKILL");
}

/** Processes whose command line or working files name this folder. */
export function processesUsing(state: string): string[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name) && Number(name) !== process.pid)
    .flatMap((pid) => {
      try {
        const line = readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ");
        const env = readFileSync(`/proc/${pid}/environ`, "utf8");
        return line.includes(state) || env.includes(state) ? [`${pid} ${line}`] : [];
      } catch {
        // The process has exited or belongs to another user.
        return [];
      }
    });
}

/** The texts of messages that a command printed as objects. */
export function textsOf(items: readonly Item[]): string[] {
  return items.map(({ parts }) => (parts as { text?: string }[]).map(({ text = "" }) => text).join(""));
}

/** Vitest's asymmetric matchers, typed to avoid `any`. */
export const matching = (pattern: RegExp): unknown => expect.stringMatching(pattern);
export const including = (...entries: readonly unknown[]): unknown => expect.arrayContaining([...entries]);

/** Polls until the condition holds and returns the last result. */
export async function eventually<T>(
  ask: () => Promise<T> | T,
  holds: (answer: T) => boolean,
  timeoutMs = WAIT_LIMIT_MS,
): Promise<T> {
  const deadline = Date.now() + timeoutMs;
  for (;;) {
    const answer = await ask();
    if (holds(answer) || Date.now() > deadline) return answer;
    await sleep(100);
  }
}
