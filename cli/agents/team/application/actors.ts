/**
 * Plans the grants and secrets of a team's actors. The team has an actor of its own, which is the parent of the others
 * and spawns the agents. That records in the space what the team created, and no person needs more permissions.
 *
 * Invariants
 * 1. A secret is stored before it is granted. After a crash between the two, the next plan issues another.
 * 2. A secret that works is replaced only with `--renew`, because programs elsewhere may use it.
 * 3. A revoked actor stays revoked without `--renew`. Once a plan has seen that, it also holds after a restore.
 * 4. The tokens that a restore has kept are recorded before the team's actor is renewed, because only its ended secret
 *    shows that there was a restore.
 * 5. The team's actor gains permissions first and loses them last, so that no child is ever left with more than it has.
 */
import { recordCallerSecret } from "../../../../shared/a2a/client.ts";
import { isDeepStrictEqual } from "node:util";
import { type ActorPermissions, normalisePermissions } from "../../../../services/auth/authority/envelope.ts";
import { type TeamActor, teamActorName } from "../../../../shared/agents/files/team-application.ts";
import type { Team } from "../../../../shared/agents/files/team-file.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../../shared/core/contract/errors.ts";
import { newAgentSecret } from "../../../../shared/daemon/managed-identities.ts";
import { CapabilityName, grantedCapabilities } from "../../../../shared/endpoints/contract/wire/capabilities.ts";
import { secretFingerprint } from "../../../../shared/identity/contract/secret-fingerprint.ts";
import {
  ActorAnswer,
  ActorRevokeAnswer,
  NOT_ACTIVE_DETAIL,
  type PublicActor,
  TakeoverLifecycleAnswer,
} from "../../../../shared/identity/contract/shapes.ts";
import { newCallerSecret } from "../../../a2a/caller-token.ts";
import { asOperator } from "../../../a2a/publication-store.ts";
import { listActiveActors } from "../../../identity/list-actors.ts";
import { spaceAddress } from "../../../identity/space-address.ts";
import { type ApplicationContext, belongsToTeam } from "./context.ts";
import { KEPT_SECRET, type StoredSecret } from "./secrets.ts";
import { createWorkFinder, surplusActors } from "./open-work.ts";
import { type Step, removal } from "./steps.ts";

type Wanted = Pick<Team, "personas" | "application">;

/** Narrowing and revoking wait for checks, seconds apart, that no connection remains. */
const CHANGE_DEADLINE_MS = 45_000;
/** With `run` and `approve`, it can delete the schedules of its children, which the operator cannot. */
const OWN_PERMISSIONS: ActorPermissions = {
  allowSubscribe: [],
  allowPublish: [],
  capabilities: [CapabilityName.Spawn, CapabilityName.AssignRoles, CapabilityName.Run, CapabilityName.Approve],
};
const AFTER_RESTORE = "a restore ended its secret; if it was revoked after the backup, revoke it again";
const KEPT_BY_RESTORE = "a restore kept its token; if it was revoked after the backup, revoke it again";

/** Throws before any change if an actor cannot be made to match. */
export function planActors(context: ApplicationContext, wanted: Wanted): Step[] {
  const own = teamActorName(context.team);
  const { actors } = wanted.application;
  const unknown = context.renew.find((name) => name !== own && !actors.some((actor) => actor.name === name));
  if (unknown !== undefined)
    throw notExecuted(ErrorCode.NotFound, `the team has no actor ${unknown}`, "name one from the section actors");
  const row = context.actors.get(own);
  const permissions = unionOf([...neededBy(wanted), ...(row?.state === "active" ? [row] : [])]);
  const first = planActor(context, { name: own, kind: "program", ...permissions });
  if (first.action === "skip") {
    const next = `to start the team again, add --renew ${own}`;
    throw notExecuted(ErrorCode.PermissionDenied, `the team's actor ${own} is revoked`, next);
  }
  const apply = async (): Promise<void> => {
    for (const kept of keptByRestore(context)) context.secrets.write(kept);
    await first.apply?.();
  };
  return [{ ...first, apply }, ...actors.map((actor) => planActor(context, actor))];
}

/** A restore always ends the secret of the team's actor. */
function isAfterRestore({ actors, team }: ApplicationContext): boolean {
  const own = actors.get(teamActorName(team));
  return own?.state === "active" && own.secretFingerprint === undefined;
}

/** The secrets that a restore has kept, and that are not in the folder. It keeps only those of callers. */
function keptByRestore(context: ApplicationContext): StoredSecret[] {
  const { actors, secrets, owner, target } = context;
  if (!isAfterRestore(context)) return [];
  return [...actors.values()].flatMap((row): StoredSecret[] => {
    const { actor, state, kind, secretFingerprint: fingerprint } = row;
    if (state !== "active" || kind === "managed" || fingerprint === undefined || !belongsToTeam(context, row))
      return [];
    if (secrets.read(actor) !== undefined || wasRevoked(context, row)) return [];
    return [{ space: target.space, owner, actor, secret: KEPT_SECRET, kind: "caller", fingerprint }];
  });
}

export function planActorRemovals(context: ApplicationContext, wanted: Wanted): Step[] {
  const work = createWorkFinder(context, wanted);
  return surplusActors(context, wanted).map((row) => {
    const remove = async (): Promise<void> => {
      context.secrets.end(row.actor, { reason: "removed", uid: row.lifecycleUid });
      await revoke(context, row.actor);
    };
    return removal("actor", row.actor, context.prune, remove, () => work.ofActor(row));
  });
}

/** Takes from the team's actor what neither the file nor any of its remaining children needs. */
export async function narrowTeamActor(context: ApplicationContext, wanted: Wanted): Promise<void> {
  const { client, owner, team } = context;
  const rows = await listActiveActors(client, owner);
  const own = rows.find(({ actor }) => actor === teamActorName(team));
  const needed = unionOf([...neededBy(wanted), ...rows.filter((row) => belongsToTeam(context, row))]);
  if (own === undefined || hasPermissions(own, needed)) return;
  await client.askAuth("actor-narrow", { owner, actor: own.actor, ...needed }, ActorAnswer, CHANGE_DEADLINE_MS);
}

const neededBy = ({ personas, application }: Wanted): ActorPermissions[] => [
  OWN_PERMISSIONS,
  ...application.actors,
  ...personas.map((persona) => ({ ...persona, capabilities: persona.capabilities ?? [] })),
];

const unionOf = (all: readonly ActorPermissions[]) =>
  normalisePermissions({
    allowSubscribe: all.flatMap(({ allowSubscribe }) => allowSubscribe),
    allowPublish: all.flatMap(({ allowPublish }) => allowPublish),
    capabilities: grantedCapabilities(all.flatMap(({ capabilities }) => capabilities)),
  });

const hasPermissions = (row: PublicActor, wanted: ActorPermissions): boolean =>
  isDeepStrictEqual(normalisePermissions(row), normalisePermissions(wanted));

function planActor(context: ApplicationContext, wanted: TeamActor): Step {
  const { secrets, renew, target } = context;
  const { name, kind, role } = wanted;
  const step = { type: "actor", name } as const;
  const row = context.actors.get(name);
  const issue = (): Promise<void> => issueSecret(context, wanted, row);
  if (row?.state === "active") assertTeamsOwn(context, row);
  if (row !== undefined && !renew.includes(name) && wasRevoked(context, row)) {
    const detail = `it was revoked; remove it from the file, or bring it back with --renew ${name}`;
    return { ...step, action: "skip", detail, apply: () => keepRevoked(context, row) };
  }
  if (row?.state !== "active") return { ...step, action: "create", apply: issue };
  if (renew.includes(name)) return { ...step, action: "renew", apply: issue };
  if (row.secretFingerprint === undefined) return { ...step, action: "renew", detail: AFTER_RESTORE, apply: issue };

  const kept = keptByRestore(context).find(({ actor }) => actor === name);
  const stored = kept ?? secrets.read(name);
  if (stored?.fingerprint !== row.secretFingerprint) {
    if (isAfterRestore(context))
      return { ...step, action: "renew", detail: "its token was replaced after the backup", apply: issue };
    throw notExecuted(
      ErrorCode.FailedPrecondition,
      `the actor ${name} has a secret that is not in ${secrets.path}`,
      `apply the team where it was applied before, or replace that secret with --renew ${name}`,
    );
  }
  if (stored.kind !== kind) return { ...step, action: "renew", detail: `it is now a ${kind}`, apply: issue };
  const isSame = hasPermissions(row, wanted) && hasCurrentParent(context, row);
  const apply = async (): Promise<void> => {
    secrets.write({ ...stored, role, ...spaceAddress(target) });
    // The space may have no record of a stored token, and a restore keeps only recorded ones.
    if (kind === "caller") await asOperator(target, (call) => recordCallerSecret(call, stored.fingerprint));
    if (!isSame) await grant(context, wanted);
  };
  return { ...step, action: isSame ? "keep" : "update", detail: kept && KEPT_BY_RESTORE, apply };
}

function assertTeamsOwn(context: ApplicationContext, row: PublicActor): void {
  const isTeamActor = row.actor === teamActorName(context.team) && row.parent === undefined;
  if (row.kind !== "managed" && (isTeamActor || belongsToTeam(context, row))) return;
  throw notExecuted(
    ErrorCode.AlreadyExists,
    `an actor named ${row.actor} exists outside this team`,
    `rename it in the team file, or run cotal actor revoke ${row.owner}.${row.actor} and add --renew ${row.actor}`,
  );
}

/** A restore keeps a revoked actor's lifecycle UID, but brings back an actor that was revoked after the backup. */
function wasRevoked({ secrets }: ApplicationContext, row: PublicActor): boolean {
  const ending = secrets.endingOf(row.actor);
  if (row.state === "active") return ending?.reason === "revoked";
  return ending?.reason !== "removed" || ending.uid !== row.lifecycleUid;
}

async function keepRevoked(context: ApplicationContext, row: PublicActor): Promise<void> {
  context.secrets.end(row.actor, { reason: "revoked", uid: row.lifecycleUid });
  if (row.state === "active") await revoke(context, row.actor);
}

/** False after the team's actor was revoked and created again. */
function hasCurrentParent({ actors }: ApplicationContext, { parent }: PublicActor): boolean {
  if (parent === undefined) return true;
  const row = actors.get(parent.actor);
  return row?.state === "active" && row.lifecycleUid === parent.lifecycleUid;
}

async function issueSecret(context: ApplicationContext, wanted: TeamActor, earlier?: PublicActor): Promise<void> {
  const { target, client, owner, secrets } = context;
  const { name: actor, kind, role } = wanted;
  const { secret, secretDigest } = kind === "caller" ? await newCallerSecret(target) : newAgentSecret();
  const fingerprint = secretFingerprint(secretDigest);
  secrets.write({ space: target.space, owner, actor, secret, role, ...spaceAddress(target), kind, fingerprint });
  const { lifecycleUid } = await grant(context, wanted, secretDigest);
  if (earlier?.state !== "active" || earlier.secretFingerprint === undefined) return;
  try {
    // Ends the tokens and connections of the earlier secret.
    await client.askAuth(
      "takeover-lifecycle",
      { owner, actor, lifecycleUid },
      TakeoverLifecycleAnswer,
      CHANGE_DEADLINE_MS,
    );
  } catch (thrown) {
    // An actor that has never signed in has none.
    if (!toCotalError(thrown).details.some((detail) => detail.kind === NOT_ACTIVE_DETAIL)) throw thrown;
  }
}

async function grant(context: ApplicationContext, wanted: TeamActor, secretDigest?: string): Promise<PublicActor> {
  const { client, owner, team } = context;
  const parent = wanted.name === teamActorName(team) ? undefined : { owner, actor: teamActorName(team) };
  const args = { owner, actor: wanted.name, ...normalisePermissions(wanted), parent, secretDigest };
  return (await client.askAuth("actor-grant", args, ActorAnswer, CHANGE_DEADLINE_MS)).actor;
}

async function revoke({ client, owner }: ApplicationContext, actor: string): Promise<void> {
  await client.askAuth("actor-revoke", { owner, actor }, ActorRevokeAnswer, CHANGE_DEADLINE_MS);
}
