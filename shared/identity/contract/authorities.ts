/** The HTTP routes and `auth` commands with which managers register from outside the deployment (§13.6). */
import { z } from "zod";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { HOLDER_SECRET, DERIVED_OWNER_TOKEN, PRINCIPAL_TOKEN, USER_NKEY } from "../../core/contract/grammar.ts";
import { defineBuiltinCluster, write } from "../../endpoints/contract/builtin.ts";
import { unlisted } from "../../endpoints/contract/schema/unlisted.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { RequestedCapabilities } from "../../endpoints/contract/wire/capabilities.ts";
import { AuthorityRow, EnvironmentAgent } from "../rows/authorities.ts";

const { instanceId, name, predecessor } = AuthorityRow.shape;
const owner = z.string().regex(DERIVED_OWNER_TOKEN);
const actor = z.string().regex(PRINCIPAL_TOKEN);
const userKey = z.string().regex(USER_NKEY);
const digest = AuthorityRow.shape.managerDigest.unwrap();
const secret = z.string().regex(HOLDER_SECRET);
const positive = z.int().positive();

export const AuthorityPath = {
  Manager: "/manager-service-authority",
  Environment: "/environment-manager-authority",
} as const;

/** Requests that the specification names without defining them, or that Cotal has no use for. */
export const UNIMPLEMENTED_STEPS = [
  "session",
  "session-revoke",
  "evict-family-principal",
  "reconcile-registration",
  "renewRunDriver",
  "run-admission",
  "run-attempt",
  "manager-managed-agent-runtime-create",
  "manager-managed-agent-runtime-status",
] as const;

/**
 * `prepare` shuts out the previous process and returns the epoch. `activate` opens the instance's gate at that epoch
 * and issues a credential, which `renew` extends. `userKey` is new for each process, and identifies its registration.
 */
export const RegistrationStep = z.discriminatedUnion("kind", [
  z.strictObject({ kind: z.literal("prepare"), userKey }),
  z.strictObject({ kind: z.enum(["activate", "renew"]), userKey, epoch: positive }),
  z.object({ kind: z.enum(UNIMPLEMENTED_STEPS) }),
]);
export type RegistrationStep = z.infer<typeof RegistrationStep>;

/** The answer to a `RegistrationStep`. `sentinel` is absent for `prepare`. */
export const Registration = z.object({
  instanceId,
  owner: z.string(),
  epoch: positive,
  sentinel: z.string().optional(),
});
export type Registration = z.infer<typeof Registration>;

/** `installation` is a random id that the manager stores, so that it gets the same instance id after a restart. */
const user = { actor, installation: instanceId, name, request: RegistrationStep };
export const ManagerRequest = z.strictObject({ space: z.string(), idToken: z.string().min(1), ...user });

/** The same request over NATS, where the subject says who the caller is. */
const OwnRegisterArgs = z.strictObject({ installation: instanceId, name, request: RegistrationStep });
export type OwnRegisterArgs = z.infer<typeof OwnRegisterArgs>;

const environment = { owner, environmentId: name, request: RegistrationStep };
/**
 * `bootstrapSecret` comes from the `BootstrapFile`, and the manager generates `secret`. The first request registers
 * that `secret`, and later ones must present the same one, so only one manager can use the file.
 */
export const EnvironmentRequest = z.strictObject({
  space: z.string(),
  ...environment,
  bootstrapSecret: secret,
  secret,
});

/** Everything that the manager in an environment is given. `exchange` is the URL of the token exchange. */
export const BootstrapFile = z.strictObject({
  v: z.literal(1),
  space: z.string(),
  server: z.string(),
  exchange: z.string(),
  /** Allows an `http:` exchange on a private network. */
  plaintext: z.boolean().optional(),
  owner,
  environmentId: name,
  bootstrapSecret: secret,
  /** If set, the manager registers over NATS, and only its agent uses the exchange. */
  broker: z.strictObject({ instanceId, sentinel: z.string() }).optional(),
});
export type BootstrapFile = z.infer<typeof BootstrapFile>;

/** An HTTP request as the primary auth process gets it, without tokens or secrets. */
export const RegisterArgs = z.discriminatedUnion("family", [
  z.strictObject({ family: z.literal("manager-service"), owner, ...user }),
  z.strictObject({
    family: z.literal("environment-manager"),
    ...environment,
    bootstrapDigest: digest,
    managerDigest: digest,
  }),
]);
export type RegisterArgs = z.infer<typeof RegisterArgs>;

const agent = EnvironmentAgent.extend({ capabilities: RequestedCapabilities });

/** Asks whether a remote manager is still authorised and, with `enrols`, whether it may enrol that agent. */
export const CheckArgs = z.strictObject({
  instanceId,
  epoch: positive,
  enrols: agent.extend({ secretDigest: digest }).optional(),
});
export type CheckArgs = z.infer<typeof CheckArgs>;

/** Authorises an environment. Send again with `bootstrapDigest` once it is running. `expires` is in Unix seconds. */
export const AdmitArgs = z.strictObject({
  owner,
  environmentId: name,
  expires: positive,
  agent,
  bootstrapDigest: digest.optional(),
});
export type AdmitArgs = z.infer<typeof AdmitArgs>;
/** With `sentinel` and the bootstrap secret, the environment's manager can log in to call `environment-register`. */
export const Admitted = z.object({ instanceId, sentinel: unlisted(z.string()) });

const EnvironmentArgs = z.strictObject({
  environmentId: name,
  bootstrapDigest: digest,
  managerDigest: digest,
  request: RegistrationStep,
});

/**
 * The instance id under which a hosting platform may register its control manager, which reports status but runs no
 * agents. Once that instance is revoked, `platform-assign` returns a new id with the next `assignmentRevision`.
 */
export const Assignment = z.strictObject({ accountPublicKey: z.string(), instanceId, assignmentRevision: positive });
export type Assignment = z.infer<typeof Assignment>;
export const PlatformArgs = Assignment.extend({ request: RegistrationStep });
export type PlatformArgs = z.infer<typeof PlatformArgs>;

const AgentRequest = z.object({
  request: z.object({ kind: z.enum(["manager-managed-agent-enrollment", "manager-managed-agent-prepare-retirement"]) }),
});

/** §13.6 requires this error from a host that stores no agents for a platform. Released clients fix the schema. */
function refusePlatformAgents(args: unknown): void {
  if (!AgentRequest.safeParse(args).success) return;
  const next = "run agents on the space's managers, a remote manager or an environment";
  throw notExecuted(ErrorCode.Unimplemented, "a platform's manager cannot have agents", next);
}

export const AUTHORITY_CLUSTER = defineBuiltinCluster({
  endpoint: EndpointName.Auth,
  urn: "ai.cotal.instance-authority.v1",
  revision: 2,
  commands: [
    write("manager-register", RegisterArgs, Registration, { callers: ["auth-edge", "auth-server"] }),
    write("manager-register-own", OwnRegisterArgs, Registration, { callers: ["cap:supervise"] }),
    write("environment-register", EnvironmentArgs, Registration, { callers: ["environment-bootstrap"] }),
    write("manager-check", CheckArgs, AuthorityRow, { callers: ["supervisor"] }),
    write("environment-admit", AdmitArgs, Admitted, { callers: ["operator"] }),
    write("platform-assign", z.strictObject({ predecessor }), Assignment, { callers: ["operator"] }),
    write("platform-register", PlatformArgs, Registration, { callers: ["operator"], screen: refusePlatformAgents }),
    write("authority-revoke", z.strictObject({ instanceId }), z.object({}), { callers: ["operator", "supervisor"] }),
  ],
});

/** Preparing and revoking wait until the previous connection is confirmed closed. */
export const AUTHORITY_DEADLINE_MS = 30_000;
