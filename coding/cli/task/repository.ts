/** Chooses the repository of a task, in a space whose managers each have one. */
import { type Agents, agentsOf } from "../../client/agents.ts";
import type { ServedRepository } from "../../contract/repositories.ts";
import { repositoriesOfClone } from "../../forge/clone-remotes.ts";
import {
  distinctRepositories,
  isSameRepository,
  repositoryName,
} from "../../../shared/workflows/contract/repository-names.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { confirmDespite } from "./confirm.ts";
import type { Context } from "./task.ts";
import { runGit } from "../../../cli/core/git.ts";

export type ChosenRepository = { readonly name: string; readonly isOneOfSeveral: boolean };

/** As `--repository`, it refuses a task in a clone of a repository that the space does not serve. */
const THIS_CLONE = ".";

/** Lists the names of the running managers' `COTAL_MANAGER_REPOSITORY`. */
export async function configuredRepositories(agents: Agents): Promise<string[]> {
  const { managers } = await agents.managers();
  const named = managers.flatMap(({ repository: name }) => (name === undefined ? [] : { name }));
  return distinctRepositories(named)
    .map(({ name }) => name)
    .toSorted();
}

/** Also knows a repository by the name that its forge now gives it. */
export function findServed(served: readonly ServedRepository[], wanted: string): ServedRepository | undefined {
  const preferred = served.toSorted((a, b) => Number(b.isConfigured) - Number(a.isConfigured));
  return (
    preferred.find(({ name }) => isSameRepository(name, wanted)) ??
    preferred.find(({ identity }) => identity !== undefined && isSameRepository(identity.fullName, wanted))
  );
}

export function notServedError(wanted: string, served: readonly { readonly name: string }[]): Error {
  const names = distinctRepositories(served).map(({ name }) => name);
  const others =
    names.length === 0 ? "omit --repository" : `use --repository with one of ${names.toSorted().join(", ")}`;
  const message = `no running manager of this space serves the repository ${repositoryName(wanted)}`;
  return notExecuted(ErrorCode.NotFound, message, `start its manager, or ${others}`);
}

/**
 * Takes the first of `given`, the repository that the user is in a clone of, and the space's only one. Returns
 * `undefined` if none is named and the managers work in their own checkouts.
 */
export async function chooseRepository(
  { session, directory }: Pick<Context, "session" | "directory">,
  given: string | undefined,
): Promise<ChosenRepository | undefined> {
  const wanted = given === THIS_CLONE ? undefined : given;
  const agents = agentsOf(session);
  const configured = await configuredRepositories(agents);
  if (wanted === undefined && configured.length === 0) return undefined;
  const isOneOfSeveral = configured.length > 1;
  const candidates = wanted === undefined ? namesOfClone(directory) : [wanted];
  const [first] = candidates;
  if (first === undefined) {
    const [only] = configured;
    if (only !== undefined && !isOneOfSeveral) return { name: only, isOneOfSeveral };
    const next = `run the command in a clone, or use --repository with one of ${configured.join(", ")}`;
    throw notExecuted(ErrorCode.FailedPrecondition, "this space serves several repositories", next);
  }
  const [known] = candidates.flatMap((candidate) => configured.filter((name) => isSameRepository(name, candidate)));
  if (known !== undefined) return { name: known, isOneOfSeveral };
  // It may have been renamed, or be the checkout of a remote manager.
  const { repositories } = await agents.repositories({ identify: true });
  const [found] = candidates.flatMap((candidate) => findServed(repositories, candidate) ?? []);
  if (found === undefined) throw notServedError(first, repositories);
  return { name: found.name, isOneOfSeveral };
}

/** Like `chooseRepository`, but a space's only repository also takes a task that is typed in a clone of another one. */
export async function chooseTaskRepository(
  context: Context,
  wanted: string | undefined,
): Promise<ChosenRepository | undefined> {
  try {
    return await chooseRepository(context, wanted);
  } catch (thrown) {
    if (wanted !== undefined || !isCode(thrown, ErrorCode.NotFound)) throw thrown;
    const [only, ...others] = await configuredRepositories(agentsOf(context.session));
    if (only === undefined || others.length > 0) throw thrown;
    const message = `this directory is a clone of another repository, but the task works in ${only}`;
    const next = `to confirm that, add --repository ${only}; "--repository ${THIS_CLONE}" refuses such a task instead`;
    if (!(await confirmDespite(context, message, next))) throw thrown;
    return { name: only, isOneOfSeveral: false };
  }
}

function namesOfClone(directory: string | undefined): string[] {
  if (directory === undefined) return [];
  return repositoriesOfClone(runGit(directory, ["remote", "--verbose"]).stdout).map(({ name }) => name);
}

/** The personas of other repositories' managers may have the same names, and other programs. */
export function agentsIn(session: Context["session"], repository: string | undefined): Agents {
  const agents = agentsOf(session);
  return { ...agents, personas: (name) => agents.personas(name, repository) };
}
