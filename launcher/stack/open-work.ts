/** Finds what a local space is still doing: in its files, and through the trust program in its store. */
import { existsSync } from "node:fs";
import { z } from "zod";
import { pollInterval } from "../../shared/core/async/timings.ts";
import { pause } from "../../shared/core/async/wait.ts";
import { listIfThere, unlessFailing } from "../../shared/core/files.ts";
import { storedAuthMode } from "../../shared/identity/keys/space-file.ts";
import { OpenWork, openWorkOf } from "../../shared/spaces/contract/open-work.ts";
import { SLEEP_VARIABLE } from "../processes/child-env.ts";
import { TrustCommand, type TrustProgram } from "../processes/trust-program.ts";
import { spareCheckouts, storedWorktrees } from "../state/manager-data.ts";
import { launcherPaths } from "../../shared/local/state-folder.ts";
import { agentDirectories } from "../../shared/local/stored-agents.ts";
import { publishedNames } from "./a2a-server.ts";
import { notifiedSpaces, webhookPaths } from "./notifier.ts";
import { type BackgroundOptions, forEachSpace } from "./renewal.ts";

/** Longer than the notifier needs to notice that work has ended. */
const NOTIFIER_MS = pollInterval(30_000);

const WorkReply = z.looseObject({ work: z.array(OpenWork) });
const ClientsReply = z.looseObject({ actors: z.array(z.string()) });

/** An A2A publication counts as a trigger, because it too starts work for an outside caller. */
export const openTriggers = (state: string, space: string): OpenWork[] =>
  openWorkOf("trigger", [
    ...listIfThere(webhookPaths({ state, space }).triggers),
    ...[...new Set([...listIfThere(webhookPaths({ state, space }).publications), ...publishedNames(state, space)])].map(
      (name) => `a2a/${name}`,
    ),
  ]);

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

/** The CLI and the SDK record their uses of a space only when they connect, and other clients never do. */
async function hasClients(trust: TrustProgram, state: string, space: string, server: string): Promise<boolean> {
  const { actors } = ClientsReply.parse(await trust.run(TrustCommand.Clients, { state, space, server }));
  return actors.length > 0;
}

/** Returns the spaces that have no open work and no clients. One that cannot be examined is left out, with a warning. */
export async function findIdleSpaces(
  options: BackgroundOptions,
  server: string,
  spaces: readonly string[],
): Promise<string[]> {
  const idle = await examine(options, server, spaces);
  if (!notifiedSpaces(options.state).some((space) => idle.includes(space))) return idle;
  await pause(NOTIFIER_MS, options.signal);
  return examine(options, server, idle);
}

async function examine(options: BackgroundOptions, server: string, spaces: readonly string[]): Promise<string[]> {
  const { state } = options;
  const idle: string[] = [];
  await forEachSpace(options, spaces, {
    run: async (trust, space) => {
      const hasWork = (await storedWork(trust, state, space, server)).length > 0;
      if (!hasWork && !(await hasClients(trust, state, space, server))) idle.push(space);
    },
    failure: (space) => `space ${space} stays awake, because it cannot be examined`,
  });
  return idle;
}
