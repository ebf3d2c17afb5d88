/**
 * The JSON bodies of `/serving/v1`. The OpenAPI document is generated from them. `records.ts` defines the terms and the
 * binary records: `SV1n` is `Send`, `SV1r` is `Read` and `SV1z` is `Proof`. A `Disposition` shows a `Rejection`.
 */
import { z } from "zod";
import { SPACE_TOKEN } from "../../core/contract/grammar.ts";
import { HEX } from "./codec.ts";
import { FAMILIES, PHASES, REJECTION_REASONS, ROUTE_PROFILE } from "../rows/records.ts";
import { REFUSALS, type Reason } from "./refusals.ts";

export const ServingRoute = {
  Command: `${ROUTE_PROFILE}/command`,
  Read: `${ROUTE_PROFILE}/read`,
  Discovery: `${ROUTE_PROFILE}/discovery`,
} as const;

export const MAX_BODY_BYTES = 2048;
/** The longest that a gateway holds a command's response. It is below the server's idle timeout. */
export const MAX_RESPONSE_WAIT_MS = 8000;

export const count = z.int().nonnegative();
export const hex = z.string().regex(HEX);
const decimal = z.string().regex(/^\d+$/);
const signature = hex.length(128).describe("Ed25519 signature");

export const ServiceName = z
  .string()
  .regex(/^[a-z][a-z0-9-]{0,31}$/, "use up to 32 of a-z, 0-9 and -, starting with a letter");

export const CommandRequest = z.strictObject({
  send: hex.describe("An SV1n record"),
  signature,
  waitMs: count.max(MAX_RESPONSE_WAIT_MS).default(5000).describe("How long to wait for the outcome"),
});
export type CommandRequest = z.infer<typeof CommandRequest>;

export const ReadRequest = z.strictObject({
  read: hex.describe("An SV1r record"),
  proof: hex.describe("An SV1z record"),
  signature,
});
export type ReadRequest = z.infer<typeof ReadRequest>;

export const DiscoveryQuery = z.strictObject({
  realm: z.string().regex(SPACE_TOKEN).default("main"),
  name: ServiceName,
  revision: decimal.max(15).optional().describe("An earlier binding revision"),
});
export type DiscoveryQuery = z.infer<typeof DiscoveryQuery>;

/** `realm` is the space's name. `ingress` (a random number) and `service` identify the service. */
const identity = { realm: z.string().regex(SPACE_TOKEN), ingress: count, service: count };

/** A service's binding, which says which endpoint (the application) handles its commands, and within what limits. */
export const Discovery = z.object({
  name: ServiceName,
  ...identity,
  /** The version of the binary record layouts. The fields that follow are those of the service's binding. */
  definition: count,
  /** Rises with each change of the binding. */
  revision: count,
  /** True if the service refuses new operations. */
  retired: z.boolean(),
  /** The number that identifies the application. */
  application: count,
  /** A number that names the payload's format. */
  codec: count,
  profile: z.literal(ROUTE_PROFILE),
  /** Maximum pending operations of the service. */
  activeLimit: count,
  /** How far in the future an operation's deadline may be. */
  maxWaitMs: count,
});
export type Discovery = z.infer<typeof Discovery>;

/** Everything that a caller needs besides its private key. None of it is secret. */
export const CallerProfile = z.object({
  /** The gateway's address. */
  url: z.string(),
  /** The service's name. */
  name: ServiceName,
  ...identity,
  /** The number that identifies the caller. */
  principal: count,
  /** Identifies the caller's current key. It rises when a key is registered again. */
  epoch: count,
});
export type CallerProfile = z.infer<typeof CallerProfile>;

/** The service that answered, and the revision of the record that was read. */
const Resource = z.object({ ...identity, revision: count });

/** A summary of an operation's phase or of a rejection. */
const Diagnostic = z.object({
  /** Such as `serving.reply_recorded`, or `serving.` followed by the reason for a rejection. */
  code: z.string(),
  /** `closed_unknown` means that the operation timed out, so the application may or may not have run it. */
  outcome: z.enum(["pending", "completed", "cancelled", "closed_unknown", "failed", "input_rejected"]),
  evidence: z.literal("domain_status"),
  /** What the caller can do next: read the status (`inspect`), or call `cancel` (`cancel_wait`). */
  actions: z.array(z.enum(["inspect", "cancel_wait"])),
  /** The values that caused a rejection, such as the expected and the current revision. */
  witness: z.looseObject({ kind: z.string() }).optional(),
});
export type Diagnostic = z.infer<typeof Diagnostic>;

/**
 * The state of an operation, which is one command and its outcome. An input is a request, reply or timeout in the
 * service's log, and is identified by its position there.
 */
export const OperationStatus = z.object({
  /** The number that identifies the caller, as in its profile. */
  principal: count,
  /** The ID that the caller chose. */
  operation: count,
  /**
   * - `pending`: waiting for the application's reply.
   * - `completed`: `result` holds the reply.
   * - `cancelled`: the caller stopped waiting.
   * - `timed_out`: there was no reply by the deadline.
   * - `failed`: the reply exceeded 64 bytes.
   *
   * In the last three, the application may still have done the work.
   */
  phase: z.enum(PHASES),
  /** The number of the application that runs the operation. */
  target: count,
  /** The revision of the service's binding when the operation was admitted. */
  bindingRevision: count,
  /** A number that names the payload's format. */
  codec: count,
  /** The revision of the caller's policy (its key and permissions) when the operation was admitted. */
  policyRevision: count,
  /** The SHA-256 digest of the command's codec, revision, deadline and payload. A retry must have the same digest. */
  commitment: hex,
  /** When the service stops waiting for the reply, in epoch milliseconds. */
  deadline: count,
  correlation: count.describe("The input that admitted the operation"),
  resolution: count.optional().describe("The input that ended the wait"),
  destination: z.enum(["unconfirmed", "replied"]).describe("Only a reply proves that the application got the call"),
  /** The size of the reply, even if it was too large. */
  replyBytes: count.optional(),
  /** The reply, if the phase is `completed`. */
  result: hex.optional(),
  diagnostic: Diagnostic,
  resource: Resource,
});
export type OperationStatus = z.infer<typeof OperationStatus>;

/** Why the service rejected a request that it had already stored. The numbers in `record` are decimal strings. */
export const Disposition = z.object({
  record: z.object({
    reason: z.enum(REJECTION_REASONS),
    /** The request's position in the service's log. */
    input: decimal,
    /** The kind of command: for a caller, `submit` or `cancel`. It is `unknown` if the request was malformed. */
    family: z.enum(FAMILIES),
    /** The ID of the operation that the command named. It is not a NATS subject. */
    subject: decimal.optional(),
    /** For `submit`, the binding revision that the command expected. */
    generation: decimal.optional(),
    /** A SHA-256 digest that identifies the stored request. */
    commitment: hex,
    /** What was wrong with a malformed request. */
    cause: z.string().optional(),
  }),
  diagnostic: Diagnostic,
  resource: Resource,
});
export type Disposition = z.infer<typeof Disposition>;

/** How far a request has got. Unlike the `Receipt` of `cotal/signing`, it is not signed. */
export const Receipt = z.object({
  /**
   * - `ingress_accepted`: the request is stored, but no operation is reported yet.
   * - `service_admitted`: the operation exists. It is pending or ended without a result: see `status.phase`.
   * - `completed`: the application's reply is recorded.
   */
  stage: z.enum(["ingress_accepted", "service_admitted", "completed"]),
  /** The request's position in the service's log. */
  input: count,
  /** Absent at the stage `ingress_accepted`. */
  status: OperationStatus.optional(),
});
export type Receipt = z.infer<typeof Receipt>;

export const RefusalBody = z.object({
  reason: z.enum(Object.keys(REFUSALS) as Reason[]),
  message: z.string(),
  next: z.string(),
  rejected: Disposition.optional().describe("Present if the owner rejected an accepted input"),
  status: OperationStatus.optional().describe("Present for result_not_completed"),
});
