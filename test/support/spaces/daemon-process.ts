/** Runs a daemon as a child process and records its log. */
import { execa } from "execa";
import { daemonMemory } from "../../../launcher/processes/daemon-memory.ts";
import type { DaemonName } from "../../../shared/identity/keys/daemons.ts";
import { printed } from "../harness/printed.ts";
import { TWO_OF_EACH } from "../harness/two-of-each.ts";
import { isInstalled, programFile, sourceFile } from "../programs/programs.ts";

const MAX_LOG_CHUNKS = 5000;

/** Two instances on one machine cannot share these. */
const OWN_PATHS = ["COTAL_MANAGER_DATA", "COTAL_AUTH_LOOPBACK_FILE", "COTAL_SERVING_PORT_FILE"];
const OWN_PORT = /^COTAL_\w+_PORT$/;

type Env = Readonly<Record<string, string>>;

export type DaemonProcess = {
  /** Resolves when the daemon is serving. Rejects with its log if it exits first. */
  readonly ready: Promise<void>;
  readonly pid: number;
  readonly log: () => string;
  readonly isRunning: () => boolean;
  /** Sends the signal (SIGKILL by default) and waits for the process to exit. */
  readonly kill: (signal?: NodeJS.Signals) => Promise<void>;
  /** Stops it cleanly, even if it is frozen. */
  readonly stop: () => Promise<void>;
};

/** Starts `services/<name>`. Pass the same `chunks` again to continue one log across restarts. */
export function spawnDaemon(name: string, env: Env, chunks: string[] = []): DaemonProcess {
  const first = spawnInstance(name, env, chunks);
  if (!TWO_OF_EACH) return first;
  // Both end together, so that a test of an outage still has one.
  const second = spawnSecondInstance(name, env, chunks);
  const ready = first.ready.then(() => second.ready);
  ready.catch(() => undefined);
  return {
    ...first,
    ready,
    kill: async (signal) => {
      await Promise.all([first.kill(signal), second.kill(signal)]);
    },
    stop: async () => {
      await Promise.all([first.stop(), second.stop()]);
    },
  };
}

/** Fetches the metrics of the daemon that wrote `log`. */
export async function metricsOf(log: string): Promise<string> {
  const port = /"port":(\d+).*Health server listening/.exec(log)?.[1];
  return (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
}

/** Starts an instance beside the one that has the settings `env`. */
export function spawnSecondInstance(name: string, env: Env, chunks: string[] = []): DaemonProcess {
  const own: Record<string, string> = { ...env, COTAL_PARENT_HOLD: "false" };
  for (const [setting, value] of Object.entries(env)) {
    if (value === "") continue;
    if (OWN_PATHS.includes(setting)) own[setting] = `${value}.second`;
    if (OWN_PORT.test(setting)) own[setting] = "0";
  }
  return spawnInstance(name, own, chunks);
}

function spawnInstance(name: string, env: Env, chunks: string[]): DaemonProcess {
  // A preloaded module cannot patch a library that has been bundled.
  const locate = env["NODE_OPTIONS"] && !isInstalled() ? sourceFile : programFile;
  // An installed daemon is measured, so it gets the memory settings that the launcher would give it.
  const memory = isInstalled() ? daemonMemory(name as DaemonName) : { flags: [], env: {} };
  const child = execa(process.execPath, [...memory.flags, locate(`services/${name}/main`)], {
    env: { COTAL_PARENT_IPC: "true", ...memory.env, ...env },
    stdin: "ignore",
    ipc: true,
    serialization: "json",
    buffer: false,
    reject: false,
    forceKillAfterDelay: false,
  });
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (chunk: Buffer) => {
      printed(name, chunk.toString());
      if (chunks.push(chunk.toString()) > MAX_LOG_CHUNKS) chunks.shift();
    });
  }
  const log = (): string => chunks.join("");
  const ready = new Promise<void>((resolve, reject) => {
    child.nodeChildProcess.on("message", (message: { kind?: string }) => {
      if (message.kind === "ready") resolve();
    });
    void child.then(({ exitCode, signal }) =>
      reject(new Error(`${name} exited with ${exitCode ?? signal}:\n${log()}`)),
    );
  });
  ready.catch(() => undefined);
  return {
    ready,
    pid: child.pid ?? 0,
    log,
    isRunning: () => child.nodeChildProcess.exitCode === null && child.nodeChildProcess.signalCode === null,
    kill: async (signal = "SIGKILL") => {
      child.kill(signal);
      await child;
    },
    stop: async () => {
      child.kill("SIGCONT");
      child.kill("SIGTERM");
      await child;
    },
  };
}
