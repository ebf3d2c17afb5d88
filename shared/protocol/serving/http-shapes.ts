/**
 * The JSON bodies of `/serving/v1`. The OpenAPI document is generated from them. `records.ts` defines the terms and the
 * binary records: `SV1n` is `Send`, `SV1r` is `Read` and `SV1z` is `Proof`. A `Disposition` shows a `Rejection`.
 */
import { z } from "zod";
import { SPACE_TOKEN } from "../base/grammar.ts";
import { HEX } from "./codec.ts";
import { FAMILIES, PHASES, REJECTION_REASONS, ROUTE_PROFILE } from "./records.ts";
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

const identity = { realm: z.string().regex(SPACE_TOKEN), ingress: count, service: count };

export const Discovery = z.object({
  name: ServiceName,
  ...identity,
  /** The version of the binary record layouts. The fields that follow are those of the service's binding. */
  definition: count,
  revision: count,
  retired: z.boolean(),
  application: count,
  /** A number that names the payload's format. */
  codec: count,
  profile: z.literal(ROUTE_PROFILE),
  activeLimit: count,
  maxWaitMs: count,
});
export type Discovery = z.infer<typeof Discovery>;

/** Everything that a caller needs besides its private key. None of it is secret. */
export const CallerProfile = z.object({
  url: z.string(),
  name: ServiceName,
  ...identity,
  principal: count,
  epoch: count,
});
export type CallerProfile = z.infer<typeof CallerProfile>;

/** The service that answered, and the revision of the record that was read. */
const Resource = z.object({ ...identity, revision: count });

const Diagnostic = z.object({
  code: z.string(),
  outcome: z.enum(["pending", "completed", "cancelled", "closed_unknown", "failed", "input_rejected"]),
  evidence: z.literal("domain_status"),
  actions: z.array(z.enum(["inspect", "cancel_wait"])),
  witness: z.looseObject({ kind: z.string() }).optional(),
});
export type Diagnostic = z.infer<typeof Diagnostic>;

export const OperationStatus = z.object({
  principal: count,
  operation: count,
  phase: z.enum(PHASES),
  /** The application that runs the operation. */
  target: count,
  bindingRevision: count,
  codec: count,
  policyRevision: count,
  commitment: hex,
  deadline: count,
  correlation: count.describe("The input that admitted the operation"),
  resolution: count.optional().describe("The input that ended the wait"),
  destination: z.enum(["unconfirmed", "replied"]).describe("Only a reply proves that the application got the call"),
  replyBytes: count.optional(),
  result: hex.optional(),
  diagnostic: Diagnostic,
  resource: Resource,
});
export type OperationStatus = z.infer<typeof OperationStatus>;

export const Disposition = z.object({
  record: z.object({
    reason: z.enum(REJECTION_REASONS),
    input: decimal,
    family: z.enum(FAMILIES),
    subject: decimal.optional(),
    generation: decimal.optional(),
    commitment: hex,
    cause: z.string().optional(),
  }),
  diagnostic: Diagnostic,
  resource: Resource,
});
export type Disposition = z.infer<typeof Disposition>;

export const Receipt = z.object({
  stage: z.enum(["ingress_accepted", "service_admitted", "completed"]),
  input: count,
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
