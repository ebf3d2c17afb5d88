/**
 * Runs nats-server as a child process.
 *
 * The broker writes its own size-limited log file. With a pipe, killing the launcher would also kill the broker at its
 * next log line and disconnect its clients.
 */
import { spawn } from "node:child_process";
import { connect, createServer } from "node:net";
import { retry } from "../../shared/core/async/retry.ts";
import { CotalError, ErrorCode, Outcome } from "../../shared/core/contract/errors.ts";
import { type Child, trackChild, describeChildExit } from "../processes/child.ts";
import { lastLines } from "../processes/log-file.ts";

export type BrokerProcessOptions = {
  readonly binary: string;
  readonly config: string;
  readonly log: string;
  readonly host: string;
  readonly port: number;
  readonly waiting?: (why: string) => void;
};

const START_IDLE_MS = 30_000;
const LOG_LIMIT_BYTES = 8 * 1024 * 1024;

export function launchBroker(options: BrokerProcessOptions): Promise<Child> {
  const { binary, config, log, host, port } = options;
  const args = ["-c", config, "-l", log, "--log_size_limit", String(LOG_LIMIT_BYTES)];
  return trackChild({
    name: "the broker",
    log,
    process: spawn(binary, args, { stdio: "ignore", detached: true }),
    untilReady: (ended) => waitForGreeting(host, port, ended),
    idleMs: START_IDLE_MS,
    onSlow: options.waiting,
    exitError: (end) =>
      new CotalError(
        ErrorCode.FailedPrecondition,
        `the broker exited with ${describeChildExit(end)}: ${lastLines(log, 1).join(" ")}`,
        {
          next: `read ${log}; if the port is taken, choose another with --port, or for WebSocket with COTAL_BROKER_WEBSOCKET`,
        },
      ),
  });
}

/** Waits for the INFO greeting, because an open port could belong to any program. */
async function waitForGreeting(host: string, port: number, ended: AbortSignal): Promise<void> {
  if (!ended.aborted) await retry({ until: Boolean, delay: 15, signal: ended }, () => sendsNatsGreeting(host, port));
}

export function sendsNatsGreeting(host: string, port: number, timeoutMs = 1000): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, host);
    const settle = (greeted: boolean): void => {
      socket.destroy();
      resolve(greeted);
    };
    socket.setTimeout(timeoutMs, () => settle(false));
    socket.once("data", (data) => settle(data.toString("latin1").startsWith("INFO ")));
    socket.once("error", () => settle(false));
    socket.once("close", () => settle(false));
  });
}

/** Throws if the port is unavailable, and suggests a free one. */
export async function assertPortFree(host: string, port: number): Promise<void> {
  const listenError = await listenOnce(host, port).then(
    () => undefined,
    (error: NodeJS.ErrnoException) => error,
  );
  if (listenError === undefined) return;
  if (listenError.code === "EACCES") {
    throw new CotalError(ErrorCode.PermissionDenied, `this user may not listen on port ${port}`, {
      outcome: Outcome.NotExecuted,
      next: "choose one above 1023 with --port",
      cause: listenError,
    });
  }
  const free = await freePort(host);
  throw new CotalError(ErrorCode.AlreadyExists, `port ${port} is taken by another program`, {
    outcome: Outcome.NotExecuted,
    next: `choose another: cotal up --port ${free} (the state directory remembers it)`,
    cause: listenError,
  });
}

function freePort(host: string): Promise<number> {
  return listenOnce(host, 0);
}

function listenOnce(host: string, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once("error", reject);
    server.listen({ host, port, exclusive: true }, () => {
      const address = server.address();
      server.close(() => resolve(typeof address === "object" && address !== null ? address.port : port));
    });
  });
}
