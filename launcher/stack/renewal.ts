/** Runs the trust program in the background, so that no credential file expires while `cotal up` is running. */
import { setTimeout as sleep } from "node:timers/promises";
import { toCotalError } from "../../shared/core/contract/errors.ts";
import { renewalInterval } from "../../shared/core/keys/lifetimes.ts";
import type { Report } from "./events.ts";
import { knownSpaces } from "../state/state-folder.ts";
import { TrustCommand, runTrust } from "../processes/trust-program.ts";

/** Much shorter than a credential's lifetime, because timers do not advance while a laptop sleeps. */
const CHECK_MS = 3_600_000;

type BackgroundOptions = { readonly state: string; readonly report: Report; readonly signal: AbortSignal };

const warnAbout =
  (subject: string, { report, signal }: BackgroundOptions) =>
  (thrown: unknown): void => {
    const { message, next = "run cotal space add again" } = toCotalError(thrown);
    if (!signal.aborted) report({ kind: "warning", message: `${subject}: ${message}`, next });
  };

/** Updates the accounts and credentials of every space except the one that start-up has already updated. */
export async function updateOtherSpaces(options: BackgroundOptions, server: string, updated: string): Promise<void> {
  const { state, signal } = options;
  for (const space of knownSpaces(state).filter((name) => name !== updated)) {
    if (signal.aborted) return;
    await runTrust(TrustCommand.Space, { state, space, server }, signal).catch(warnAbout(`space ${space}`, options));
  }
}

export async function renewUntilStopped(options: BackgroundOptions): Promise<void> {
  const { state, signal } = options;
  while (await sleep(renewalInterval(CHECK_MS), true, { signal, ref: false }).catch(() => false)) {
    await runTrust(TrustCommand.Renew, { state }, signal).catch(warnAbout("cannot renew credentials", options));
  }
}
