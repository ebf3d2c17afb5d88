/** Adds a project's space to the running broker, the first time that agents or runs are started in the project. */
import { existsSync } from "node:fs";
import { storedAgents } from "../../../shared/local/stored-agents.ts";
import { addsProjectSpaces, runningStack } from "../../../shared/local/stack-record.ts";
import { claimSpace, ownSpaceOf, projectOf, updateProject } from "../../../shared/local/project-spaces.ts";
import { findProject } from "../../../shared/local/project.ts";
import { knownSpaces } from "../../../shared/local/state-folder.ts";
import { TrustCommand, runTrust } from "../../../launcher/processes/trust-program.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { storedAuthMode } from "../../../shared/identity/keys/space-file.ts";
import type { Output } from "../output/output.ts";
import { oneLine } from "../output/text.ts";
import { noteSeparateCheckout, warn } from "./project-notices.ts";
import { RESTART, provideVariables } from "./space-settings.ts";
import { type CommonOptions, choosesSpace, resolveTarget, stateOf } from "./target.ts";
import { waitForSpace } from "./wait-for-space.ts";

/**
 * Makes sure that the current project has a space, which `resolveTarget` then selects. Does nothing if the broker gives
 * projects no spaces. Repeating it completes an interrupted call. Returns whether it added the space.
 */
export async function addProjectSpace(state: string, out: Output): Promise<boolean> {
  const stack = runningStack(state);
  if (stack === undefined || !addsProjectSpaces(stack)) return false;
  const project = findProject(".");
  const own = ownSpaceOf(state, ".");
  if (own !== undefined && !existsSync(own.record.directory)) {
    const message = `this project has moved from ${own.record.directory}, where space ${own.space} still expects it`;
    throw notExecuted(ErrorCode.FailedPrecondition, message, RESTART);
  }
  const space = own?.space ?? (project === undefined ? undefined : claimSpace(state, project, { isPending: true }));
  const record = space === undefined ? undefined : projectOf(state, space);
  if (space === undefined || record === undefined) return false;
  const exists = storedAuthMode(state, space) !== undefined;
  if (exists && record.isPending !== true) return false;

  out.note(`Adding the space ${space} for the project ${oneLine(record.directory)}.`);
  await runTrust(TrustCommand.Space, { state, space, server: stack.server, auth: "user" });
  await waitForSpace(resolveTarget({ state, space, server: stack.server }));
  updateProject(state, space, { ...record, isPending: undefined });
  noteSeparateCheckout(out, state);
  return true;
}

/** Call this before starting agents or runs. It adds the project's space, unless the options choose another. */
export async function enterProject(options: CommonOptions, out: Output): Promise<void> {
  const state = stateOf(options);
  const isAdded = !choosesSpace(options) && (await addProjectSpace(state, out));
  const target = resolveTarget(options);
  provideVariables(out, target, { startsSpace: isAdded });
  if (isAdded) warnOfEarlierAgents(out, state, target.space);
}

/** Points out agents that work in the space's project, but that its commands no longer list. */
export function warnOfEarlierAgents(out: Output, state: string, space: string): void {
  const project = projectOf(state, space)?.directory;
  if (project === undefined) return;
  for (const other of knownSpaces(state).filter((name) => projectOf(state, name)?.directory !== project)) {
    const names = storedAgents(state, other).flatMap(({ name, cwd }) => (findProject(cwd) === project ? name : []));
    if (names.length === 0) continue;
    warn(out, `space ${other} also has agents in this project: ${names.join(", ")}`, `see cotal ps --space ${other}`);
  }
}
