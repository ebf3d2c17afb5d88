/** Says which repository this manager works on. */
import { z } from "zod";
import type { RepositoriesArgs, ServedRepository } from "../../contract/repositories.ts";
import { repositoriesOfClone } from "../../forge/clone-remotes.ts";
import { repositoryName } from "../../../shared/workflows/contract/repository-names.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { WAIT_MS } from "../../../services/manager/host-api.ts";
import { unlessGitFails } from "../processes/git.ts";
import type { Tools } from "../worktrees/checkouts.ts";

const Repository = z.object({ id: z.int(), full_name: z.string(), html_url: z.string() });

/** Returns `COTAL_MANAGER_REPOSITORY`, or else what the workspace is a clone of: a repository, and perhaps its fork. */
export async function servedRepositories(
  tools: Tools,
  manager: string,
  { identify }: RepositoriesArgs,
): Promise<ServedRepository[]> {
  const { git, remotes, workspace } = tools;
  const configured = remotes.settings.repository;
  const found =
    configured === undefined
      ? repositoriesOfClone((await git.run(workspace, ["remote", "--verbose"]).catch(unlessGitFails)) ?? "")
      : [{ name: repositoryName(configured), url: configured }];
  const served = found.map((each) => ({ ...each, manager, isConfigured: configured !== undefined }));
  if (identify !== true) return served;
  return Promise.all(served.map(async (each) => ({ ...each, ...(await askForge(tools, each.url)) })));
}

async function askForge(
  { remotes, workspace }: Tools,
  url: string,
): Promise<Pick<ServedRepository, "identity" | "problem">> {
  try {
    const forge = await remotes.forge(workspace, url, { signal: AbortSignal.timeout(WAIT_MS), failsIfLimited: true });
    if (forge === undefined) return { problem: "it is not known to be on GitHub or Gitea" };
    const { id, full_name: fullName, html_url: webUrl } = await forge.call("GET", "", Repository);
    return { identity: { id, fullName, webUrl } };
  } catch (thrown) {
    return { problem: toCotalError(thrown).message };
  }
}
