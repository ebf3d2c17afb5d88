/**
 * Claims names and obtains identities for a remote manager, which is not trusted (§13.1). A name row reserves a name
 * for one agent and records the spawn that claimed it (`claimant`). A launch row assigns a spawn to one manager.
 *
 * Invariants
 * 1. A remote manager can read only its owner's agent names, and change only those that are free or its own.
 * 2. It can claim names only during a spawn that a manager of the space has assigned to it. That spawn's caller
 *    becomes the agent's parent, and each spawn enrols one agent.
 * 3. An agent is retired before its name is released, so removing the manager finds all of its agents by their names.
 */
import { isDeepStrictEqual } from "node:util";
import { AgentRef, type EnrolledAgent } from "../../../shared/identity/contract/managed-identities.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { type LaunchRow, type NameRow, type SpawnGoal, changeLaunch } from "../../../shared/agents/rows.ts";
import { AUTHORITIES, type AuthorityRow } from "../../../shared/identity/rows/authorities.ts";
import type { RoutingContext } from "../routing/access.ts";
import { enrolWithinQuota } from "../routing/agent-quota.ts";
import { despawnChildren } from "../routing/commands.ts";
import type { RelayApi, RelayArgs } from "./api.ts";

/** The caller is a remote manager: `remote` is its instance authority, and `epoch` is its epoch. */
export type RelayContext = RoutingContext & { readonly remote: AuthorityRow; readonly epoch: number };
type HeldName = Exclude<NameRow, { state: "released" }>;
type Agent = RelayArgs<"resume">;

export const forbidden = (what: string): CotalError =>
  notExecuted(ErrorCode.PermissionDenied, `this manager may not ${what}`);

export function agentRelay(context: RelayContext) {
  const { state, identities, remote } = context;
  const { owner, instanceId } = remote;
  return {
    readName: async (name) => (await nameRow(context, name).read()) ?? null,
    writeName: (args) => writeName(context, args),
    ownNames: async () =>
      (await state.heldNames()).filter(({ manager }) => manager === instanceId).map(({ name }) => name),
    readLaunch: (goal) => assignedLaunch(context, goal),
    advanceLaunch: async ({ goal, next }) => {
      if (next.phase === "claimed" || (await assignedLaunch(context, goal)) === null)
        throw forbidden("assign a spawn to itself");
      const change = next.phase === "launching" ? { phase: next.phase, addr: next.addr } : { phase: next.phase };
      return (
        (await state.launch(goal).update((row) => row && changeLaunch(row, change, instanceId, Date.now()))) ?? null
      );
    },
    hasResult: (goal) => isFinished(context, goal),
    hasRunEnded: (runId) => state.hasRunEnded(runId),
    runState: (runId) => state.runState(runId),
    personas: async () => (await state.personas(owner).read()) ?? null,
    enrol: (args) => enrol(context, args),
    resume: (agent) => requireOwn(context, agent).then(() => identities.resume({ ...agent, owner })),
    takeOver: async (agent) => {
      if (AUTHORITIES[remote.family].agents !== "many") throw forbidden("restart its agent");
      await requireOwn(context, agent);
      return identities.takeOver({ ...agent, owner });
    },
    retire: async (agent) => {
      if ((await findOwn(context, agent)) !== undefined) await identities.retire({ ...agent, owner });
      return null;
    },
    despawnChildren: async (agent) => {
      const row = await findOwn(context, agent);
      if (row !== undefined && row.state !== "claimed")
        await despawnChildren(context, { ...row, uids: [row.lifecycleUid] });
      return null;
    },
  } satisfies Partial<RelayApi>;
}

function nameRow({ state, remote }: RelayContext, name: string) {
  if (remote.agent !== undefined && remote.agent.actor !== name)
    throw forbidden(`run any agent but ${remote.agent.actor}`);
  return state.name(remote.owner, name);
}

/** Returns the row that assigns this spawn to the caller, or `null` if it is not assigned to it. */
async function assignedLaunch({ state, remote }: RelayContext, goal: SpawnGoal): Promise<LaunchRow | null> {
  const row = goal.caller.principal.owner === remote.owner ? await state.launch(goal).read() : undefined;
  return row?.executor.instanceId === remote.instanceId ? row : null;
}

/** A goal that is not assigned to the caller counts as finished, so the answer reveals nothing about it. */
const isFinished = async (context: RelayContext, goal: SpawnGoal): Promise<boolean> =>
  (await assignedLaunch(context, goal)) === null || context.state.hasResult(goal);

/** Returns the agent's name row, if the caller holds that name for the agent with this secret. */
async function findOwn(context: RelayContext, { actor, secretDigest }: Agent): Promise<HeldName | undefined> {
  const row = await nameRow(context, actor).read();
  const isOwn =
    row?.manager === context.remote.instanceId && row.state !== "released" && row.secretDigest === secretDigest;
  return isOwn ? row : undefined;
}

async function requireOwn(context: RelayContext, agent: Agent): Promise<HeldName> {
  const row = await findOwn(context, agent);
  if (row !== undefined) return row;
  throw notExecuted(ErrorCode.NotFound, `${agent.actor} is not one of this manager's agents`, "spawn it again");
}

/** A compare-and-set: returns false if the row is no longer `expected`. */
async function writeName(context: RelayContext, { name, expected, next }: RelayArgs<"writeName">): Promise<boolean> {
  const { owner, instanceId } = context.remote;
  const row = nameRow(context, name);
  const isExpected = (current: NameRow | undefined): boolean => isDeepStrictEqual(current ?? null, expected);
  if (!isExpected(await row.read())) return false;
  const held = expected?.state === "released" ? null : expected;
  const isOwn =
    next.owner === owner && next.name === name && [next, held ?? next].every(({ manager }) => manager === instanceId);
  if (!isOwn || !(await isAllowedChange(context, held, next))) throw forbidden(`change the name ${name}`);
  if (held !== null && (next.state === "released" || next.secretDigest !== held.secretDigest)) {
    await context.identities.retire({ owner, actor: name, secretDigest: held.secretDigest });
  }
  return isDeepStrictEqual(await row.update((current) => (isExpected(current) ? next : undefined)), next);
}

/** Whether the name row may change from `held` (`null` if the name is free) to `next`. */
async function isAllowedChange(context: RelayContext, held: HeldName | null, next: NameRow): Promise<boolean> {
  if (next.state === "released") return held !== null;
  if (!AgentRef.shape.secretDigest.safeParse(next.secretDigest).success) return false;
  const hasSpawn =
    held === null ? !(await isFinished(context, next.claimant)) : isDeepStrictEqual(held.claimant, next.claimant);
  if (!hasSpawn) return false;
  if (
    next.state !== "claimed" &&
    (held === null || held.state === "claimed" || held.lifecycleUid !== next.lifecycleUid)
  ) {
    // The row gets a new lifecycle UID. Verify it, because other managers recognise the agent and its children by it.
    const { uid } = await context.identities.resume({
      owner: next.owner,
      actor: next.name,
      secretDigest: next.secretDigest,
    });
    if (uid !== next.lifecycleUid) return false;
  }
  return true;
}

async function enrol(context: RelayContext, args: RelayArgs<"enrol">): Promise<EnrolledAgent> {
  const { state, identities, authorities, remote, epoch } = context;
  const { instanceId, owner } = remote;
  const { actor, secretDigest } = args;
  const { claimant: goal } = await requireOwn(context, args);
  const enrolment = `${actor} ${secretDigest}`;
  const launch = await state
    .launch(goal)
    .update((row) => (row && row.enrolment === undefined ? { ...row, enrolment } : undefined));
  if (launch?.enrolment !== enrolment) throw forbidden("enrol a second agent for one spawn");
  await authorities.check({ instanceId, epoch, enrols: args });
  const enrolled = await enrolWithinQuota(context, {
    ...args,
    spawner: { ...goal.caller.principal, uid: goal.caller.uid },
  });
  if ((await findOwn(context, args)) !== undefined) return enrolled;
  // The name was released meanwhile (invariant 3).
  await identities.retire({ owner, actor, secretDigest });
  throw forbidden(`enrol ${actor} after releasing its name`);
}
