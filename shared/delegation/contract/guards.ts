/** The contract of a guard: an endpoint that allows, denies or holds the commands of other endpoints (§13.6). */
import { z } from "zod";
import { MAX_PROMPT_LENGTH } from "../../checkpoints/contract/shapes.ts";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { OWNER_TOKEN } from "../../core/contract/grammar.ts";
import { isObject } from "../../core/contract/json.ts";
import { defineCluster } from "../../endpoints/contract/schema/declare.ts";
import { isEndpointName } from "../../endpoints/contract/wire/names.ts";
import { KeyId, Signature } from "./anchors.ts";

const MAX_HOLD_MS = 365 * 86_400_000;

/** The value of the trait `ai.cotal.guarded`, which marks a command as guarded. `endpoint` is the guard to ask. */
export const GuardTerms = z.strictObject({
  endpoint: z.string().refine(isEndpointName, "not an endpoint name"),
  timeoutMs: z.int().min(1).max(60_000).default(5000),
});
export type GuardTerms = z.infer<typeof GuardTerms>;

export const GuardRequest = z.object({
  space: z.string(),
  endpoint: z.string(),
  command: z.string(),
  caller: z.object({ id: z.string(), lifecycleUid: z.string() }),
  requestId: z.string(),
  /** The submission's stream sequence. Present only for a command that is stored before it runs. */
  sourceSeq: z.int().optional(),
  target: z.object({ owner: z.string(), actor: z.string(), lifecycleUid: z.string() }).optional(),
  args: z.unknown(),
});
/** A command that is about to run. `caller.id` is `owner.actor`, and `args` has the schema's defaults filled in. */
export type GuardRequest = z.infer<typeof GuardRequest>;

export const ArgumentLimits = z.record(
  z.string(),
  z.union([z.strictObject({ max: z.number() }), z.strictObject({ only: z.array(z.string()) })]),
);
/** By argument name: `max` caps a number, and `only` removes all other items from a list of strings. */
export type ArgumentLimits = z.infer<typeof ArgumentLimits>;

/** Limits that a guard has signed for one request. `requestDigest` is the canonical digest of its `GuardRequest`. */
export const Obligations = z.strictObject({
  space: z.string(),
  requestDigest: z.string(),
  limits: ArgumentLimits,
  keyId: KeyId,
  sig: Signature,
});
export type Obligations = z.infer<typeof Obligations>;

export const GuardAnswer = z.strictObject({
  decision: z.enum(["allow", "deny", "hold"]),
  /** Shown to the caller and, for a hold, to the approver. */
  reason: z.string().min(1).max(MAX_PROMPT_LENGTH).optional(),
  /** The owner who answers a hold. Default: the owner of the guarded endpoint. */
  approver: z.string().regex(OWNER_TOKEN).optional(),
  /** How long a hold waits for its answer. Default: a day. */
  timeoutMs: z.int().min(1).max(MAX_HOLD_MS).optional(),
  obligations: Obligations.optional(),
});
export type GuardAnswer = z.infer<typeof GuardAnswer>;

export const GUARD_CLUSTER = defineCluster({
  urn: "ai.cotal.guard.v1",
  revision: 1,
  commands: [{ name: "decide", class: "ephemeral", effect: "write", input: GuardRequest, output: GuardAnswer }],
});

/**
 * Returns the arguments with numbers capped and lists filtered. Throws `permission-denied` if a limited
 * argument is missing or of another type, or if no item of a list is allowed.
 */
export function applyLimits(args: unknown, limits: ArgumentLimits): unknown {
  if (Object.keys(limits).length === 0) return args;
  const fields = isObject(args) ? args : {};
  const limited = Object.entries(limits).map(([name, limit]): [string, unknown] => {
    const value = fields[name];
    if ("max" in limit && typeof value === "number") return [name, Math.min(value, limit.max)];
    const allowed = new Set<unknown>("only" in limit ? limit.only : []);
    const items: unknown[] = Array.isArray(value) ? value.filter((item) => allowed.has(item)) : [];
    // Handlers often take an empty or missing list to mean everything.
    if (items.length > 0) return [name, items];
    const message = `the guard limits args.${name} to ${JSON.stringify(limit)}, which this request cannot meet`;
    throw notExecuted(ErrorCode.PermissionDenied, message, "pass a value within that limit");
  });
  return { ...fields, ...Object.fromEntries(limited) };
}
