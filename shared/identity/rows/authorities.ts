/**
 * An instance authority allows one endpoint instance to run on a machine that has no key of the space (§13.1). Its
 * four kinds (families) share the operations in `../server/authorities.ts`, and differ only as `AUTHORITIES` says.
 */
import { z } from "zod";
import type { CotalError } from "../../core/contract/errors.ts";
import { ID_TOKEN, LIFECYCLE_UID, PRINCIPAL_TOKEN } from "../../core/contract/grammar.ts";
import { SERVE_CAPABILITY } from "../../endpoints/contract/wire/capabilities.ts";
import { isEndpointName } from "../../endpoints/contract/wire/names.ts";
import { Scope } from "../../endpoints/contract/wire/views.ts";
import { ActorRow, actorPermissionFields } from "./actors.ts";
import { AuthorityFamily } from "./endpoints.ts";
import { recordKey } from "../../endpoints/rows/record-kinds.ts";

export type AuthorityRules = {
  /** The permissions of the instance's connection. */
  readonly profile: "service" | "remote-manager" | "control-manager";
  /** Whether a signed-in actor hosts the instance. If so, revoking that actor disconnects it. */
  readonly isHosted: boolean;
  /** What the hosting actor must be granted. */
  readonly capability?: string;
  /** Maximum number of one owner's authorities that are not revoked. */
  readonly maxPerOwner?: number;
  /** How many agents it may run. With `one`, a spawn must name this manager, and gets no restart or attach session. */
  readonly agents: "many" | "one" | "none";
};

/**
 * In order: a person's remote manager, an environment's manager, a hosting platform's control manager (which only
 * reports its status) and a user-owned service.
 */
export const AUTHORITIES: Readonly<Record<AuthorityFamily, AuthorityRules>> = {
  "manager-service": {
    profile: "remote-manager",
    isHosted: true,
    capability: Scope.Supervise,
    maxPerOwner: 16,
    agents: "many",
  },
  "environment-manager": { profile: "remote-manager", isHosted: false, agents: "one" },
  "platform-control": { profile: "control-manager", isHosted: false, agents: "none" },
  "service-endpoint": { profile: "service", isHosted: true, maxPerOwner: 32, agents: "none" },
};

const WITHOUT_AUTHORITY: AuthorityRules = {
  profile: "service",
  isHosted: true,
  capability: SERVE_CAPABILITY,
  agents: "none",
};

/** Also covers an instance that has no family, because its host has the capability `serve`. */
export const rulesOf = (family: AuthorityFamily | undefined): AuthorityRules =>
  family === undefined ? WITHOUT_AUTHORITY : AUTHORITIES[family];

const token = z.string().regex(PRINCIPAL_TOKEN);
const instanceId = z.string().regex(LIFECYCLE_UID);
const digest = ActorRow.shape.secretDigest.unwrap();
const unixSeconds = z.int().positive();

/** The only agent that an environment may run, and the most that it may be granted. */
export const EnvironmentAgent = z.strictObject({ actor: token, ...actorPermissionFields });

/** What is fixed when an authority is created. */
export const AuthorityTerms = z.object({
  family: AuthorityFamily,
  endpoint: z.string().refine(isEndpointName),
  instanceId,
  owner: token,
  /** A label for people. It need not be unique. */
  name: z.string().regex(ID_TOKEN),
  /** No credential outlasts this. */
  expires: unixSeconds.optional(),
  /** An instance that must have stopped before this one registers. */
  predecessor: instanceId.optional(),
  agent: EnvironmentAgent.optional(),
});
export type AuthorityTerms = z.infer<typeof AuthorityTerms>;

export const AuthorityRow = z.strictObject({
  v: z.literal(1),
  ...AuthorityTerms.shape,
  /** `revoking` already allows nothing. `revoked` means that the instance is confirmed disconnected. */
  state: z.enum(["active", "revoking", "revoked"]),
  /** Digests of an environment's secrets: its bootstrap file's, its manager's and its agent's. Each is set once. */
  bootstrap: z.strictObject({ digest, expires: unixSeconds }).optional(),
  managerDigest: digest.optional(),
  agentDigest: digest.optional(),
});
export type AuthorityRow = z.infer<typeof AuthorityRow>;

export const authorityKey = (id: string): string => recordKey("authority", { instanceId: id });

/** `now` is in epoch milliseconds. */
export const isInForce = ({ state, expires = Infinity }: AuthorityRow, now: number): boolean =>
  state === "active" && expires * 1000 > now;

/** Kind of the error detail that marks an authority as permanently revoked or expired. */
export const AUTHORITY_ENDED = "ai.cotal.auth.authority-ended";
export const hasAuthorityEnded = ({ details }: CotalError): boolean =>
  details.some(({ kind }) => kind === AUTHORITY_ENDED);
