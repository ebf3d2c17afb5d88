/**
 * Large credentials that must be supported: an agent with channel lists, a role and three endpoints of twelve commands in
 * modes `self` and `owner`, and an instance that serves twelve commands.
 *
 * Every byte is reproducible, because the keys are fixed and Ed25519 is deterministic.
 */
import type { ScopeOf } from "../../../shared/profiles/matrix.ts";
import { Account } from "../../../shared/core/contract/permission-row.ts";
import { type MintRequest, type MintedJwt, mintUser } from "../../../shared/profiles/jwt.ts";
import type { SigningKey } from "../../../shared/core/keys/keys.ts";
import { fixedKey } from "./fixed-keys.ts";
import type { GrantedCommand } from "../../../shared/endpoints/permissions.ts";

/** The signing account's keys. */
export type Issuer = { readonly accountKey: string; readonly signer: SigningKey };

const OWNER = `u_${"w".repeat(26)}`;
const NONCE = "n".repeat(26);
const ENDPOINTS = ["a.dev", "a.lab", "a.ops"];
const COMMANDS = Array.from({ length: 12 }, (_, at) => `${String(at).padStart(2, "0")}`);

export const worstUser = fixedKey("user", "worst case");

/** The commands granted by three governance heads. */
export const WORST_COMMANDS: readonly GrantedCommand[] = ENDPOINTS.flatMap((endpoint) =>
  COMMANDS.map((command) => ({ endpoint, command, modes: ["self", "owner"] as const, scatter: true })),
);

export const worstAgent: ScopeOf<"agent"> = {
  space: "main",
  holder: { principal: { owner: OWNER, actor: "aide" }, uid: "w".repeat(26) },
  inboxNonce: NONCE,
  allowSubscribe: ["general", "team.>"],
  allowPublish: ["general", "team.>"],
  role: "builder",
  commands: WORST_COMMANDS,
  serves: true,
};

const INSTANCE = "i".repeat(26);

export const worstService: ScopeOf<"service"> = {
  space: "main",
  holder: { principal: { owner: OWNER, actor: `svc_${INSTANCE}` }, uid: INSTANCE },
  inboxNonce: NONCE,
  endpoint: "com.acme.department-of-production.region-two.deployments",
  instanceId: INSTANCE,
  epoch: 4_294_967_296,
  commands: Array.from({ length: 12 }, (_, at) => `roll-back-to-known-release-${String(at).padStart(2, "0")}`),
};

const fixedIssuer: Issuer = {
  accountKey: fixedKey("account", "worst case front").publicKey,
  signer: fixedKey("account", "worst case signer"),
};

const common = {
  account: Account.Front,
  userKey: worstUser.publicKey,
  issued: 1_800_000_000,
  expires: 1_800_000_600,
  limits: { subs: 1000, payload: 262_144 },
} as const;

const AGENT = {
  ...common,
  profile: "agent",
  scope: worstAgent,
  name: "Agent",
  capabilities: ENDPOINTS.map((endpoint) => `${endpoint}@all`).toSorted(),
} as const;

const SERVICE = { ...common, profile: "service", scope: worstService } as const;

type Over = Partial<Pick<MintRequest<"agent">, "issued" | "expires">> & { readonly by?: Issuer };

export function mintWorstAgent({ by = fixedIssuer, ...over }: Over = {}): Promise<MintedJwt> {
  return mintUser({ ...AGENT, ...over, ...by });
}

export function mintWorstService({ by = fixedIssuer, ...over }: Over = {}): Promise<MintedJwt> {
  return mintUser({ ...SERVICE, ...over, ...by });
}
