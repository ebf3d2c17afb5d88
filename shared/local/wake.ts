/** Wakes a local space from another process, before a command or a program uses it. */
import { writeFileSync } from "node:fs";
import { retry } from "../core/async/retry.ts";
import { CotalError, ErrorCode, Outcome, notExecuted } from "../core/contract/errors.ts";
import { unlessFailing } from "../core/files.ts";
import { assertNotBeingRemoved } from "../identity/keys/folder.ts";
import { recordUse } from "./space-use.ts";
import { launcherPaths } from "./state-folder.ts";
import { runningStack, stateOfSpace } from "./stack-record.ts";

type SpaceLocation = { readonly state: string; readonly space: string };

/** Longer than the launcher waits for the daemons (`launcher/stack/sleep.ts`). */
const WAKE_TIMEOUT_MS = 180_000;

let isBackgroundProcess = false;

/** For the notifier, whose polling must neither wake a space nor keep it awake. */
export function neverWakeSpaces(): void {
  isBackgroundProcess = true;
}

/** Call it before connecting. The name is random, so no other connection has it. */
export function noteConnection({ state, space }: SpaceLocation, name: string | undefined): void {
  // After a failure, the connection keeps the space awake.
  if (isBackgroundProcess && name !== undefined)
    unlessFailing(() => writeFileSync(launcherPaths(state).notifierConnection(space), name, { mode: 0o600 }));
}

/** False while the running launcher has closed the space or is still opening it. */
export function isAwake({ state, space }: SpaceLocation): boolean {
  const stack = runningStack(state);
  return stack === undefined || stateOfSpace(stack, space) === "awake";
}

/** Records a use of the space without waiting for it to wake. Returns whether it is awake already. */
export function requestWake(location: SpaceLocation): boolean {
  if (isBackgroundProcess) return true;
  const { state, space } = location;
  assertNotBeingRemoved(state, space);
  try {
    // The use is recorded first, and the launcher checks it last, so a space that is seen awake here stays awake.
    recordUse(state, space);
  } catch (cause) {
    // A process that may only read the state directory can still use a space that is awake.
    if (isAwake(location)) return true;
    throw new CotalError(ErrorCode.FailedPrecondition, `cannot wake space ${space}: ${state} is not writable`, {
      outcome: Outcome.NotExecuted,
      next: `run cotal up --detach --space ${space} as the owner of that directory`,
      cause,
    });
  }
  return isAwake(location);
}

/** Records a use of the space, and waits until the daemons serve it. Returns whether it had to wait. */
export async function wakeSpace(location: SpaceLocation): Promise<boolean> {
  if (requestWake(location)) return false;
  if (await retry({ until: Boolean, delay: 50, timeoutMs: WAKE_TIMEOUT_MS }, () => isAwake(location))) return true;
  throw notExecuted(
    ErrorCode.Unavailable,
    `space ${location.space} did not wake`,
    `run cotal status, and read the logs in ${launcherPaths(location.state).logs}`,
  );
}
