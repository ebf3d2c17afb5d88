/**
 * Schemas of the HTTP token exchange (§10) and of the file that locates the local exchange.
 *
 * Client and server share them. Responses allow unknown fields for forward compatibility.
 */
import { z } from "zod";
import { DERIVED_OWNER_TOKEN, LIFECYCLE_UID, PRINCIPAL_TOKEN } from "../../core/contract/grammar.ts";
import type { PresentedGrant } from "../../delegation/rows.ts";
import type { PLAIN_VIEWS, View } from "../../endpoints/contract/wire/views.ts";

export const ExchangeHeader = {
  /** The access secret that guards the loopback listener. Except in containers, it changes at every start. */
  AccessSecret: "x-cotal-capability",
} as const;

export const ExchangePath = {
  ManagerInstances: "/manager-instances",
  Exchange: "/exchange",
  DevToken: "/dev/token",
  SignIn: "/sign-in",
  RetireLifecycle: "/retire-lifecycle",
  SessionClose: "/session-close",
  OperatorSessionClose: "/operator/session-close",
} as const;

/** Returns status 200 while the listener can exchange tokens. */
export const EXCHANGE_READY_PATH = "/readyz";

/** Under this prefix, `ExchangePath.Exchange` accepts only an agent's secret and needs no access secret. */
export const AGENT_PATH_PREFIX = "/agent";

/** A JWT or JWS in compact form: three base64url segments. */
const COMPACT = /^[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+\.[A-Za-z0-9_-]+$/;
const MAX_TOKEN = 16 * 1024;

export const CompactToken = z.string().max(MAX_TOKEN).regex(COMPACT);

/** Authenticates the caller with a person's ID token or a managed agent's secret. Never log either. */
export type ExchangeAuthentication =
  | { readonly idToken: string; readonly secret?: undefined }
  | { readonly owner: string; readonly secret: string; readonly idToken?: undefined };

/** The requested view, which is a permission profile other than the default, and its parameters (§10). */
export type AskedView =
  | { readonly view?: undefined }
  | { readonly view: (typeof PLAIN_VIEWS)[number] }
  /** Without `managerInstanceId`, selects the only ready instance. */
  | { readonly view: typeof View.ManagerCaller; readonly managerInstanceId?: string }
  | { readonly view: typeof View.SessionCaller; readonly sessionGrant: PresentedGrant }
  | {
      readonly view: typeof View.TransferWriter;
      /** The manager to upload an agent's transcript to, and the transcript's SHA-256. */
      readonly transferWriter: { readonly instanceId: string; readonly hex: string };
    };

/** The views that a managed agent may request (§10). */
export type AgentView = Extract<AskedView, { view?: undefined | typeof View.ManagerCaller }>;

export type ExchangeRequest = { readonly space: string; readonly actor: string } & ExchangeAuthentication & AskedView;

export const ExchangeAnswer = z.looseObject({
  /** The token with which to connect to the broker. Keep it secret. */
  bearer: CompactToken,
  /** Unix seconds. */
  expiresAt: z.int().positive(),
  owner: z.string().regex(DERIVED_OWNER_TOKEN),
  actor: z.string().regex(PRINCIPAL_TOKEN),
  lifecycleUid: z.string().regex(LIFECYCLE_UID),
  sentinel: CompactToken,
  /** Broker addresses, if the service knows them. */
  servers: z.array(z.string().max(512)).max(64).optional(),
  /** The actor's current permissions, for information only. Absent for a view or a chat session. */
  grant: z
    .object({
      allowSubscribe: z.array(z.string()),
      allowPublish: z.array(z.string()),
      capabilities: z.array(z.string()),
      role: z.string().optional(),
      /** The user-owned services whose owners let it call them. Absent if there are none. */
      services: z.array(z.string()).optional(),
      /** Those of `services` that its runs and agents may call too. */
      passedOnServices: z.array(z.string()).optional(),
    })
    .optional(),
});
export type ExchangeAnswer = z.infer<typeof ExchangeAnswer>;

export const RATE_LIMITED = "RATE_LIMITED";

/** The body of a 429 (§10). */
export const ExchangeRateLimitBody = z.looseObject({
  code: z.literal(RATE_LIMITED),
  retryAfterSeconds: z.int().min(1).max(86_400),
  /** Whose rate limit was exceeded. */
  limit: z.enum(["actor", "owner"]).optional(),
});

/** The body of any other error response. */
export const ExchangeErrorBody = z.looseObject({
  code: z.string().max(64),
  error: z.string(),
  next: z.string().optional(),
});

/** Contents of `exchange-<space>.json`. Anyone who can read it can use the loopback listener. */
export const LocalExchangeFile = z.looseObject({
  url: z.url({ protocol: /^https?$/ }),
  /** The access secret, sent in `ExchangeHeader.AccessSecret`. */
  capability: z.string().min(1).max(256),
});
export type LocalExchangeFile = z.infer<typeof LocalExchangeFile>;

/** The development issuer's response. */
export const DevToken = z.looseObject({ idToken: CompactToken });

/** The space's identity provider. Its fields are absent if the space has none. */
export const SignInAnswer = z.looseObject({
  issuer: z.string().max(512).optional(),
  clientId: z.string().min(1).max(256).optional(),
  scopes: z.array(z.string().min(1).max(128)).max(32).optional(),
  redirectPort: z.number().int().min(1).max(65_535).optional(),
  /** The OAuth `prompt` parameter, or `omit`. */
  prompt: z.string().max(64).optional(),
  /** Some providers require a client secret even from public OAuth clients. It is not confidential. */
  clientSecret: z.string().max(512).optional(),
  /** Set, on the loopback exchange only, if every user of the issuer can create actors. */
  unrestricted: z.boolean().optional(),
  /** Broker addresses, if the service knows them. */
  servers: ExchangeAnswer.shape.servers,
});
export type SignInAnswer = z.infer<typeof SignInAnswer>;

export const RESTRICT_SIGN_IN_ADVICE = "set COTAL_IDP_REQUIRED_CLAIMS, or COTAL_AUTH_POLICY=granted";

/** An owner's manager instances. `ready` means registered, not necessarily responding. */
export const ManagerInstancesAnswer = z.looseObject({
  managers: z.array(
    z.looseObject({
      instanceId: z.string().regex(LIFECYCLE_UID),
      epoch: z.int().nonnegative(),
      ready: z.boolean(),
      /** Why the instance is not ready. */
      reason: z.string().optional(),
    }),
  ),
});
export type ManagerInstancesAnswer = z.infer<typeof ManagerInstancesAnswer>;
