/** Runs a benchmark so that none of its processes and temporary files outlasts it, however it ends. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, rmSync } from "node:fs";
import { constants, tmpdir } from "node:os";
import { join } from "node:path";
import { killDescendants, markDescendants } from "../../../services/manager/runner/descendants.ts";
import { ownIdentity } from "../../../shared/daemon/process/process-identity.ts";

/** Runs Node with `args`, and returns the exit code. */
export async function supervise(args: readonly string[], limitMs: number | undefined): Promise<number> {
  const stopped = Promise.withResolvers<number>();
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const)
    process.on(signal, () => stopped.resolve(128 + constants.signals[signal]));
  const giveUp = (): void => {
    console.error("The benchmark is too slow on this machine, and was stopped. --full has no time limit.");
    stopped.resolve(1);
  };
  if (limitMs !== undefined) setTimeout(giveUp, limitMs).unref();

  const scratch = mkdtempSync(join(tmpdir(), "bench-"));
  // Other brokers run as their own users.
  chmodSync(scratch, 0o1777);
  const env = { ...process.env, ...markDescendants(), TMPDIR: scratch };
  // Ctrl-C must reach only this process. An agent's runner has its own marker, and is found through its manager.
  const child = spawn(process.execPath, args, { env, stdio: ["ignore", "inherit", "inherit"], detached: true });
  const code = await Promise.race([stopped.promise, once(child, "exit").then(([exitCode]) => exitCode ?? 1)]);
  const survivors = await killDescendants(ownIdentity(), []);
  if (survivors.length > 0)
    console.error(`Could not stop the processes ${survivors.map(({ pid }) => pid).join(", ")}.`);
  rmSync(scratch, { recursive: true, force: true, maxRetries: 3 });
  return code;
}
