/** Runs the trust program in the background of `cotal up`: for several spaces in turn, and to renew credential files. */
import { setTimeout as sleep } from "node:timers/promises";
import { pause } from "../../shared/core/async/wait.ts";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { renewalInterval } from "../../shared/core/keys/lifetimes.ts";
import type { Report } from "./events.ts";
import { TrustCommand, type TrustProgram, runTrust, startTrust } from "../processes/trust-program.ts";

/** Much shorter than a credential's lifetime, because timers do not advance while a laptop sleeps. */
const CHECK_MS = 3_600_000;
/** Other commands poll for the trust lock. Without a gap between two spaces, a revocation could wait for all of them. */
const LOCK_GAP_MS = 30;

export type BackgroundOptions = { readonly state: string; readonly report: Report; readonly signal: AbortSignal };

const warnAbout =
  (subject: string, { report, signal }: BackgroundOptions) =>
  (thrown: unknown): void => {
    const { message, next = "run cotal space add again" } = toCotalError(thrown);
    if (!signal.aborted) report({ kind: "warning", message: `${subject}: ${message}`, next });
  };

type SpaceTask = {
  readonly run: (trust: TrustProgram, space: string) => Promise<unknown>;
  /** The start of the warning if that fails. */
  readonly failure: (space: string) => string;
};

/** Runs a task for these spaces, in order. A failure is a warning, and does not stop the rest. */
export async function forEachSpace(
  options: BackgroundOptions,
  spaces: readonly string[],
  { run, failure }: SpaceTask,
  start: (signal: AbortSignal) => TrustProgram = startTrust,
): Promise<void> {
  const { signal } = options;
  // Starting the program costs more than its work for a space, so one process serves them all.
  let trust: TrustProgram | undefined;
  for (const space of spaces) {
    if (trust !== undefined) await pause(LOCK_GAP_MS, signal);
    if (signal.aborted) break;
    trust ??= start(signal);
    try {
      await run(trust, space);
    } catch (thrown) {
      warnAbout(failure(space), options)(thrown);
      // The program exits after a failure.
      await trust.close();
      trust = undefined;
    }
  }
  await trust?.close();
}

/** Updates the accounts and credentials of these spaces. */
export function updateSpaces(
  options: BackgroundOptions,
  server: string,
  spaces: readonly string[],
  start?: (signal: AbortSignal) => TrustProgram,
): Promise<void> {
  const task: SpaceTask = {
    run: (trust, space) => trust.run(TrustCommand.Space, { state: options.state, space, server, existing: true }),
    failure: (space) => `space ${space}`,
  };
  return forEachSpace(options, spaces, task, start);
}

export async function renewUntilStopped(options: BackgroundOptions): Promise<void> {
  const { state, signal } = options;
  while (await sleep(renewalInterval(CHECK_MS), true, { signal, ref: false }).catch(() => false)) {
    await runTrust(TrustCommand.Renew, { state }, signal).catch(warnAbout("cannot renew credentials", options));
  }
}
