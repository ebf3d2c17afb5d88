/** Finds what a local space is still doing: in its files, and through the trust program in its store. */
import { existsSync } from "node:fs";
import { z } from "zod";
import { listIfThere, unlessFailing } from "../../shared/core/files.ts";
import { storedAuthMode } from "../../shared/identity/keys/space-file.ts";
import { OpenWork, openWorkOf } from "../../shared/spaces/contract/open-work.ts";
import { SLEEP_VARIABLE } from "../processes/child-env.ts";
import { TrustCommand, type TrustProgram, startTrust } from "../processes/trust-program.ts";
import { spareCheckouts, storedWorktrees } from "../state/manager-data.ts";
import { launcherPaths } from "../state/state-folder.ts";
import { agentDirectories } from "./managed-agents.ts";
import { webhookPaths } from "./notifier.ts";

const WorkReply = z.looseObject({ work: z.array(OpenWork) });

export const openTriggers = (state: string, space: string): OpenWork[] =>
  openWorkOf("trigger", listIfThere(webhookPaths({ state, space }).triggers));

/** `state` has the space's keys. */
export async function storedWork(trust: TrustProgram, state: string, space: string, server: string) {
  return WorkReply.parse(await trust.run(TrustCommand.Work, { state, space, server })).work;
}

/** Whether nothing in the space's files keeps it awake. False if they cannot be read. */
export function maySleep(state: string, space: string): boolean {
  const data = launcherPaths(state).managed(space);
  // The manager deletes these after a week, which is longer than a space stays awake.
  const hasFilesToExpire = (): boolean =>
    storedWorktrees(data).some(({ run, path }) => run !== undefined && existsSync(path)) ||
    spareCheckouts(data).length > 0;
  const isQuiet = (): boolean =>
    // The clients of a static space have only a credentials file, with which they could not wake it.
    storedAuthMode(state, space) === "user" &&
    agentDirectories(state, space).length === 0 &&
    openTriggers(state, space).length === 0 &&
    !hasFilesToExpire();
  return process.env[SLEEP_VARIABLE] !== "off" && unlessFailing(isQuiet) === true;
}

/** Returns the spaces whose store has no open work. One that cannot be read, as after an upgrade, is left out. */
export async function findIdleSpaces(
  { state, signal }: { readonly state: string; readonly signal: AbortSignal },
  server: string,
  spaces: readonly string[],
): Promise<string[]> {
  const idle: string[] = [];
  let trust: TrustProgram | undefined;
  for (const space of spaces) {
    if (signal.aborted) break;
    trust ??= startTrust(signal);
    try {
      if ((await storedWork(trust, state, space, server)).length === 0) idle.push(space);
    } catch {
      // The trust program exits after a failure.
      await trust.close();
      trust = undefined;
    }
  }
  await trust?.close();
  return idle;
}
