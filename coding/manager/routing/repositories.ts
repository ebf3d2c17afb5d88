/**
 * Keeps work on the managers of its repository. A space serves several repositories by having a manager for each.
 *
 * Invariants
 * 1. After `use-repository`, a run's steps and agents go only to managers of that repository, unless they name one.
 *    While its manager is down, they wait.
 * 2. Work that names no repository is refused if managers of different repositories could equally take it.
 */
import type { ServedRepository, UseRepositoryArgs } from "../../contract/repositories.ts";
import {
  distinctRepositories,
  isSameRepository,
  repositoryName,
  addressOf,
} from "../../../shared/workflows/contract/repository-names.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import type { ActionContext } from "../../../shared/endpoints/server/handlers.ts";
import { isRunActor } from "../../../shared/identity/rows/runs.ts";
import { isTransient } from "../../../services/manager/errors.ts";
import { place, placeAttempt, placedRun, readPlacement } from "../../../services/manager/routing/placement.ts";
import { reservedManager } from "../assignments/routes.ts";
import type { TaskRouting } from "./context.ts";

/** A manager that has shut down cannot be told from one that was removed, so a run waits this long for it. */
export const WAIT_FOR_MANAGER_MS = 3_600_000;
const RETRY_MS = 1000;

const namesOf = (served: readonly ServedRepository[]): string =>
  distinctRepositories(served)
    .map(({ name }) => name)
    .toSorted()
    .join(", ");

/** With `only`, throws if one of those managers does not answer. */
async function listServed(
  { fleet }: TaskRouting,
  owner: string,
  only?: readonly string[],
): Promise<ServedRepository[]> {
  const { answers, failures } = await fleet.gather("repositories", {}, { owner, only });
  const silent = failures.find(({ error }) => isTransient(error));
  if (only !== undefined && silent !== undefined) throw silent.error;
  return answers.flatMap(({ result }) => result);
}

/** Returns the managers of a repository, first those that have it as their setting. */
export function managersAmong(served: readonly ServedRepository[], repository: string): string[] {
  const matches = served.filter(({ name }) => isSameRepository(name, repository));
  const configured = matches.filter(({ isConfigured }) => isConfigured);
  if (new Set(configured.map(({ url }) => addressOf(url)?.site)).size > 1) {
    const message = `${repositoryName(repository)} names several repositories: ${configured.map(({ url }) => url).join(", ")}`;
    throw notExecuted(ErrorCode.FailedPrecondition, message, "give each of them its own space");
  }
  return [...new Set([...configured, ...matches].map(({ manager }) => manager))];
}

function noManagerError(served: readonly ServedRepository[], repository: string): CotalError {
  const others = served.length === 0 ? "" : `, or use one of ${namesOf(served)}`;
  const message = `no running manager serves the repository ${repositoryName(repository)}`;
  return notExecuted(ErrorCode.NotFound, message, `start its manager${others}`);
}

/** Throws unless a running manager serves the repository. */
export async function managersOfRepository(context: TaskRouting, owner: string, name: string): Promise<string[]> {
  const served = await listServed(context, owner);
  const managers = managersAmong(served, name);
  if (managers.length === 0) throw noManagerError(served, name);
  return managers;
}

/** Whether no manager of the repository is running. Throws once a run has waited long enough for one, from `since`. */
export async function awaitsManagerOf(
  context: TaskRouting,
  owner: string,
  name: string,
  since: number,
): Promise<boolean> {
  const served = await listServed(context, owner);
  if (managersAmong(served, name).length > 0) return false;
  if (Date.now() < since + WAIT_FOR_MANAGER_MS) return true;
  throw noManagerError(served, name);
}

/** The run may have reserved another, or moved, since it chose the manager `first`. */
const presentManager = async (context: TaskRouting, caller: Caller, first: string): Promise<string> =>
  (await reservedManager(context, caller)) ?? first;

/** Returns `undefined` unless the caller is a run that has chosen a repository. */
export async function managersOfRun(context: TaskRouting, caller: Caller): Promise<string[] | undefined> {
  const first = isRunActor(caller.principal.actor) ? await readPlacement(context, placedRun(caller)) : undefined;
  if (first === undefined) return undefined;
  const chosen = await presentManager(context, caller, first);
  // The row names a manager, so that a run survives a change of the setting after its repository was renamed.
  const [own] = await context.fleet.call(chosen, "repositories", {});
  const others = own === undefined ? [] : managersAmong(await listServed(context, caller.principal.owner), own.name);
  return [...new Set([chosen, ...others])];
}

export async function useRepository(
  context: TaskRouting,
  { repository }: UseRepositoryArgs,
  { caller, goalId, acceptedAt, signal }: ActionContext,
): Promise<void> {
  if (!isRunActor(caller.principal.actor))
    throw notExecuted(ErrorCode.PermissionDenied, "only a workflow run can choose a repository for its steps");
  const choose = async (): Promise<boolean> => {
    const served = await listServed(context, caller.principal.owner);
    const [first] = managersAmong(served, repository);
    if (first === undefined && Date.now() < acceptedAt + WAIT_FOR_MANAGER_MS) return false;
    if (first === undefined) throw noManagerError(served, repository);
    // A repeated attempt must not depend on the manager that the first one chose, which may be lost.
    if ((await placeAttempt(context, placedRun(caller), first, goalId)) === goalId) return true;
    const chosen = await presentManager(context, caller, await place(context, placedRun(caller), first));
    const [own] = await context.fleet.call(chosen, "repositories", {});
    if (chosen === first || (own !== undefined && isSameRepository(own.name, repository))) return true;
    const message = `this run already works on ${own?.name ?? "another repository"}`;
    throw notExecuted(ErrorCode.FailedPrecondition, message, "use a child run for each repository");
  };
  const unlessTransient = (thrown: unknown): false => {
    if (isTransient(thrown)) return false;
    throw thrown;
  };
  while (!(await choose().catch(unlessTransient))) {
    await pause(RETRY_MS, signal);
    signal.throwIfAborted();
  }
}

/** `candidates` are the managers that could equally take some work that names no repository. */
export async function assertOneRepository(
  context: TaskRouting,
  owner: string,
  candidates: readonly string[],
): Promise<void> {
  if (candidates.length < 2) return;
  const configured = (await listServed(context, owner, candidates)).filter(({ isConfigured }) => isConfigured);
  if (distinctRepositories(configured).length < 2) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `this space serves several repositories, and the request names none of them: ${namesOf(configured)}`,
    "use cotal do --repository, or in a workflow first call the manager's use-repository",
  );
}
