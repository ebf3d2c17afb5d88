/** Says whether this manager could take a task, and how much room it has. */
import type { HostArgs, HostResult } from "../../../services/manager/host-api.ts";
import { personaDirectory } from "../../../services/manager/personas/defined.ts";
import type { HostedAgents } from "../../../services/manager/host/agents.ts";
import { servedRepositories } from "../forge/served.ts";
import type { WorkspaceContext } from "../context.ts";

export async function offerSlots(
  context: WorkspaceContext,
  { slots }: HostedAgents,
  { owner, run, beside, personas, commands }: HostArgs<"offerSlots">,
): Promise<HostResult<"offerSlots">> {
  const { worktrees, catalog, workspace, executor, capacity } = context;
  const { tools, records } = worktrees;
  for (const command of commands) tools.commands.require(command);
  const [persona] = await Promise.all(personas.map((name) => catalog.load(owner, name)));
  const served = await servedRepositories(tools, executor.instanceId, {});

  const directory = persona === undefined ? workspace : personaDirectory(workspace, persona);
  const { repository, branch = "" } = tools.remotes.settings;
  // The workspace itself may not have been cloned yet.
  const root = tools.remotes.isShared(directory)
    ? directory
    : await tools.git.run(directory, ["rev-parse", "--show-toplevel"]);
  const isConfigured = repository !== undefined && tools.remotes.isShared(root);
  const source = isConfigured ? `${repository.replace(GIT_SUFFIX, "")}#${branch}` : (served[0]?.name ?? root);

  await slots.releaseEnded("without-agents");
  const hasRun = slots.has(run) || [run, beside ?? run].some((each) => records.ofRun(each).length > 0);
  return { served, source, isConfigured, hasRun, capacity, freeSlots: slots.free(), queued: slots.queued().length };
}

/** The end of a URL such as `https://example.com/acme/shop.git/`. */
const GIT_SUFFIX = /(?:\.git)?\/*$/;
