/**
 * Claims spawn goals and agent names for this manager, in KV rows that all managers share. A goal's launch row records
 * which manager starts its agent, and how far that has progressed.
 *
 * Invariants
 * 1. A goal is claimed by one instance permanently, so it starts at most one agent.
 * 2. Every change to a name checks the agent's id, so a late write cannot affect a successor of the same name.
 */
import { possibleActors } from "../../../shared/agents/contract/substitute-actor.ts";
import { canonicalDigest, digestHex } from "../../../shared/core/contract/canonical.ts";
import {
  type LaunchChange,
  type LaunchRow,
  type NameChange,
  type NameRow,
  type SpawnGoal,
  changeLaunch,
  changeName,
  launchKey,
} from "../../../shared/agents/rows.ts";
import type { AgentRecord } from "./agent-files.ts";
import type { HostContext } from "./context.ts";

type Context = Pick<HostContext, "state" | "executor">;
type NameHolder = Pick<AgentRecord, "owner" | "name" | "agentId">;
type Claim = NameHolder & Pick<AgentRecord, "goal" | "secretDigest">;

/** Derives an agent's id from its spawn goal. The id is short because it is part of a socket's path. */
export const agentIdOf = (goal: SpawnGoal): string => digestHex(canonicalDigest(launchKey(goal))).slice(0, 24);

/** Returns the launch's phase, or `undefined` if another manager has claimed it. */
export async function claimLaunch(
  { state, executor }: Context,
  goal: SpawnGoal,
): Promise<LaunchRow["phase"] | undefined> {
  const claimed: LaunchRow = { v: 1, phase: "claimed", executor, attemptId: agentIdOf(goal), ts: Date.now() };
  const row = await state.launch(goal).update((current) => (current === undefined ? claimed : undefined));
  return row?.executor.instanceId === executor.instanceId ? row.phase : undefined;
}

export async function advanceLaunch(
  { state, executor }: Context,
  goal: SpawnGoal,
  change: LaunchChange,
): Promise<void> {
  await state.launch(goal).update((row) => row && changeLaunch(row, change, executor.instanceId, Date.now()));
}

function claimedRow({ executor }: Context, { owner, name, agentId, goal, secretDigest }: Claim): NameRow {
  return { v: 1, state: "claimed", owner, name, agentId, manager: executor.instanceId, claimant: goal, secretDigest };
}

/** Returns false if another agent has the name, unless that is the retired one with the secret digest `replaces`. */
export async function claimName(context: Context, claim: Claim, replaces?: string): Promise<boolean> {
  const isFree = (row?: NameRow): boolean =>
    row === undefined || row.state === "released" || row.secretDigest === replaces || row.agentId === claim.agentId;
  const row = await context.state
    .name(claim.owner, claim.name)
    .update((current) => (isFree(current) ? claimedRow(context, claim) : undefined));
  return row?.agentId === claim.agentId;
}

/**
 * Claims the name again for an agent that has the new lifecycle `uid` after a restore from backup, replacing any
 * outdated row. Call it only after the auth service has accepted the agent's secret.
 */
export async function reclaimName(context: Context, claim: Claim, uid: string): Promise<void> {
  const isCurrent = (row?: NameRow): boolean =>
    row !== undefined &&
    row.state !== "released" &&
    row.secretDigest === claim.secretDigest &&
    (row.state === "claimed" || row.lifecycleUid === uid);
  await context.state
    .name(claim.owner, claim.name)
    .update((row) => (isCurrent(row) ? undefined : claimedRow(context, claim)));
}

/** Applies, in order, those of `changes` that the row's state allows. */
export async function advanceName(
  { state, executor }: Context,
  holder: NameHolder,
  ...changes: NameChange[]
): Promise<void> {
  const isHeld = (row: NameRow): boolean => row.agentId === holder.agentId && row.manager === executor.instanceId;
  for (const change of changes) {
    await state
      .name(holder.owner, holder.name)
      .update((row) => (row && isHeld(row) ? changeName(row, change) : undefined));
  }
}

/** Only an agent's record says which actor it has. The auth service ignores the actor that lacks this secret. */
export async function retireIdentity(identities: HostContext["identities"], agent: Claim): Promise<void> {
  const { owner, name, secretDigest, goal } = agent;
  const mayHaveMoved = goal.args.run !== undefined && goal.args.on === undefined;
  for (const actor of mayHaveMoved ? possibleActors(agent) : [name])
    await identities.retire({ owner, actor, secretDigest });
}

/** Retires the agent that holds a name and frees the name, without access to the agent's record or process. */
export async function retireAndReleaseName(
  { state, identities }: Pick<HostContext, "state" | "identities">,
  held: NameRow,
): Promise<void> {
  if (held.state === "released") return;
  const { owner, name, secretDigest } = held;
  const isHeld = (row: NameRow): boolean => row.state !== "released" && row.secretDigest === secretDigest;
  await retireIdentity(identities, { ...held, goal: held.claimant });
  for (const next of ["draining", "released"] as const) {
    await state.name(owner, name).update((row) => (row && isHeld(row) ? changeName(row, { state: next }) : undefined));
  }
}
