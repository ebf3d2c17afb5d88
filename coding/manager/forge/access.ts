/** Finds out before any work whether a change could be published, and reports problems to `cotal doctor`. */
import { z } from "zod";
import type { RepositoryArgs, RepositoryInfo } from "../../contract/forge.ts";
import { withoutCredential } from "../../forge/address.ts";
import type { Branches, Forge } from "../../forge/forge.ts";
import { repositoryName, addressOf } from "../../../shared/workflows/contract/repository-names.ts";
import { HOW_TO_SHOW_TEAMS, hiddenReadingTeams } from "./api/writers.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { isSameName } from "../../../shared/workflows/contract/forge-events.ts";
import type { Tools } from "../worktrees/checkouts.ts";
import { tokenVersion } from "../waits/token.ts";
import type { WorkspaceContext } from "../context.ts";
import type { Telemetry } from "../telemetry.ts";
import { requireTip } from "./fetch.ts";
import type { Problem } from "./remotes.ts";
import { refusal } from "./settings.ts";
import type { Upstream } from "./upstream.ts";

const CHECK_MS = { usable: 300_000, unusable: 15_000 };

/** GitHub does not say whether this account may push. */
const Branch = z.object({ protected: z.boolean(), user_can_push: z.boolean().optional() });

/** Returns the repository that branches are pushed to, if pull requests go to another. */
export function forkOf({ pushUrl }: Upstream, { address }: Forge): Branches["fork"] {
  const pushed = addressOf(pushUrl) ?? address;
  return isSameName(pushed.owner, address.owner) && isSameName(pushed.name, address.name) ? undefined : pushed;
}

export const noForgeError = (
  url: string,
  next = "if it is, set COTAL_MANAGER_FORGE, and for SSH COTAL_MANAGER_FORGE_URL",
): Error => refusal(`${withoutCredential(url)} is not known to be on GitHub or Gitea`, next);

export async function requireTarget({ remotes }: Tools, repository: string): Promise<string> {
  const target = await remotes.targetOf(repository);
  if (target === undefined) throw refusal(`no branch is checked out in ${repository}`, "switch to one");
  return target;
}

/** Throws if a change cannot land in this way. */
export async function checkAccess(
  tools: Tools,
  repository: string,
  way: RepositoryArgs | "any",
  signal: AbortSignal,
): Promise<RepositoryInfo> {
  const { git, remotes } = tools;
  const { via, follow = false }: RepositoryArgs = way === "any" ? {} : way;
  const target = await requireTarget(tools, repository);
  const upstream = await remotes.upstream(repository, target, signal);
  const [url, tip, warnings] = [withoutCredential(upstream.url), await requireTip(upstream), [] as Problem[]];
  if (!(await git.isAncestor(repository, (await git.tipOf(repository, target)) ?? tip, tip))) {
    const message = `${target} in ${repository} has commits that are not in ${url}`;
    if (!remotes.isShared(repository)) throw refusal(message, "push them first, or switch to a branch without them");
    warnings.push({ message: `${message}, and tasks start without them`, next: "push them, or reset the branch" });
  }
  await upstream.assertWritable(tip);
  const forge = await remotes.forge(repository, upstream.url, { signal, failsIfLimited: true });
  // Gitea lets a reader start a push, and refuses only the branch.
  const pushed = await forge?.repository(forkOf(upstream, forge));
  if (forge?.kind === "gitea" && pushed?.permissions?.push === false)
    throw refusal(`the manager's account may not push to ${pushed.full_name}`, "give it write access");
  if (forge === undefined) {
    if (follow) throw noForgeError(url, "omit --follow, or set COTAL_MANAGER_FORGE");
    if (via === "pr")
      warnings.push({
        message: `${url} is not known to be on GitHub or Gitea, so the branch may only be pushed`,
        next: "open the pull request yourself then",
      });
  } else if (via === "pr" || follow) warnings.push(...(await checkPullRequests(upstream, forge, follow)));
  else if (way !== "any") {
    const branch = await forge.call("GET", `/branches/${encodeURIComponent(upstream.base)}`, Branch);
    const [message, next] = [
      `the branch ${upstream.base} of ${url} is protected`,
      "open a pull request instead, with --pr",
    ];
    if (branch.user_can_push === false) throw refusal(message, next);
    if (branch.protected && branch.user_can_push === undefined)
      warnings.push({ message: `${message}, and may refuse the push`, next });
  }
  warnings.push(...(await checkWorkflowScope(upstream, forge)));
  return { url, branch: upstream.base, forge: forge?.kind, warnings };
}

async function checkPullRequests(upstream: Upstream, forge: Forge, follow: boolean): Promise<Problem[]> {
  const { full_name: name, archived, has_pull_requests: isEnabled, parent } = await forge.repository();
  if (archived === true || isEnabled === false)
    throw refusal(`${name} accepts no pull requests`, "enable them in its settings");
  const fork = forkOf(upstream, forge);
  if (fork !== undefined && !parent && !(await forge.repository(fork)).parent) {
    const next = `to open pull requests there, run git config remote.${upstream.remote}.gh-resolved base`;
    throw refusal(`${fork.owner}/${fork.name} is not a fork of ${name}`, next);
  }
  // These fail if the token lacks a scope.
  for (const path of follow ? ["/pulls", "/issues/comments"] : ["/pulls"])
    await forge.call("GET", `${path}?per_page=1&limit=1`, z.unknown());
  const hidden = follow ? await hiddenReadingTeams(forge) : [];
  if (hidden.length === 0) return [];
  const message = `Gitea does not tell this account who is in the read-only teams ${hidden.join(", ")}, so the comments of other teams' members may not reach the coder`;
  return [{ message, next: HOW_TO_SHOW_TEAMS }];
}

/** A push over SSH does not use the token. */
async function checkWorkflowScope({ pushUrl }: Upstream, forge: Forge | undefined): Promise<Problem[]> {
  if (forge?.kind !== "github" || addressOf(pushUrl)?.isSsh === true) return [];
  const scopes = await forge.scopes();
  if (scopes === undefined || scopes.includes("workflow")) return [];
  const message = "the token lacks the scope workflow, so GitHub will refuse a change to a file in .github/workflows";
  return [{ message, next: "if a task needs that, add the scope, for example with gh auth refresh --scopes workflow" }];
}

export function problemOf(what: string, thrown: unknown): Problem {
  const { message, next = "see the manager's log" } = toCotalError(thrown);
  return { message: `${what}: ${message}`, next };
}

export async function watchRepository(
  tools: Tools,
  {
    closing,
    log,
    telemetry,
    waits,
  }: Pick<WorkspaceContext, "closing" | "log" | "waits"> & { readonly telemetry: Telemetry },
): Promise<void> {
  const { problems: known, settings } = tools.remotes;
  while (!closing.aborted) {
    const token = tokenVersion(settings);
    const { isUsable, problems } = await diagnose(tools, closing);
    const isNew = problems[0]?.message !== known.get("settings")?.[0]?.message;
    known.set("settings", problems);
    if (settings.repository === undefined || closing.aborted) return;
    if (!isUsable && isNew) log.warn("Cannot use the repository; checking again soon", { problem: problems[0] });
    telemetry.repositoryChecked(repositoryName(settings.repository), isUsable);
    await waits.pauseWithToken(isUsable ? CHECK_MS.usable : CHECK_MS.unusable, token, closing, isUsable);
  }
}

/** Clones `COTAL_MANAGER_REPOSITORY` if necessary, and checks it. `isUsable` is false if no task could succeed. */
async function diagnose(tools: Tools, signal: AbortSignal): Promise<{ isUsable: boolean; problems: Problem[] }> {
  const { repository, forgeTokenFile, forgeUrl, isolatesAgents } = tools.remotes.settings;
  const problems: Problem[] = [];
  if (forgeTokenFile !== undefined && !isolatesAgents)
    problems.push({
      message: "agents without a sandbox run as the manager's user, and can read the forge's token",
      next: "start tasks with --sandbox",
    });
  if (forgeTokenFile !== undefined && (repository ?? (isolatesAgents ? undefined : forgeUrl)) === undefined)
    problems.push({
      message: "the forge's token is not used",
      next: "set COTAL_MANAGER_REPOSITORY, or on a local space COTAL_MANAGER_FORGE_URL",
    });
  try {
    await tools.remotes.prepare();
    if (repository !== undefined) problems.push(...(await checkAccess(tools, tools.workspace, "any", signal)).warnings);
    return { isUsable: true, problems };
  } catch (thrown) {
    return { isUsable: false, problems: [problemOf(`cannot use ${repository}`, thrown), ...problems] };
  }
}
