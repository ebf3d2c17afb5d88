/** Runs the broker without the daemons, for work such as a restore that must not be visible until it is complete. */
import { join } from "node:path";
import { brokerVersion, findBroker } from "./binary.ts";
import { assertPortFree, launchBroker } from "./process.ts";
import { takeLock } from "../stack/lock.ts";
import { alreadyRunningError, initTrust } from "../stack/stack.ts";
import { LOOPBACK, launcherPaths, prepareState, readSavedSettings } from "../../shared/local/state-folder.ts";
import { runTrust } from "../processes/trust-program.ts";
import { assertStateNotNewer } from "../migrations/upgrade.ts";

const GRACE_MS = 10_000;

/** Starts the broker, calls `run` and always stops the broker. Holds the launcher lock to keep `cotal up` out. */
export async function withBroker<T>(state: string, port: number, run: (server: string) => Promise<T>): Promise<T> {
  prepareState(state);
  const lock = await takeLock(state);
  if (lock === undefined) throw alreadyRunningError(state);
  try {
    assertStateNotNewer(state);
    await assertPortFree(LOOPBACK, port);
    const binary = findBroker(process.env);
    const isOpen = readSavedSettings(state)?.auth === "open";
    await initTrust({ run: runTrust }, state, port, isOpen, await brokerVersion(binary));
    const broker = await launchBroker({
      binary: binary.path,
      config: join(state, "broker", "nats-server.conf"),
      log: launcherPaths(state).log("broker"),
      host: LOOPBACK,
      port,
    });
    const kill = (): void => broker.kill();
    process.once("exit", kill);
    try {
      await broker.ready;
      return await run(`nats://${LOOPBACK}:${port}`);
    } finally {
      await broker.end(GRACE_MS);
      process.removeListener("exit", kill);
    }
  } finally {
    await lock.release();
  }
}
