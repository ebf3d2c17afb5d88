/**
 * Runs a daemon as a child process. The daemon reports its health port and readiness over IPC, and exits when the
 * launcher does.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { MAX_DRAIN_MS } from "../../shared/daemon/process/drain.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { nodeProgram } from "../../shared/core/node-program.ts";
import type { DaemonName } from "../../shared/identity/keys/daemons.ts";
import { CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import { EXIT_CODES, type ExitCode } from "../../shared/daemon/process/exit-codes.ts";
import type { DaemonEvent } from "../../shared/daemon/process/host.ts";
import { type Child, type ChildExit, type StartupDelay, trackChild, describeChildExit } from "./child.ts";
import { childEnv } from "./child-env.ts";
import { daemonMemory } from "./daemon-memory.ts";
import { type LogFile, lastLines, openLogFile } from "./log-file.ts";
import { type HealthCheck, failingChecks } from "./readyz.ts";

export type DaemonProcessOptions = {
  readonly name: DaemonName;
  /** Path of the entry point. */
  readonly program: string;
  readonly env: Readonly<Record<string, string>>;
  readonly log: string;
  /** If given, the daemon loads its code at once, but starts only when this resolves. It must not reject. */
  readonly released?: Promise<unknown> | undefined;
  readonly listening: (healthPort: number) => void;
  /** Called during a slow start, whenever the first failing health check changes, and to report progress. */
  readonly waiting: (why: string) => void;
  /**
   * Decides during a slow start whether the daemon counts as ready despite these failing checks. A daemon may serve
   * several spaces, and a broken space must not block the others.
   */
  readonly canIgnore: (failing: readonly HealthCheck[]) => boolean;
  /** Selects the failing checks that end the start at once. */
  readonly isFatal?: (check: HealthCheck) => boolean;
};

const START_IDLE_MS = 30_000;
const HEALTH_POLL_MS = 3000;
/** A connection on loopback does not fail silently, and `cotal status` probes the broker itself. */
const BROKER_PING_MS = 60_000;

/** With this, the whole shutdown fits in ten seconds. */
const DEFAULT_DRAIN_MS = 6500;

/** Time for a daemon to finish in-flight work. The launcher's own `COTAL_DRAIN_MS` can only raise it. */
export function daemonDrainMs(): number {
  const requested = Number(process.env["COTAL_DRAIN_MS"]);
  return requested > DEFAULT_DRAIN_MS ? Math.min(Math.ceil(requested), MAX_DRAIN_MS) : DEFAULT_DRAIN_MS;
}

export function launchDaemon(options: DaemonProcessOptions): Promise<Child> {
  const { name, program, env, log, released } = options;
  let delay: StartupDelay | undefined;
  const waiting = (why: string, next: string): void => {
    if (why !== delay?.why) options.waiting(why);
    delay = { why, next };
  };
  const file = openLogFile(log);
  const memory = daemonMemory(name);
  const child = spawn(nodeProgram(), [...memory.flags, program], {
    stdio: ["ignore", "pipe", "pipe", "ipc"],
    detached: true,
    env: childEnv({
      ...memory.env,
      ...env,
      COTAL_PARENT_IPC: "true",
      COTAL_PARENT_HOLD: String(released !== undefined),
      COTAL_BROKER_PING_MS: String(BROKER_PING_MS),
      COTAL_HEALTH_PORT: "0",
      COTAL_DRAIN_MS: String(daemonDrainMs()),
    }),
  });
  child.stdout?.on("data", file.write);
  child.stderr?.on("data", file.write);
  child.once("close", () => file.close());
  return trackChild({
    name,
    log,
    process: child,
    untilReady: (ended) => untilReady(child, ended, { ...options, waiting }),
    startupDelay: () => delay,
    idleMs: START_IDLE_MS,
    onSlow: options.waiting,
    released,
    exitError: (end) => exitError(name, log, end, file),
  });
}

type ReadinessOptions = Omit<DaemonProcessOptions, "waiting"> & {
  readonly waiting: (why: string, next: string) => void;
};

function untilReady(child: ChildProcess, ended: AbortSignal, options: ReadinessOptions): Promise<void> {
  return new Promise((resolve, reject) => {
    let timer: NodeJS.Timeout | undefined;
    const settle = (): void => {
      clearInterval(timer);
      timer = undefined;
      resolve();
    };
    const pollHealth = async (port: number): Promise<void> => {
      const failing = (await failingChecks(port)) ?? [];
      const [first] = failing;
      if (first === undefined || ended.aborted || timer === undefined) return;
      const fatal = failing.find((check) => options.isFatal?.(check));
      if (fatal !== undefined) {
        clearInterval(timer);
        return reject(new CotalError(ErrorCode.FailedPrecondition, fatal.detail, { next: fatal.next }));
      }
      options.waiting(`${first.name}: ${first.detail}`, first.next);
      if (options.canIgnore(failing)) settle();
    };
    const release = async (port: number): Promise<void> => {
      if (options.released !== undefined) {
        await options.released;
        // If sending fails, the daemon has exited, which is reported separately.
        child.send("start", () => undefined);
      }
      if (!ended.aborted) timer ??= setInterval(() => void pollHealth(port), HEALTH_POLL_MS);
    };
    ended.addEventListener("abort", settle, { once: true });
    child.on("message", (event: DaemonEvent) => {
      if (event.kind === "ready") return settle();
      options.listening(event.health);
      void release(event.health);
    });
  });
}

function exitError(name: string, log: string, end: ChildExit, file: LogFile): CotalError {
  file.close();
  const known: { readonly meaning: string } | undefined =
    end.code === null ? undefined : EXIT_CODES[end.code as ExitCode];
  const cause = lastLoggedError(log);
  const why = [known?.meaning, cause].filter((part) => part !== undefined).join(": ");
  return new CotalError(
    ErrorCode.FailedPrecondition,
    `the ${name} service exited with ${describeChildExit(end)}${why === "" ? "" : ` (${why})`}`,
    { next: `read ${log}` },
  );
}

/** Returns the message of the last error in a JSON log. */
function lastLoggedError(log: string): string | undefined {
  for (const line of lastLines(log, 50).toReversed()) {
    const entry = parseJson(line);
    if (typeof entry !== "object" || entry === null || !("level" in entry)) continue;
    if (entry.level !== "fatal" && entry.level !== "error") continue;
    const err = "err" in entry ? entry.err : undefined;
    if (typeof err === "object" && err !== null && "message" in err && typeof err.message === "string") {
      return err.message;
    }
    if ("msg" in entry && typeof entry.msg === "string") return entry.msg;
  }
  return undefined;
}
