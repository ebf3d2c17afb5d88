/**
 * Enrols and retires the agents that a manager launches (§13.1). Callers run one operation per name at a time.
 *
 * Invariants
 * 1. An agent's grant names its spawner as parent, so every login checks it against the spawner's current grant. The
 *    parent of a run's agent is the run's starter.
 * 2. The digest of the agent's secret identifies an enrolment. A request with another digest changes nothing, so a
 *    late request cannot affect a successor.
 * 3. Restoring a backup drops the digests. A grant without a digest accepts the first one that a manager presents.
 */
import { isCode, isConflict, isStoreFull } from "../../../shared/core/broker/errors.ts";
import type { Row } from "../../../shared/identity/server/store.ts";
import { readHead } from "../../../shared/identity/server/transitions.ts";
import type {
  AgentEnrolArgs,
  AgentRef,
  AgentRegrantArgs,
  EnrolledAgent,
} from "../../../shared/identity/contract/managed-identities.ts";
import { ErrorCode, badRequest, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { type Principal, dotForm, principal } from "../../../shared/core/contract/principals.ts";
import {
  CapabilityName,
  containsCapability,
  endpointCapabilities,
  grantedCapabilities,
} from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { type ActorRow, actorKey } from "../../../shared/identity/rows/actors.ts";
import { CHAT_PARENT } from "../../../shared/identity/rows/chat-sessions.ts";
import { isRunActor, runActor } from "../../../shared/identity/rows/runs.ts";
import { isPassedOn } from "../../../shared/user-services/rows.ts";
import { type ServiceCommand, commandsOfActor, isInheritable } from "../../../shared/user-services/server/access.ts";
import { readActor } from "../authority/actor-reads.ts";
import { grantOnce, revokeIfCurrent } from "../authority/actors.ts";
import { type AuthorityDeps, retryLedgerConflicts } from "../authority/dependencies.ts";
import { enrolForwarded } from "../authority/enrol.ts";
import { type ActorPermissions, excessDelegation, excessPermission } from "../authority/envelope.ts";
import { finishTakeover, takeOverActor, unfinishedTakeover } from "../authority/takeover.ts";
import { PERSONAL_CAPABILITIES, denied, requireDelegator } from "./delegator.ts";
import { assertNameCanBeFreed, ignoringMissingBroker } from "./missing-broker.ts";
import type { Retirer } from "./retirer.ts";
import { requireRun } from "./runs.ts";
import { createQuota, isOverQuota } from "../../../shared/daemon/retention.ts";
import { disconnectExcessAgents } from "../authority/disconnect.ts";
import { enforceNarrowing } from "../authority/narrowing.ts";

const { Spawn, AssignRoles } = CapabilityName;

type AgentRow = ActorRow & { readonly parent: NonNullable<ActorRow["parent"]> };
/** `limit` is the most that the spawner may delegate: its grant, or for a run, what the run may currently do. */
type Spawner = { readonly parent: ActorRow; readonly limit: ActorPermissions };

/** Calls `grant`, unless the owner already has as many agents as it may. */
type AgentQuota = (owner: string, grant: () => Promise<unknown>) => Promise<unknown>;

export function createAgentQuota(deps: AuthorityDeps, readLimit: () => Promise<number | null>): AgentQuota {
  const count = async (owner: string): Promise<number> => {
    const actors = await deps.delegatedActors(owner);
    return actors.filter(({ kind }) => kind === "managed").length;
  };
  const quota = createQuota({
    of: "agents",
    next: "despawn one, or ask the operator to change cotal limits set agents",
    count,
  });
  return async (owner, grant) => quota(owner, await readLimit(), grant);
}

export async function enrolAgent(
  deps: AuthorityDeps,
  args: AgentEnrolArgs,
  withinQuota: AgentQuota,
): Promise<EnrolledAgent> {
  const spawner = await resolveSpawner(deps, args.spawner);
  // `CHAT_PARENT` is `cli`, the owner's own actor. An agent of that name would lock the owner out and be mistaken for a
  // person.
  if (args.actor === CHAT_PARENT) {
    throw notExecuted(ErrorCode.Conflict, `the name ${args.actor} is reserved for people`, "choose another name");
  }
  const lists = delegatedLists(spawner, await serviceCommandsOf(deps, spawner.parent, args), args);
  const { parent } = spawner;
  const agent = { owner: parent.owner, actor: args.actor, secretDigest: args.secretDigest };
  const found = await readActor(deps.ledger, agent);
  if (found?.value.state === "active") {
    const isRetry =
      isEnrolment(found, agent) &&
      found.value.parent.lifecycleUid === parent.lifecycleUid &&
      (excessPermission(found.value, lists) ?? excessPermission(lists, found.value)) === undefined;
    if (!isRetry) throw nameInUse(agent);
  } else if (found?.value.secretDigest !== agent.secretDigest) {
    if (await isMinted(deps, agent, found?.value)) throw nameInUse(agent);
    if (found !== undefined) await assertNameCanBeFreed(deps, agent);
    const grant = { ...agent, ...lists, name: args.name ?? args.actor, kind: "managed", parent } as const;
    await withinQuota(agent.owner, () => grantOnce(deps, grant, found)).catch(async (error: unknown) => {
      if (isConflict(error) && (await readActor(deps.ledger, agent)) === undefined) {
        throw notExecuted(ErrorCode.Unavailable, `an earlier agent named ${agent.actor} is being pruned`, "try again");
      }
      if (!isCode(error, ErrorCode.ResourceExhausted) || isOverQuota(error) || isStoreFull(error)) throw error;
      // The grant is too large. Report that as `bad-request`, because callers retry `resource-exhausted`.
      const { message, next } = toCotalError(error);
      throw badRequest(message, next);
    });
  }
  return resumeAgent(deps, agent);
}

/** Gives an agent the permissions of its edited persona, within those of its parent. It keeps its lifecycle and inbox. */
export async function regrantAgent(deps: AuthorityDeps, args: AgentRegrantArgs): Promise<void> {
  const narrowed = await retryLedgerConflicts(deps, async () => {
    const found = await requireEnrolment(deps, args);
    const { owner, actor, name, parent } = found.value;
    const spawner = await resolveSpawner(deps, { owner: parent.owner, actor: parent.actor, uid: parent.lifecycleUid });
    const lists = delegatedLists(spawner, await serviceCommandsOf(deps, spawner.parent, args), args);
    const grant = { owner, actor, name, parent, secretDigest: args.secretDigest, kind: "managed", ...lists } as const;
    return (await grantOnce(deps, grant, found)).narrowed;
  });
  if (narrowed !== undefined)
    await Promise.all([enforceNarrowing(deps, narrowed), disconnectExcessAgents(deps, args.owner)]);
}

/** Activates the lifecycle if necessary, so that the agent's inbox exists before its process starts. */
export async function resumeAgent(deps: AuthorityDeps, agent: AgentRef): Promise<EnrolledAgent> {
  const { value: row, revision } = await requireEnrolment(deps, agent);
  if (row.secretDigest === undefined) {
    await deps.ledger.cas("auth", actorKey.actor(row), { ...row, secretDigest: agent.secretDigest }, revision);
  }
  const who = principal(row.owner, row.actor);
  const { lifecycleUid: parentUid, ...parent } = row.parent;
  const enrolled = { ...who, uid: row.lifecycleUid, parent: { ...parent, uid: parentUid } };
  // The manager resumes an agent before each takeover, so it could never retry one that left the gate frozen.
  const epoch = await unfinishedTakeover(deps, who, row.lifecycleUid);
  if (epoch !== undefined) {
    // The agent may still be running, so only `takeOverAgent` may finish without a broker.
    if ((await deps.missingServer()) !== undefined) return enrolled;
    await takeOverActor(deps, who, row.lifecycleUid, epoch);
  }
  await enrolForwarded(deps, deps.lifecycleQueue, who, { by: "agent" });
  return enrolled;
}

/** The manager has ended the agent's processes, so a connection on a missing broker has no client any more. */
export async function takeOverAgent(deps: AuthorityDeps, agent: AgentRef): Promise<{ epoch: number }> {
  const { owner, actor, lifecycleUid } = (await requireEnrolment(deps, agent)).value;
  const unfinished = await unfinishedTakeover(deps, { owner, actor }, lifecycleUid);
  return { epoch: await takeOverActor(ignoringMissingBroker(deps), { owner, actor }, lifecycleUid, unfinished) };
}

export async function retireAgent(deps: AuthorityDeps, retire: Retirer, agent: AgentRef): Promise<void> {
  const found = await readActor(deps.ledger, agent);
  if (!isEnrolment(found, agent)) return;
  const { owner, actor, lifecycleUid: uid } = found.value;
  await retryLedgerConflicts(deps, () => revokeIfCurrent(deps, { owner, actor }, uid));
  // A manager that was lost during a restart has left the gate frozen. The retirement checks every broker by itself.
  await finishTakeover(ignoringMissingBroker(deps), { owner, actor }, uid);
  await retire({ owner, actor, uid });
}

async function resolveSpawner({ ledger }: AuthorityDeps, spawner: AgentEnrolArgs["spawner"]): Promise<Spawner> {
  if ("actor" in spawner && !isRunActor(spawner.actor)) {
    const { value: parent } = await requireDelegator(ledger, spawner, Spawn);
    return { parent, limit: parent };
  }
  const { run, starter, lists } = await requireRun(
    ledger,
    "actor" in spawner ? spawner.actor : runActor(spawner.runId),
  );
  if ("uid" in spawner && spawner.uid !== run.uid) throw denied("the run has ended", "start or resume a run");
  if (!lists.capabilities.includes(Spawn)) throw denied(`this run of ${dotForm(starter)} lacks the capability spawn`);
  return { parent: starter, limit: lists };
}

/** The parent's commands of user-owned services. They are looked up only if the agent asks for an endpoint. */
async function serviceCommandsOf(
  { ledger }: AuthorityDeps,
  parent: ActorRow,
  args: ActorPermissions,
): Promise<ServiceCommand[]> {
  if (endpointCapabilities(args.capabilities).length === 0) return [];
  return commandsOfActor(ledger, parent);
}

/** Returns the new agent's permissions. Throws if the spawner may not delegate them. */
function delegatedLists(
  { parent, limit }: Spawner,
  allowed: readonly ServiceCommand[],
  args: ActorPermissions & { readonly actor: string },
): ActorPermissions & { readonly inheritedCapabilities: readonly string[] } {
  const { actor, allowSubscribe, allowPublish, role } = args;
  const personal = args.capabilities.find((capability) => PERSONAL_CAPABILITIES.includes(capability));
  if (personal !== undefined) {
    throw denied(`an agent cannot have the capability ${personal}, which is for people`, "remove it from the persona");
  }
  // Pass on `assign-roles`, so that an agent that may spawn can use the same personas as its spawner.
  const implied = args.capabilities.includes(Spawn) && limit.capabilities.includes(AssignRoles) ? [AssignRoles] : [];
  const wanted = grantedCapabilities([...args.capabilities, ...implied]);
  const isHeld = (name: string): boolean => limit.capabilities.some((held) => containsCapability(held, name));
  const services = allowed.filter(isPassedOn).map(({ endpoint }) => endpoint);
  const inheritedCapabilities = wanted.filter((name) => !isHeld(name) && isInheritable(name, services));
  const capabilities = wanted.filter((name) => !inheritedCapabilities.includes(name));
  const lists = { allowSubscribe, allowPublish, role, capabilities };
  const excess = excessDelegation(limit, lists);
  if (excess === undefined) return { ...lists, inheritedCapabilities };
  const missing = capabilities.filter((name) => !isHeld(name));
  const withheld = allowed.find(({ endpoint }) => missing.some((name) => isInheritable(name, [endpoint])))?.endpoint;
  if (withheld !== undefined) {
    throw denied(
      `cannot spawn ${actor}: its spawner ${dotForm(parent)} may call ${withheld}, but may not pass that on`,
      `ask the service's owner to run cotal service pass-on ${withheld} on ${dotForm(parent)}`,
    );
  }
  throw denied(
    `cannot spawn ${actor}: ${excess}, which its spawner ${dotForm(parent)} may not`,
    `remove that from the persona, or ask the operator for it; giving a role needs the capability ${AssignRoles}`,
  );
}

/**
 * Whether a credentials file holds the name. An older file has no grant to show that, and a revoked one keeps the name
 * until `cotal deprovision` has had the broker reject its key.
 */
async function isMinted(deps: AuthorityDeps, who: Principal, row: ActorRow | undefined): Promise<boolean> {
  if (deps.isStatic !== true) return false;
  const head = (await readHead(deps.ledger, who))?.value;
  if (head === undefined || head.state === "retired") return false;
  return row?.kind !== "managed" || row.lifecycleUid !== head.lifecycleUid;
}

function isEnrolment(row: Row<ActorRow> | undefined, { secretDigest }: AgentRef): row is Row<AgentRow> {
  if (row?.value.kind !== "managed" || row.value.parent === undefined) return false;
  return row.value.secretDigest === undefined || row.value.secretDigest === secretDigest;
}

async function requireEnrolment({ ledger }: AuthorityDeps, agent: AgentRef): Promise<Row<AgentRow>> {
  const found = await readActor(ledger, agent);
  if (isEnrolment(found, agent) && found.value.state === "active" && (await hasParent(ledger, found.value)))
    return found;
  throw notExecuted(ErrorCode.NotFound, `the agent ${dotForm(agent)} is no longer enrolled`, "spawn it again");
}

/** An agent whose parent has ended can never sign in again, so its manager must remove it. */
async function hasParent(ledger: AuthorityDeps["ledger"], { parent }: AgentRow): Promise<boolean> {
  const row = (await readActor(ledger, parent))?.value;
  return row?.state === "active" && row.lifecycleUid === parent.lifecycleUid;
}

const nameInUse = (who: Principal) =>
  notExecuted(
    ErrorCode.Conflict,
    `the name ${who.actor} is in use by another of your actors`,
    "choose another name, or free it with cotal despawn or cotal actor revoke (cotal deprovision, in a static space)",
  );
