/** What is stored about user-owned services: their owners' proposals, and who may call them (§13.1). */
import { z } from "zod";
import {
  COMMAND_TOKEN,
  DERIVED_OWNER_TOKEN,
  DIGEST,
  ID_TOKEN,
  LIFECYCLE_UID,
  PRINCIPAL_TOKEN,
  USER_NKEY,
} from "../core/contract/grammar.ts";
import { AuthzMode } from "../endpoints/contract/wire/modes.ts";
import { endpointToken, isEndpointName } from "../endpoints/contract/wire/names.ts";
import { LifecycleRef } from "../identity/rows/runs.ts";

/** The kind of instance authority that a user-owned service runs under. `AUTHORITIES` has its rules. */
export const SERVICE_FAMILY = "service-endpoint";

const endpoint = z.string().refine(isEndpointName, "not an endpoint name");
const ServiceCommand = z.object({
  command: z.string().regex(COMMAND_TOKEN),
  modes: z.array(z.enum(AuthzMode)).exactOptional(),
});

/** Who made a change, as `owner.actor`, and when, in epoch milliseconds. */
const ServiceChange = z.object({ by: z.string(), at: z.int() });
export type ServiceChange = z.infer<typeof ServiceChange>;

/** `replaced` means that a later contract or host has registered under the same instance name. */
export const Revocation = ServiceChange.extend({ cause: z.enum(["owner", "operator", "replaced"]) });
export type Revocation = z.infer<typeof Revocation>;

export const RequestId = z.string().regex(ID_TOKEN);

/**
 * A request that one actor may serve one contract. Times are in epoch milliseconds. Only `requestIds` and `revocation`
 * change.
 */
export const Proposal = z.object({
  /** Also the token of its approval, and the key of its instance authority. */
  instanceId: z.string().regex(LIFECYCLE_UID),
  endpoint,
  /** Distinguishes the instances of one endpoint. */
  name: z.string().regex(ID_TOKEN),
  host: LifecycleRef,
  clusterDigests: z.array(z.string().regex(DIGEST)),
  commands: z.array(ServiceCommand),
  createdAt: z.int(),
  /** When the proposal expires if its owner has not answered it. */
  deadline: z.int(),
  /** The ids under which its host has proposed it, oldest first. */
  requestIds: z.array(RequestId).optional(),
  /** The first attempt to end it. It is written before that takes effect. */
  revocation: Revocation.optional(),
});
export type Proposal = z.infer<typeof Proposal>;

/** `services.<owner>`: that owner's proposals, oldest first. One row lets a compare-and-set enforce its limits. */
export const ProposalsRow = z.object({ proposals: z.array(Proposal) });

const ServiceGrant = ServiceCommand.extend({
  endpoint,
  owner: z.string(),
  /** Whether the grantee's runs and agents may call it too. */
  passOn: z.boolean().optional(),
  /** Set if a migration turned `passOn` off for a grant that was being passed on, and the owner has not chosen since. */
  isAssumed: z.boolean().optional(),
});
export type ServiceGrant = z.infer<typeof ServiceGrant>;

/** A grant without the field was made to be passed on, but its owner was not asked (`services/provisioner/migrations`). */
export const isPassedOn = ({ passOn }: Pick<ServiceGrant, "passOn">): boolean => passOn ?? true;
export const needsChoice = ({ passOn, isAssumed }: ServiceGrant): boolean => passOn === undefined || isAssumed === true;

/** `servicepolicy.<uid>`: the commands that owners of services let one lifecycle call. */
export const CallerPolicyRow = z.object({
  grantee: LifecycleRef,
  grants: z.array(ServiceGrant),
});
export type CallerPolicyRow = z.infer<typeof CallerPolicyRow>;

export const RecordedGrant = z.object({
  /** Counts this caller's grants from 1. */
  number: z.int().positive(),
  /** The service's owner. */
  owner: z.string(),
  commands: z.array(z.string()),
  passOn: z.boolean(),
  /** `granted` and `ended` are absent if the change is older than the history, or the provisioner crashed during it. */
  granted: ServiceChange.optional(),
  ended: ServiceChange.optional(),
  /** Why it ended. Absent while it is active. */
  cause: z.enum(["replaced", "removed", "service-revoked", "caller-retired"]).optional(),
});
export type RecordedGrant = z.infer<typeof RecordedGrant>;

/** `servicegrants.<endpoint>.<uid>`: one lifecycle's latest grants at one endpoint, oldest first. It gives no access. */
export const GrantHistoryRow = z.object({ endpoint, grantee: LifecycleRef, grants: z.array(RecordedGrant) });
export type GrantHistoryRow = z.infer<typeof GrantHistoryRow>;

export const grantHistoryFilter = (name: string): string => `servicegrants.${endpointToken(name)}.*`;

const positive = z.int().positive();

/** Identifies one registration of an unattended service. Its tokens carry it, and so do its later requests. */
export const Witness = z.strictObject({
  space: z.string(),
  /** With `actor` and `lifecycleUid`, the identity under which the instance calls the provisioner. */
  owner: z.string().regex(DERIVED_OWNER_TOKEN),
  actor: z.string().regex(PRINCIPAL_TOKEN),
  lifecycleUid: LifecycleRef.shape.uid,
  /** The instance's credential in the ledger. It has the form of a public key, but no private key exists. */
  credentialId: z.string().regex(USER_NKEY),
  endpoint,
  name: Proposal.shape.name,
  instanceId: Proposal.shape.instanceId,
  processEpoch: positive,
  registrationRevision: positive,
  nameRevision: positive,
  /** The id of the `register` request. */
  requestId: RequestId,
});
export type Witness = z.infer<typeof Witness>;

export const OperationId = z.string().regex(/^[0-9a-f]{32}$/);
export const Digest = z.string().regex(DIGEST);

/** `svcop.<operationId>`: ties the id of a request over HTTP to its body, from before its first effect. */
export const OperationRow = z.object({
  /** Who sent it. Nobody else can read or repeat it. */
  owner: z.string(),
  digest: Digest,
  at: z.int(),
  /** For `register`, once it is known: the proposal that the request made or found. */
  instanceId: Proposal.shape.instanceId.optional(),
  /** For any other request, once it has completed. */
  answer: z.looseObject({ state: z.string() }).optional(),
});
export type OperationRow = z.infer<typeof OperationRow>;

export const InstanceOperation = z.enum(["register", "activate", "renew", "ready"]);

/** A request that was admitted after the approval. `witness` is the registration that it builds on, if any. */
export const Intent = z.object({
  operationId: OperationId,
  operation: InstanceOperation,
  requestId: RequestId,
  digest: Digest,
  witness: z.object({ digest: Digest, requestId: RequestId }).optional(),
  at: z.int(),
});
export type Intent = z.infer<typeof Intent>;

/** `svcint.<instanceId>`: an unattended service's requests. One row lets a compare-and-set order and limit them. */
export const IntentsRow = z.object({
  intents: z.array(Intent),
  /** The `register` request that was admitted last, until it has completed. `at` is the time of its latest attempt. */
  pending: z.object({ operationId: OperationId, requestId: RequestId, at: z.int() }).optional(),
  /** The one that completed last. It is current only while the instance's gate has its epoch, and the owner this root credential. */
  registration: z
    .object({ operationId: OperationId, witness: Witness, hostCredentialId: z.string(), isActivated: z.boolean() })
    .optional(),
});
export type IntentsRow = z.infer<typeof IntentsRow>;
