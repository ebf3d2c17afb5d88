/**
 * A real nats-server for one test file: a free port, a temporary folder, and the faults that a real
 * one can have (killed, frozen, restarted on the same port and store).
 */
import { type ChildProcess, spawn } from "node:child_process";
import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer, connect as dial } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { findBroker } from "../../../launcher/broker/binary.ts";
import { printed } from "../harness/printed.ts";
import { stopProcess } from "../faults/stopped.ts";

export type TestBroker = {
  readonly port: number;
  /** `nats://127.0.0.1:<port>`. */
  readonly url: string;
  readonly folder: string;
  readonly pid: () => number;
  /** SIGKILL; the port and the store stay. */
  readonly kill: () => Promise<void>;
  /** Resolves once the process exits for any reason. */
  readonly ended: () => Promise<void>;
  /** Starts it again on the same port and store. */
  readonly restart: () => Promise<void>;
  /** Sends SIGSTOP. Connections stay open but get no replies. */
  readonly freeze: () => void;
  readonly thaw: () => void;
  /** The server's own log. */
  readonly log: () => string;
  /** Stops the server and removes its directory. */
  readonly stop: () => Promise<void>;
};

export type BrokerOptions = {
  /** Whole configuration, given the port and an empty folder; the default is open, with JetStream. */
  readonly config?: (port: number, folder: string) => string;
  /** Makes a configuration file of its own and returns its path. */
  readonly configFile?: (port: number) => Promise<string>;
  /** More lines for the default configuration. */
  readonly lines?: readonly string[];
};

export async function startBroker(options: BrokerOptions = {}): Promise<TestBroker> {
  const folder = mkdtempSync(join(tmpdir(), "cotal-broker-"));
  const port = await freePort();
  const own = await options.configFile?.(port);
  const config = own ?? join(folder, "test.conf");
  const log = join(folder, "test.log");
  const text =
    options.config?.(port, folder) ??
    [
      `listen: "127.0.0.1:${port}"`,
      `max_control_line: 65536`,
      `jetstream { store_dir: ${JSON.stringify(join(folder, "store"))} }`,
      ...(options.lines ?? []),
    ].join("\n");
  if (own === undefined) writeFileSync(config, `${text}\n`);
  const { path } = findBroker(process.env);
  let child: ChildProcess;
  const start = async (): Promise<void> => {
    child = spawn(path, ["-c", config, "-l", log], { stdio: "ignore" });
    const exited = new Promise<never>((_, reject) =>
      child.once("exit", (code) => reject(new Error(`nats-server ended with ${code}: ${readLog(log)}`))),
    );
    exited.catch(() => undefined);
    await Promise.race([listening(port), exited]);
  };
  const end = async (signal: NodeJS.Signals): Promise<void> => {
    child.kill(signal);
    await over(child);
  };
  await start();
  return {
    port,
    url: `nats://127.0.0.1:${port}`,
    folder,
    pid: () => child.pid ?? 0,
    kill: () => end("SIGKILL"),
    ended: () => over(child),
    restart: start,
    freeze: () => stopProcess(child.pid ?? 0),
    thaw: () => void child.kill("SIGCONT"),
    log: () => readLog(log),
    stop: async () => {
      child.kill("SIGCONT");
      await end("SIGKILL");
      printed("broker", readLog(log));
      rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
    },
  };
}

function over(child: ChildProcess): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return Promise.resolve();
  return new Promise((resolve) => child.once("exit", () => resolve()));
}

/** Below the range from which the kernel assigns ports to outgoing connections and to `listen(0)`. */
const PORT_RANGE = [20_000, 32_000] as const;

/**
 * Reserves a TCP port until this process exits, so that a server can be killed and restarted on it.
 * Test processes exclude each other by holding the UDP port with the same number.
 */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = randomInt(...PORT_RANGE);
    const reservation = createSocket("udp4").unref();
    try {
      await once(reservation.bind(port, "127.0.0.1"), "listening");
      const probe = createServer();
      await once(probe.listen(port, "127.0.0.1"), "listening");
      await once(probe.close(), "close");
      return port;
    } catch (error) {
      reservation.close();
      if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE") throw error;
    }
  }
}

async function listening(port: number): Promise<void> {
  for (let tries = 0; tries < 400; tries += 1) {
    if (await answers(port)) return;
    await sleep(25);
  }
  throw new Error(`nothing listens on ${port} after 10 s`);
}

/** Checks for INFO, because an open port alone does not prove that the server is running. */
function answers(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = dial(port, "127.0.0.1");
    const settle = (ok: boolean): void => {
      socket.destroy();
      resolve(ok);
    };
    socket.setTimeout(1000, () => settle(false));
    socket.once("data", () => settle(true));
    socket.once("error", () => settle(false));
  });
}

function readLog(path: string): string {
  try {
    return readFileSync(path, "utf8");
  } catch {
    return "";
  }
}
