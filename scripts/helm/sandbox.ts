/** A temporary folder, and the processes that run in it. They never see the user's Kubernetes or Cotal settings. */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const ROOT = join(import.meta.dirname, "..", "..");
const TIMEOUT_MS = 120_000;
const POLL_MS = 500;

export type Env = Readonly<Record<string, string>>;

export class Sandbox {
  readonly #folder = mkdtempSync(join(tmpdir(), "cotal-helm-"));
  readonly #running = new Map<string, ChildProcess>();

  path(...parts: readonly string[]): string {
    return join(this.#folder, ...parts);
  }

  /** Returns the file's full path. */
  write(name: string, text: string): string {
    const path = this.path(name);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text, { mode: 0o600 });
    return path;
  }

  /** Returns the output, or throws an error that includes stderr. */
  run([program = "", ...args]: readonly string[], env: Env = {}): string {
    return execFileSync(program, args, { ...this.#options(env), encoding: "utf8", stdio: "pipe", timeout: TIMEOUT_MS });
  }

  async start(name: string, [program = "", ...args]: readonly string[], env: Env = {}): Promise<void> {
    const log = openSync(this.path(`${name}.log`), "w");
    const child = spawn(program, args, { ...this.#options(env), stdio: ["ignore", log, log] });
    closeSync(log);
    await once(child, "spawn");
    this.#running.set(name, child);
  }

  log(name: string): string {
    return readFileSync(this.path(`${name}.log`), "utf8");
  }

  /** Polls a condition. Fails with the process's log if it exits or takes too long. */
  async waitFor(name: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
    const deadline = performance.now() + TIMEOUT_MS;
    while (!(await isDone())) {
      if (this.#running.get(name)?.exitCode !== null || performance.now() > deadline) {
        throw new Error(`${name} exited or timed out; its log ends with:\n${this.log(name).slice(-3000)}`);
      }
      await sleep(POLL_MS);
    }
  }

  async stop(name: string): Promise<void> {
    const child = this.#running.get(name);
    this.#running.delete(name);
    if (child?.kill("SIGKILL") === true) await once(child, "exit");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#running.keys()].map((name) => this.stop(name)));
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 3 });
  }

  #options(env: Env): { cwd: string; env: NodeJS.ProcessEnv } {
    const own = { HOME: this.#folder, KUBECONFIG: this.path("kubeconfig"), NODE_COMPILE_CACHE: this.path("compiled") };
    return { cwd: ROOT, env: { PATH: process.env["PATH"], ...env, ...own } };
  }
}
