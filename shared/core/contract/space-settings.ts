/** Space settings, stored under `=space` in the channels bucket. The provisioner writes them; anyone may read them. */
import { z } from "zod";

export const MAX_GROUPS = 64;

export const groupCount = z.number().int().min(1).max(MAX_GROUPS);

export const AuthMode = z.enum(["static", "user", "open"]);
export type AuthMode = z.infer<typeof AuthMode>;

/** Connection limits set in minted credentials. */
export const ConnectionLimits = z.strictObject({
  /** Maximum subscriptions per connection, or -1 for no limit. */
  subs: z.number().int().min(-1),
  /** Maximum payload in bytes, or -1 for the server's limit. */
  payload: z.number().int().min(-1),
});
export type ConnectionLimits = z.infer<typeof ConnectionLimits>;

/** The result of `session.space`. */
export const SpaceSettings = z.strictObject({
  v: z.literal(1),
  space: z.string(),
  auth: AuthMode,
  /** Clients always read through the delivery service. */
  reads: z.literal("mediated"),
  replicas: z.union([z.literal(1), z.literal(3)]),
  /** The desired number of member groups, which spread channel fan-out across delivery service instances. */
  groups: groupCount,
  /** Each daemon's `owner.actor`, by service name. */
  daemons: z.record(z.string(), z.string()),
  limits: z.strictObject({ agent: ConnectionLimits }),
});
export type SpaceSettings = z.infer<typeof SpaceSettings>;

export const DEFAULT_LIMITS: SpaceSettings["limits"] = { agent: { subs: 1000, payload: 262_144 } };

export const SpaceAnswer = z.looseObject({ settings: SpaceSettings });
