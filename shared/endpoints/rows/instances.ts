/**
 * The rows written when an endpoint instance registers. Each instance has a `spec` row (what it serves) and a `status`
 * row. All instances of an endpoint share one governance head, which lists every cluster and command registered so far.
 *
 * Invariants
 * 1. An instance's `registrationRevision` is the KV revision of its `spec` row, not a field in it.
 * 2. `spec` and `status` preserve unknown fields. Callers' permissions derive from the head, so its schema is strict.
 * 3. A registration can add governed traits (signed command metadata; see `traits.ts`) but removes one only after a
 *    signed release.
 */
import { z } from "zod";
import { COMMAND_TOKEN, DIGEST, ID_TOKEN, LIFECYCLE_UID, PRINCIPAL_TOKEN } from "../../core/contract/grammar.ts";
import { digestOf } from "../../core/contract/canonical.ts";
import { type CotalError, ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { Urn, count, hasVersionLabel } from "../contract/schema/documents.ts";
import { GovernedBinding, droppedBindings } from "../contract/schema/traits.ts";
import { isSortedSet } from "../contract/wire/capabilities.ts";
import { AuthzMode } from "../contract/wire/modes.ts";
import { isEndpointName } from "../contract/wire/names.ts";

const digest = z.string().regex(DIGEST);
const endpoint = z.string().refine(isEndpointName);

const MAX_CLUSTERS = 64;

/** Marks a virtual endpoint, which need not have a running instance. `capacity` is the total capacity of its pools. */
export const Activation = z.strictObject({ capacity: count.min(1) });

/** The `endpointType` of a remote manager. It answers only requests that name it, and does not own the endpoint. */
export const REMOTE_MANAGER = "remote-manager";

/** `svc.<endpoint>.<instanceId>.spec`. */
export const RegistrationSpec = z.looseObject({
  endpoint,
  owner: z.string().regex(PRINCIPAL_TOKEN),
  endpointType: z.string().min(1).max(64).optional(),
  /** Closure digests, sorted and unique. */
  clusterDigests: z.array(digest).max(MAX_CLUSTERS).refine(isSortedSet, "must be sorted and unique"),
  protocol: z.looseObject({ v: count }),
  activation: Activation.optional(),
  /** For user-defined endpoints, the registering process's epoch. It fences writes from superseded processes. */
  epoch: count.optional(),
});
export type RegistrationSpec = z.infer<typeof RegistrationSpec>;

/** `svc.<endpoint>.<instanceId>.status`, updated from the instance's status reports. */
export const RegistrationStatus = z.looseObject({
  epoch: count,
  state: z.string().min(1).max(64),
  /** KV revision of the `spec` row that this status refers to. */
  observedSpecRevision: count,
  /** `true` if the process checks its epoch before it serves on any new connection, and so stays out once replaced. */
  confirmsEpoch: z.unknown().optional(),
  /** Stream sequence of the source report. Absent if registration wrote the status. */
  reported: count.optional(),
});
export type RegistrationStatus = z.infer<typeof RegistrationStatus>;

/** A cluster's name in the stored governance head always has a version, so a URN without one is stored by its digest. */
export function storedUrn(urn: string): string {
  return hasVersionLabel(urn) ? urn : `unversioned.${digestOf(urn).slice(-40)}.v1`;
}

/** In a head, `urn` is the result of `storedUrn`. */
export const LatestClusterRevision = z.strictObject({ urn: Urn, revision: count, digest });
export type LatestClusterRevision = z.infer<typeof LatestClusterRevision>;

const policyKey = z.string().regex(/^policy\.[a-z0-9_-]{1,64}\.[0-9a-f]{64}$/);

/** Points to the policy record that limits what work is accepted. A pending one applies once earlier work ends. */
export const PolicySelector = z
  .strictObject({
    enforcedPolicyKey: policyKey,
    enforcedPolicyRevision: count,
    pendingPolicyKey: policyKey.optional(),
    pendingPolicyRevision: count.optional(),
  })
  .refine(
    ({ pendingPolicyKey: key, pendingPolicyRevision: revision }) => (key === undefined) === (revision === undefined),
    "a pending policy requires both a key and a revision",
  );

/** A registered command, from which caller grants are derived. */
export const GovernedCommand = z.strictObject({
  command: z.string().regex(COMMAND_TOKEN),
  capability: z.string().regex(COMMAND_TOKEN).optional(),
  /** Absent if the command takes no target. */
  modes: z.array(z.enum(AuthzMode)).min(1).optional(),
  /** Present if the command is submitted instead of called. */
  journal: z.literal(true).optional(),
});
export type GovernedCommand = z.infer<typeof GovernedCommand>;

/** The last registration to update the head. If the `spec` row differs, the registration stopped before writing it. */
export const LatestRegistration = z.strictObject({
  opId: z.string().regex(ID_TOKEN),
  instanceId: z.string().regex(LIFECYCLE_UID),
  /** Digest of the canonical spec that it writes. */
  specDigest: digest,
});
export type LatestRegistration = z.infer<typeof LatestRegistration>;

/** `govern.<endpoint>`: the governance head. Compare-and-set on it orders concurrent registrations. */
export const GovernRow = z.strictObject({
  v: z.literal(1),
  endpoint,
  /** The governed traits that every later registration must keep. */
  bindings: z.array(GovernedBinding),
  /** The highest registered revision of each cluster. */
  clusters: z.array(LatestClusterRevision),
  commands: z.array(GovernedCommand),
  registration: LatestRegistration,
  policy: PolicySelector.optional(),
});
export type GovernRow = z.infer<typeof GovernRow>;

export type GovernChange = {
  readonly endpoint: string;
  readonly registration: LatestRegistration;
  readonly bindings: readonly GovernedBinding[];
  readonly clusters: readonly LatestClusterRevision[];
  readonly commands: readonly GovernedCommand[];
};

/**
 * Returns the head after a registration. Rejects dropping a governed trait, or reusing a revision with different
 * content. Call `assertCompatibleCluster` first.
 */
export function nextGovernanceHead(before: GovernRow | undefined, change: GovernChange): GovernRow {
  const [dropped] = droppedBindings(before?.bindings ?? [], change.bindings);
  if (dropped !== undefined) {
    throw registrationError(
      `the registration drops the governed trait ${dropped.traitUrn} of ${JSON.stringify(dropped.command)}`,
      "register with it, or ask the operator to run cotal trait release",
    );
  }
  return {
    v: 1,
    endpoint: change.endpoint,
    bindings: [...change.bindings],
    clusters: mergeClusters(before?.clusters ?? [], change.clusters),
    commands: mergeCommands(before?.commands ?? [], change.commands),
    registration: change.registration,
    ...(before?.policy === undefined ? {} : { policy: before.policy }),
  };
}

/** Merges commands and modes. Revisions are backward compatible, so nothing is ever removed. */
function mergeCommands(
  existing: readonly GovernedCommand[],
  registered: readonly GovernedCommand[],
): GovernedCommand[] {
  const commands = new Map(existing.map((entry) => [entry.command, entry]));
  for (const entry of registered) {
    const existing = commands.get(entry.command);
    if (existing !== undefined && existing.capability !== entry.capability) {
      throw registrationError(
        `the command ${entry.command} was registered with a different capability`,
        "rename the changed command, because existing grants refer to this name",
      );
    }
    const modes = [...new Set([...(existing?.modes ?? []), ...(entry.modes ?? [])])].toSorted();
    commands.set(entry.command, { ...entry, ...(modes.length === 0 ? {} : { modes }) });
  }
  return [...commands.values()].toSorted((a, b) => (a.command < b.command ? -1 : 1));
}

function mergeClusters(
  existing: readonly LatestClusterRevision[],
  registered: readonly LatestClusterRevision[],
): LatestClusterRevision[] {
  const byUrn = new Map(existing.map((cluster) => [cluster.urn, cluster]));
  for (const cluster of registered) {
    const urn = storedUrn(cluster.urn);
    const old = byUrn.get(urn);
    if (old !== undefined && old.revision === cluster.revision && old.digest !== cluster.digest) {
      throw registrationError(
        `revision ${cluster.revision} of ${cluster.urn} is already registered with different content`,
        "give the change a higher revision",
      );
    }
    if (old === undefined || old.revision < cluster.revision) byUrn.set(urn, { ...cluster, urn });
  }
  return [...byUrn.values()].toSorted((a, b) => (a.urn < b.urn ? -1 : 1));
}

function registrationError(message: string, next: string): CotalError {
  return notExecuted(ErrorCode.FailedPrecondition, message, next);
}
