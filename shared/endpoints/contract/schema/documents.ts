/**
 * Schemas of the published contract documents: clusters, and their commands, attributes and events.
 *
 * Readers ignore unknown fields (§11). Writers sort every list, so that a contract has only one digest.
 */
import { z } from "zod";
import { COMMAND_TOKEN, DIGEST, REVERSE_DNS } from "../../../core/contract/grammar.ts";
import { DECLARED_CAPABILITY } from "../wire/capabilities.ts";
import { AuthzMode } from "../wire/modes.ts";
import { isDeclarableCommand } from "../wire/names.ts";
import { TraitAttachment } from "./traits.ts";

/** Contract and protocol integers: from 0 to 2^53-1. */
export const count = z.int().nonnegative();
const digest = z.string().regex(DIGEST);
const token = z.string().regex(COMMAND_TOKEN);

/** A URN must fit in one subject token (`ev.<cluster>.…`), with `.` replaced by `_`. */
const MAX_URN = 64;
const VERSION_LABEL = /\.v[1-9][0-9]{0,5}$/;

/** Checks for a reverse-DNS name. Each URN has its own series of revisions. */
export function isClusterUrn(text: string): boolean {
  return text.length <= MAX_URN && REVERSE_DNS.test(text);
}

/** Whether the URN ends in `.v<n>`. */
export const hasVersionLabel = (urn: string): boolean => VERSION_LABEL.test(urn);

export const Urn = z.string().refine(isClusterUrn, "expected a cluster URN such as com.acme.deploy.v1");

/** Size limits for requests to a `journal` command (§13.4). Larger ones are set aside without being run. */
export const AdmissionCeiling = z.looseObject({
  maxBytes: count.min(1),
  maxDepth: count.min(1),
  /** The total number of array elements and object members. */
  maxItems: count.min(1),
});
export type AdmissionCeiling = z.infer<typeof AdmissionCeiling>;

/** Marks a command as an action: a long-running command whose result is published later (§13.6). */
export const ActionMarker = z.looseObject({
  /** Time allowed between acceptance and the action's success signal. */
  readinessDeadlineMs: count.min(1).optional(),
  /** Fails a running goal if its caller loses the capability. By default only acceptance checks it. */
  reauthorize: z.boolean().optional(),
});
export type ActionMarker = z.infer<typeof ActionMarker>;

export const MAX_ITEM_EXPIRY_MS = 7 * 86_400_000;

/** Marks a command whose submissions wait in a work pool (§13.5). */
export const PoolSettings = z.object({
  /** Maximum unfinished items. Further submissions are rejected. */
  capacity: count.min(1).max(1e9),
  /** How long a lease lasts without a renewal. */
  leaseMs: count.min(1000).max(3_600_000),
  /** Time from acceptance until an unfinished item expires. */
  expiryMs: count.min(1).max(MAX_ITEM_EXPIRY_MS),
  /** An item fails once this many of its leases have expired. */
  maxAttempts: count.min(1),
});
export type PoolSettings = z.infer<typeof PoolSettings>;

/** An `ephemeral` command goes directly to a running instance. A `journal` command is stored before it runs. */
export const CommandClass = z.enum(["ephemeral", "journal"]);
export type CommandClass = z.infer<typeof CommandClass>;

/** A `read` command is safe to repeat. */
export const Effect = z.enum(["read", "write"]);
export type Effect = z.infer<typeof Effect>;

export const CommandDocument = z.looseObject({
  name: z.string().refine(isDeclarableCommand, "invalid or reserved command name"),
  class: CommandClass,
  effect: Effect,
  inputDigest: digest,
  outputDigest: digest,
  targeted: z.boolean(),
  /** Present only for targeted commands. */
  modes: z.array(z.enum(AuthzMode)).min(1).optional(),
  capability: z.string().regex(DECLARED_CAPABILITY).optional(),
  traits: z.array(TraitAttachment).optional(),
  action: ActionMarker.optional(),
  pool: PoolSettings.optional(),
  /** Present only for journal commands. */
  admissionCeiling: AdmissionCeiling.optional(),
});
export type CommandDocument = z.infer<typeof CommandDocument>;

/** An attribute or event, and the schema of its values. */
export const NamedSchema = z.looseObject({ name: token, schemaDigest: digest });
export type NamedSchema = z.infer<typeof NamedSchema>;

export const ClusterDocument = z.looseObject({
  urn: Urn,
  revision: count,
  attributes: z.array(NamedSchema),
  commands: z.array(CommandDocument),
  events: z.array(NamedSchema),
});
export type ClusterDocument = z.infer<typeof ClusterDocument>;

/**
 * The document that a `contractDigest` identifies. It omits the cluster's revision, so a signature over one command
 * stays valid when other commands change.
 */
export type ContractDocument = { readonly v: 1; readonly urn: string; readonly command: CommandDocument };
