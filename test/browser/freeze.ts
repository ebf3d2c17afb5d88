/** Freezes a daemon of a local space. */
import { expect } from "vitest";
import type { DaemonName } from "../../shared/identity/keys/daemons.ts";
import type { LocalSpace } from "../support/spaces/local-space.ts";

/** The launcher is frozen too, or it could replace the daemon before the page has noticed. */
export function freeze(space: Pick<LocalSpace, "pid">, daemon: DaemonName): Disposable {
  const pids = [space.pid("launcher"), space.pid(daemon)];
  expect(Math.min(...pids)).toBeGreaterThan(0);
  for (const pid of pids) process.kill(pid, "SIGSTOP");
  return { [Symbol.dispose]: () => pids.toReversed().forEach((pid) => process.kill(pid, "SIGCONT")) };
}
