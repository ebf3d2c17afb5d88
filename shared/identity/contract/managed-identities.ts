/** Schemas of the commands with which other daemons obtain identities and credentials (§13.1). */
import { z } from "zod";
import { CotalError } from "../../core/contract/errors.ts";
import { ID_TOKEN, USER_NKEY } from "../../core/contract/grammar.ts";
import { RequestedCapabilities } from "../../endpoints/contract/wire/capabilities.ts";
import { ActorRow, actorPermissionFields } from "../rows/actors.ts";
import { LifecycleRef, RunCeiling, RunGrantRow } from "../rows/runs.ts";

const { owner, actor, uid } = LifecycleRef.shape;
const runId = z.string().regex(ID_TOKEN);
const secretDigest = ActorRow.shape.secretDigest.unwrap();
const epoch = z.int().positive();

/** The public key that a JWT is for, and the nonce of its reply inbox. */
const user = { userKey: z.string().regex(USER_NKEY), inboxNonce: z.string().regex(/^[A-Za-z0-9]{22,64}$/) };
const issuedJwt = { jwt: z.string(), lifeSeconds: z.int().positive() };

export const DaemonCredentialArgs = z.strictObject({
  ...user,
  profile: z.string().max(64),
  account: z.enum(["front", "store"]),
  instanceId: uid,
  /** For a profile that calls one endpoint. */
  endpoint: z.string().max(64).optional(),
  /** Omitted at startup, to get a new epoch. */
  epoch: epoch.optional(),
  /** Shortens the profile's lifetime. */
  lifeSeconds: z.int().positive().optional(),
});
export type DaemonCredentialArgs = z.infer<typeof DaemonCredentialArgs>;
export const DaemonCredentialAnswer = z.looseObject({ ...issuedJwt, epoch });
export type DaemonCredentialAnswer = z.infer<typeof DaemonCredentialAnswer>;

export const AgentEnrolArgs = z.strictObject({
  /** The caller of the spawn. A run can also be named by its id. */
  spawner: z.union([LifecycleRef, z.strictObject({ runId })]),
  actor,
  /** Display name. Defaults to the actor. */
  name: z.string().optional(),
  secretDigest,
  ...actorPermissionFields,
  capabilities: RequestedCapabilities,
});
export type AgentEnrolArgs = z.infer<typeof AgentEnrolArgs>;

/** The detail of an enrolment's error if the name's previous holder may still be connected to a missing broker. */
export const NAME_AWAITS_BROKER = "ai.cotal.auth.name-awaits-broker";

export const isNameAwaitingBroker = (thrown: unknown): boolean =>
  thrown instanceof CotalError && thrown.details.some(({ kind }) => kind === NAME_AWAITS_BROKER);

/** Identifies one enrolment. Unlike a UID, the digest is known before enrolment and stays the same after a restore. */
export const AgentRef = z.strictObject({ owner, actor, secretDigest });
export type AgentRef = z.infer<typeof AgentRef>;

/** Replaces all the permissions of an enrolled agent. */
export const AgentRegrantArgs = AgentRef.extend({ ...actorPermissionFields, capabilities: RequestedCapabilities });
export type AgentRegrantArgs = z.infer<typeof AgentRegrantArgs>;

export const EnrolledAgent = z.object({ ...LifecycleRef.shape, parent: LifecycleRef });
export type EnrolledAgent = z.infer<typeof EnrolledAgent>;

export const RunAdmitArgs = z.strictObject({
  runId,
  /** The actor that starts the run. Without a UID, this means its current lifecycle. */
  starter: LifecycleRef.partial({ uid: true }),
  /** The original ceiling, to admit a run again after its retirement or a restore. */
  ceiling: RunCeiling.optional(),
});
export type RunAdmitArgs = z.infer<typeof RunAdmitArgs>;
export const AdmittedRun = z.object(RunGrantRow.omit({ v: true, state: true }).shape);
export type AdmittedRun = z.infer<typeof AdmittedRun>;

export const RunRef = z.strictObject({ runId });
export type RunRef = z.infer<typeof RunRef>;

/**
 * Requests a run's credential: for its journal if `takeoverId` is set, otherwise to act in the front account.
 * `takeoverId` is part of the name of the consumer with which the driver replays the journal.
 */
export const RunLoginArgs = z.strictObject({ ...user, runId, takeoverId: runId.optional() });
export type RunLoginArgs = z.infer<typeof RunLoginArgs>;
export const RunLoginAnswer = z.looseObject({ ...issuedJwt, ...LifecycleRef.shape });
export type RunLoginAnswer = z.infer<typeof RunLoginAnswer>;

export const Retired = z.looseObject({});
export const Regranted = z.looseObject({});

/** A JWT that directs an endpoint instance's logins to the auth callout. */
export const InstanceLoginAnswer = z.looseObject({ jwt: z.string() });
