/**
 * Schemas and keys of the ledger rows for endpoints (§13.1): who owns a name, and each instance's gate and credentials.
 * `InstanceSpec` and `InstanceState` are the few fields of a registration (`shared/endpoints/rows/instances.ts`) that
 * the auth service checks before it issues a token for calling one instance.
 *
 * Invariants
 * 1. The gate schema is strict. An unknown field means corruption, even if the specification defines it.
 * 2. Registrations are extensible: unknown fields are preserved without validation.
 */
import { z } from "zod";
import { ID_TOKEN, LIFECYCLE_UID, PRINCIPAL_TOKEN, USER_NKEY } from "../../core/contract/grammar.ts";
import { type Caller, type Principal, parseDotForm, principal } from "../../core/contract/principals.ts";
import { endpointName, endpointToken, isEndpointName } from "../../endpoints/contract/wire/grammar.ts";
import { CredentialRow, GateOperation } from "./ledger.ts";

const count = z.int().nonnegative();

/** The type of instance that an instance authority allows. `authorities.ts` describes each. */
export const AuthorityFamily = z.enum([
  "manager-service",
  "platform-control",
  "environment-manager",
  "service-endpoint",
]);
export type AuthorityFamily = z.infer<typeof AuthorityFamily>;

const gateFields = {
  generation: count,
  processEpoch: count,
  registrationRevision: count,
  /** KV revision of the endpoint's `servicename` row. */
  nameAuthorityRevision: count,
  /** The serving instance's own connection principal. */
  principal: z.string().refine((text) => parseDotForm(text) !== undefined),
  /** The takeover that opened this epoch. */
  lastTakeoverOpId: z.string().optional(),
  /** Set permanently if the instance registers under an instance authority. */
  authorityFamily: AuthorityFamily.optional(),
} as const;

export const EndpointGateRow = z.union([
  z.strictObject({ state: z.literal("open"), ...gateFields }),
  z.strictObject({ state: z.enum(["frozen", "retired"]), ...gateFields, op: GateOperation }),
]);
export type EndpointGateRow = z.infer<typeof EndpointGateRow>;

/** `servicename.<endpoint>`: the owner of an endpoint name. The operator assigns it once, permanently. */
export const EndpointNameRow = z.strictObject({
  v: z.literal(1),
  kind: z.literal("service-name"),
  /** Identity key of the account that its clients connect to. */
  accountPublicKey: z.string(),
  space: z.string(),
  endpoint: z.string().refine(isEndpointName),
  owner: z.string().regex(PRINCIPAL_TOKEN),
  /** The operator's evidence for the assignment, by default its own principal. */
  claimReference: z.string().min(1).max(128),
  requestId: z.string().regex(ID_TOKEN),
  requestDigest: z.string(),
});
export type EndpointNameRow = z.infer<typeof EndpointNameRow>;

/** `epcred.<endpoint>.<instanceId>.<credentialId>`: a credential held by an instance. */
export const EndpointCredentialRow = z.strictObject({
  ...CredentialRow.shape,
  credentialId: z.string().regex(USER_NKEY),
  endpoint: z.string().refine(isEndpointName),
  processEpoch: count,
});
export type EndpointCredentialRow = z.infer<typeof EndpointCredentialRow>;

/** `stage.<opId>.serving`: records the start of an instance's first registration. */
export const RegistrationStage = z.strictObject({
  v: z.literal(1),
  opId: z.string(),
  endpoint: z.string().refine(isEndpointName),
  owner: z.string().regex(PRINCIPAL_TOKEN),
  instanceId: z.string().regex(LIFECYCLE_UID),
});
export type RegistrationStage = z.infer<typeof RegistrationStage>;

/** Each instance has its own principal, so that evicting it disconnects no one else. */
export const instancePrincipal = (owner: string, instanceId: string): Principal =>
  principal(owner, `svc_${instanceId}`);

/** Returns `undefined` unless the actor is that of an `instancePrincipal`. */
export const instanceIdOf = (actor: string): string | undefined => /^svc_(.+)$/.exec(actor)?.[1];

/** No actor can be mistaken for an instance, because names with this prefix are reserved. */
export const isInstance = ({ principal: { actor }, uid }: Caller): boolean => instanceIdOf(actor) === uid;

/** `svc.<endpoint>.<instanceId>.spec`: the registration. Its KV revision is the gate's `registrationRevision`. */
export const InstanceSpec = z.looseObject({
  endpoint: z.string().refine(isEndpointName),
  owner: z.string(),
});
export type InstanceSpec = z.infer<typeof InstanceSpec>;

/** `svc.<endpoint>.<instanceId>.status`: the instance's last reported state, such as `ready`. */
export const InstanceState = z.looseObject({ epoch: count, state: z.string() });
export type InstanceState = z.infer<typeof InstanceState>;

export const endpointKey = {
  gate: (endpoint: string, instanceId: string) => `epgate.${endpointToken(endpoint)}.${instanceId}`,
  name: (endpoint: string) => `servicename.${endpointToken(endpoint)}`,
  stage: (opId: string) => `stage.${opId}.serving`,
  cred: (endpoint: string, instanceId: string, credentialId: string) =>
    `epcred.${endpointToken(endpoint)}.${instanceId}.${credentialId}`,
  credsOf: (endpoint: string, instanceId: string) => `epcred.${endpointToken(endpoint)}.${instanceId}.*`,
  allGates: "epgate.>",
  gatesOf: (endpoint: string) => `epgate.${endpointToken(endpoint)}.*`,
  spec: (endpoint: string, instanceId: string) => `svc.${endpointToken(endpoint)}.${instanceId}.spec`,
  status: (endpoint: string, instanceId: string) => `svc.${endpointToken(endpoint)}.${instanceId}.status`,
} as const;

/** Extracts the instance id from one of this endpoint's gate keys, or returns `undefined`. */
export function instanceOfGate(endpoint: string, key: string): string | undefined {
  const prefix = `epgate.${endpointToken(endpoint)}.`;
  const id = key.startsWith(prefix) ? key.slice(prefix.length) : "";
  return LIFECYCLE_UID.test(id) ? id : undefined;
}

export function endpointOfGate(key: string): { readonly endpoint: string; readonly instanceId: string } | undefined {
  const endpoint = endpointName(key.split(".")[1] ?? "");
  const instanceId = isEndpointName(endpoint) ? instanceOfGate(endpoint, key) : undefined;
  return instanceId === undefined ? undefined : { endpoint, instanceId };
}
