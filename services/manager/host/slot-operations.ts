/** Implements the operations of `host-api.ts` with which a run chooses this manager and reserves its slots. */
import type { Problem } from "../changes/forge/remotes.ts";
import { servedRepositories } from "../changes/forge/served.ts";
import type { HostApi, HostArgs, HostResult } from "../host-api.ts";
import { personaDirectory } from "../personas/defined.ts";
import type { HostedAgents } from "./agents.ts";
import type { HostContext } from "./context.ts";
import { SAMPLE_MS, repeatMaintenance } from "./maintenance.ts";
import { planSpawn } from "./spawn-plan.ts";

/** The end of a URL such as `https://example.com/acme/shop.git/`. */
const GIT_SUFFIX = /(?:\.git)?\/*$/;
/** A run whose agents have all been idle for this long is taken to be waiting only for its spawn. */
const BLOCKED_AFTER_MS = 10_000;

export function slotOperations(
  context: HostContext,
  agents: HostedAgents,
): Pick<HostApi, "offerSlots" | "reserveSlots" | "releaseSlots" | "queueSpawn" | "dequeueSpawn"> {
  const { slots } = agents;
  void repeatMaintenance(context, SAMPLE_MS, () => slots.releaseEnded("all"));
  return {
    offerSlots: (args) => offerSlots(context, agents, args),
    reserveSlots: (request) => slots.reserve(request),
    queueSpawn: (args) => queueSpawn(context, agents, args),
    dequeueSpawn: (args) => {
      slots.dequeueSpawn(args);
      return null;
    },
    releaseSlots: ({ run }) => {
      slots.release(run);
      return null;
    },
  };
}

async function queueSpawn(
  context: HostContext,
  { slots, all }: HostedAgents,
  { goal, since }: HostArgs<"queueSpawn">,
): Promise<HostResult<"queueSpawn">> {
  const { run = "", name = "" } = goal.args;
  const isQueued = slots.queued().some((each) => "name" in each && each.run === run && each.name === name);
  // This throws if this manager cannot run the persona.
  if (!isQueued) await planSpawn(context, goal);
  const ahead = slots.queueSpawn({ owner: goal.caller.principal.owner, run, name, since });
  if (slots.freeFor(goal.args) > 0) return { slot: "free", ahead };
  const fillsManager = slots.usage().of(run).inShare >= context.capacity;
  const own = all().filter(({ record }) => record.goal.args.run === run);
  const isBlocked = fillsManager && own.every(({ activeAt }) => performance.now() - activeAt > BLOCKED_AFTER_MS);
  return { slot: isBlocked ? "never" : "later", ahead };
}

async function offerSlots(
  context: HostContext,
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

/** Says that a run is in this manager's queue, if it is. */
export function queueWaits({ slots, all }: HostedAgents, { owner, run }: HostArgs<"progress">): Problem[] {
  const requests = slots.queued().filter((each) => each.run === run && each.owner === owner);
  const waking = all().filter(
    ({ record, queuedSince }) => queuedSince !== undefined && record.goal.args.run === run && record.owner === owner,
  );
  const messages = [
    ...requests.map((each) =>
      "name" in each
        ? `every manager that can start ${each.name} is full, so it is queued`
        : "every manager that can take the task is full, so it is queued",
    ),
    ...waking.map(({ record }) => `${record.name} is on standby, and needs a free slot on its manager`),
  ];
  const next =
    "let other tasks finish and answer their questions, raise COTAL_MANAGER_CAPACITY, or start another manager";
  return messages.map((message) => ({ message, next }));
}
