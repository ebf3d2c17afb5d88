/** Settings of the auth service. */
import { defineDaemonConfig } from "../../shared/daemon/config.ts";
import { setting } from "../../shared/daemon/process/config.ts";
import {
  STRICT,
  line,
  list,
  listenPort,
  oneOf,
  onOff,
  urlOf,
  wholeNumber,
} from "../../shared/daemon/process/settings.ts";
import { LIFECYCLE_UID } from "../../shared/core/contract/grammar.ts";
import { DEFAULT_MAX_IN_FLIGHT } from "./edge/callout.ts";
import { COMMAND_LINE_FACTOR, DEFAULT_LIMIT_SIZES } from "./edge/connect-limits.ts";
import { DEFAULT_MAX_EXCHANGES } from "./edge/exchange.ts";
import { MAX_CHAT_SLOTS } from "../../shared/identity/rows/chat-sessions.ts";
import { DEFAULT_ALGORITHMS } from "./edge/idp.ts";
import { TLS_SETTING } from "./edge/tls-settings.ts";
import { DEFAULT_MAX_KEY_AGE_SECONDS } from "../../shared/identity/server/issuer-keys.ts";
import { DEFAULT_PROBES } from "./edge/probing-budget.ts";
import { DEFAULT_WINDOW } from "./edge/selection-windows.ts";
import { LISTENER_SETTING, type PublicEntry, networks, publicEntries, webOrigins } from "./public-listeners.ts";
import { REGISTER_AT_BROKER_VARIABLE } from "./managers/registration.ts";
import { DEFAULT_MAX_STURDY_DAYS } from "../../shared/delegation/contract/handles.ts";
import { SERVICE_ENDPOINTS_VARIABLE } from "../../shared/user-services/contract/http.ts";
import { DEFAULT_IDLE_SECONDS, MIN_IDLE_SECONDS } from "./inboxes/sweep.ts";

const perMinute = wholeNumber(1, 1_000_000);
const RATE_NOTE = "That many may also arrive at once. Counted per process and space.";

/** Default limits on concurrent endpoint requests: in total, and from one caller. */
const DEFAULT_LIMITS = { concurrency: 64, perCaller: 16 };

export const authConfig = defineDaemonConfig("auth", DEFAULT_LIMITS, {
  roles: setting({
    env: "COTAL_AUTH_ROLES",
    schema: oneOf(["both", "edge", "primary"]),
    default: "both",
    doc: "`edge` authenticates clients, `primary` maintains the identity ledger if it is elected, and `both` does both.",
    example: "edge",
  }),
  policy: setting<"granted" | "auto" | undefined>({
    env: "COTAL_AUTH_POLICY",
    schema: oneOf(["granted", "auto"]).optional(),
    doc: "`granted`: an actor must be given a grant before anyone can sign in as it. `auto`: signing in creates the actor. The default is `granted`, unless only the development issuer is used.",
    example: "auto",
  }),
  defaultSubscribe: setting({
    env: "COTAL_AUTH_DEFAULT_SUBSCRIBE",
    schema: list,
    default: [">"],
    doc: "Channels that an automatically created actor may read.",
    example: "general,team.>",
  }),
  defaultPublish: setting({
    env: "COTAL_AUTH_DEFAULT_PUBLISH",
    schema: list,
    default: [">"],
    doc: "Channels that an automatically created actor may post to.",
    example: "general",
  }),
  actorsPerOwner: setting({
    env: "COTAL_AUTH_ACTORS_PER_OWNER",
    schema: wholeNumber(1, 10_000),
    default: 200,
    doc: "Maximum actors that one user can create by signing in.",
    example: "50",
  }),
  inboxSleepSeconds: setting<number | undefined>({
    env: "COTAL_AUTH_SLEEP_AFTER_SECONDS",
    schema: wholeNumber(0, 365 * 86_400)
      .refine((seconds) => seconds === 0 || seconds >= MIN_IDLE_SECONDS, `expected 0, or at least ${MIN_IDLE_SECONDS}`)
      .optional(),
    doc: `How long after an actor's last token has expired its inbox sleeps, which leaves its two consumers one replica each until it signs in again. With 0, no inbox falls asleep. If unset, ${DEFAULT_IDLE_SECONDS} in a cluster and 0 on one broker.`,
    example: "86400",
  }),
  maxHandleDays: setting({
    env: "COTAL_AUTH_MAX_HANDLE_DAYS",
    schema: wholeNumber(1, 365),
    default: DEFAULT_MAX_STURDY_DAYS,
    doc: "Maximum lifetime of a capability handle, in days.",
    example: "7",
  }),
  registerAtBroker: setting({
    env: REGISTER_AT_BROKER_VARIABLE,
    schema: onOff,
    default: false,
    doc: "Let a person with `supervise` register a remote manager through the broker, without reaching the loopback exchange.",
    example: "true",
  }),
  serviceEndpoints: setting({
    env: SERVICE_ENDPOINTS_VARIABLE,
    schema: onOff,
    default: false,
    doc: "Serve the HTTP routes with which an owner runs an unattended service, without a secret from the operator.",
    example: "true",
  }),
  chatSlots: setting({
    env: "COTAL_AUTH_CHAT_SLOTS",
    schema: wholeNumber(1, MAX_CHAT_SLOTS),
    default: 8,
    doc: "Maximum concurrent chat sessions per user.",
    example: "4",
  }),
  chatProofSeconds: setting({
    env: "COTAL_AUTH_CHAT_PROOF_SECONDS",
    schema: wholeNumber(10, 86_400),
    default: 300,
    doc: "Maximum age in seconds of an ID token that opens a chat session.",
    example: "120",
  }),
  idpIssuer: setting<string | undefined>({
    env: "COTAL_IDP_ISSUER",
    schema: urlOf("https", "http").optional(),
    doc: "The identity provider's issuer URL, exactly as it appears in ID tokens.",
    example: "https://login.example.com",
  }),
  idpAudience: setting<string | undefined>({
    env: "COTAL_IDP_AUDIENCE",
    schema: line.optional(),
    doc: "The required audience of ID tokens: the client ID at the identity provider.",
    example: "cotal",
  }),
  idpJwks: setting<string | undefined>({
    env: "COTAL_IDP_JWKS",
    schema: urlOf("https", "http").optional(),
    doc: "URL of the issuer's signing keys. If unset, it is read from the discovery document.",
    example: "https://login.example.com/jwks",
  }),
  idpAlgorithms: setting({
    env: "COTAL_IDP_ALGORITHMS",
    schema: list,
    default: [...DEFAULT_ALGORITHMS],
    doc: "Accepted signature algorithms for ID tokens.",
    example: "RS256",
  }),
  idpScopes: setting({
    env: "COTAL_IDP_SCOPES",
    schema: list,
    default: ["openid", "offline_access"],
    doc: "Scopes that `cotal login` requests. `offline_access` keeps users signed in, if the issuer supports it.",
    example: "openid,offline_access,groups",
  }),
  idpRequiredClaims: setting<readonly string[] | undefined>({
    env: "COTAL_IDP_REQUIRED_CLAIMS",
    schema: list.optional(),
    doc: "Rules of the form `CLAIM=VALUE` that every ID token must satisfy. If unset, all users of the issuer can sign in.",
    example: "hd=example.com,groups=engineering",
  }),
  idpClients: setting<readonly string[] | undefined>({
    env: "COTAL_IDP_CLIENTS",
    schema: list.optional(),
    doc: "Other client IDs that are accepted as an ID token's `aud` or `azp`.",
    example: "cotal-device",
  }),
  idpMaxKeyAgeSeconds: setting({
    env: "COTAL_IDP_MAX_KEY_AGE_SECONDS",
    schema: wholeNumber(600, 604_800),
    default: DEFAULT_MAX_KEY_AGE_SECONDS,
    doc: "While the issuer is unreachable, its cached signing keys are used for up to this many seconds after they were last fetched.",
    example: "3600",
  }),
  idpRedirectPort: setting<number | undefined>({
    env: "COTAL_IDP_REDIRECT_PORT",
    schema: wholeNumber(1, 65_535).optional(),
    doc: "The port in the redirect URI of `cotal login`, for providers that match it exactly. If unset, any free port is used.",
    example: "8250",
  }),
  idpPrompt: setting<string | undefined>({
    env: "COTAL_IDP_PROMPT",
    schema: oneOf(["consent", "login", "select_account", "omit"]).optional(),
    doc: "The OpenID Connect `prompt` parameter that `cotal login` sends. If unset, it sends `consent` when it requests the scope `offline_access`, unless the provider is Microsoft Entra.",
    example: "omit",
  }),
  idpPublicClientSecret: setting<string | undefined>({
    env: "COTAL_IDP_PUBLIC_CLIENT_SECRET",
    schema: line.optional(),
    doc: "The client secret that Google requires of desktop applications. The exchange gives it to anyone, so never set this to the secret of a confidential client.",
    example: "desktop-client-value",
  }),
  idpDmReaderAudience: setting<string | undefined>({
    env: "COTAL_IDP_DM_READER_AUDIENCE",
    schema: line.optional(),
    doc: "Audience of ID tokens that only allow reading one inbox. If unset, such tokens are rejected.",
    example: "cotal-dm-reader",
  }),
  isStrict: STRICT,
  localManager: setting<string | undefined>({
    env: "COTAL_AUTH_LOCAL_MANAGER",
    schema: line.refine((text) => LIFECYCLE_UID.test(text), "expected an instance id").optional(),
    doc: "The manager instance that a user's `manager-caller` token is for, if the token request names none. If that instance is unavailable, no other is tried. If unset, exactly one manager must be available, and it is used.",
    example: "managermanagermanagermanag",
  }),
  devIssuer: setting({
    env: "COTAL_AUTH_DEV_ISSUER",
    schema: onOff,
    default: false,
    doc: "Signs in a single user without authentication, on the loopback exchange only. For local development.",
    example: "true",
  }),
  spaceAuth: setting({
    env: "COTAL_SPACE_AUTH",
    schema: oneOf(["user", "static"]),
    default: "user",
    doc: "With `static`, the service starts without an identity provider, and then cannot serve a space with sign-in. Compose and Helm also create new spaces in this auth mode.",
    example: "static",
  }),
  exchangeFile: setting({
    env: "COTAL_AUTH_LOOPBACK_FILE",
    schema: line,
    default: "/run/cotal/exchange-{space}.json",
    doc: "File in which local programs find the loopback exchange's address and access secret.",
    example: "/run/user/1000/cotal/exchange-{space}.json",
  }),
  loopbackPort: setting({
    env: LISTENER_SETTING.port,
    schema: listenPort,
    default: 0,
    doc: "Port of the loopback exchange. 0 picks a free port, and is required if the process serves several spaces.",
    example: "8443",
  }),
  loopback: setting<readonly PublicEntry[] | undefined>({
    env: LISTENER_SETTING.loopback,
    schema: publicEntries.optional(),
    doc: "For containers: each space's loopback exchange address, in the format of `COTAL_AUTH_PUBLIC`. Publish the port only to the host's 127.0.0.1. If unset, it listens on 127.0.0.1.",
    example: "main=0.0.0.0:7480",
  }),
  secretFile: setting<string | undefined>({
    env: LISTENER_SETTING.secretFile,
    schema: line.optional(),
    doc: "For containers: file containing the loopback exchange's access secret, shared by all instances; `{space}` is replaced by the space's name. If unset, each start generates one.",
    example: "/keys/{space}/face.capability",
  }),
  public: setting<readonly PublicEntry[] | undefined>({
    env: LISTENER_SETTING.public,
    schema: publicEntries.optional(),
    doc: "Public exchange addresses, as comma-separated `space=address:port`. Omit `space=` if only one space is served. If unset, there is no public exchange.",
    example: "main=0.0.0.0:8443,lab=[::]:8444",
  }),
  publicTlsCert: setting<string | undefined>({
    env: TLS_SETTING.cert,
    schema: line.optional(),
    doc: "PEM certificate chain of the public exchange; `{space}` is replaced by the space's name. Reloaded when it changes.",
    example: "/etc/cotal/tls/{space}/fullchain.pem",
  }),
  publicTlsKey: setting<string | undefined>({
    env: TLS_SETTING.key,
    schema: line.optional(),
    doc: "PEM private key of that certificate; `{space}` is replaced by the space's name. Reloaded when it changes.",
    example: "/etc/cotal/tls/{space}/privkey.pem",
  }),
  publicPlain: setting({
    env: "COTAL_AUTH_PUBLIC_PLAIN",
    schema: onOff,
    default: false,
    doc: "Serve the public exchange over plain HTTP. Use only behind a proxy that terminates TLS.",
    example: "true",
  }),
  publicProxies: setting<readonly string[] | undefined>({
    env: "COTAL_AUTH_PUBLIC_PROXIES",
    schema: networks.optional(),
    doc: "Addresses and networks of proxies whose X-Forwarded-For header is trusted. If unset, the header is ignored.",
    example: "10.0.0.0/8,192.0.2.7",
  }),
  webOrigins: setting<readonly string[] | undefined>({
    env: "COTAL_WEB_ORIGINS",
    schema: webOrigins.optional(),
    doc: "Origins of the web pages that may use the public exchange and the broker's WebSocket listener. If unset, none.",
    example: "https://app.example.com",
  }),
  clientServers: setting<readonly string[] | undefined>({
    env: "COTAL_AUTH_CLIENT_SERVERS",
    schema: list.optional(),
    doc: "Broker addresses returned to clients when they sign in. If unset, clients must supply the address.",
    example: "tls://broker.example.com:4222",
  }),
  connects: setting({
    env: "COTAL_AUTH_CONNECTS",
    schema: wholeNumber(1, 100_000),
    default: DEFAULT_MAX_IN_FLIGHT,
    doc: "Maximum logins processed concurrently per space. Further ones are denied.",
    example: "512",
  }),
  connectsPerActor: setting({
    env: "COTAL_AUTH_CONNECTS_PER_ACTOR",
    schema: perMinute,
    default: DEFAULT_LIMIT_SIZES.actor.perMinute,
    doc: `Maximum connections per minute by one actor. A person's actor \`cli\` may make ${COMMAND_LINE_FACTOR} times as many, because every command connects. ${RATE_NOTE}`,
    example: "30",
  }),
  connectsPerOwner: setting({
    env: "COTAL_AUTH_CONNECTS_PER_OWNER",
    schema: perMinute,
    default: DEFAULT_LIMIT_SIZES.owner.perMinute,
    doc: `Maximum connections per minute by all of one owner's actors. ${RATE_NOTE}`,
    example: "600",
  }),
  connectsPerHost: setting({
    env: "COTAL_AUTH_CONNECTS_PER_HOST",
    schema: perMinute,
    default: DEFAULT_LIMIT_SIZES.host.perMinute,
    doc: `Maximum connection attempts per minute from one address without a bearer token of this space. ${RATE_NOTE}`,
    example: "60",
  }),
  exchanges: setting({
    env: "COTAL_AUTH_EXCHANGES",
    schema: wholeNumber(1, 100_000),
    default: DEFAULT_MAX_EXCHANGES,
    doc: "Maximum concurrent token exchanges per listener; further ones get 503. One user may use a quarter of them, and then gets 429.",
    example: "128",
  }),
  probes: setting({
    env: "COTAL_AUTH_PROBES",
    schema: perMinute,
    default: DEFAULT_PROBES.perMinute,
    doc: "Maximum unauthenticated requests per minute from one address to one exchange listener. That many may also arrive at once. Further ones get 429. Valid requests are still served.",
    example: "60",
  }),
  selectionRefusals: setting({
    env: "COTAL_AUTH_SELECTION_REFUSALS",
    schema: wholeNumber(1, 10_000),
    default: DEFAULT_WINDOW.refusals,
    doc: "Limits `manager-caller` token requests for which no manager could be chosen. After this many on the public exchange, a user or agent must wait. Requests that name a manager are counted separately from those that do not.",
    example: "20",
  }),
  selectionSeconds: setting({
    env: "COTAL_AUTH_SELECTION_SECONDS",
    schema: wholeNumber(1, 86_400),
    default: DEFAULT_WINDOW.seconds,
    doc: "The period in seconds over which the failed requests of `COTAL_AUTH_SELECTION_REFUSALS` are counted.",
    example: "300",
  }),
});

export type AuthValues = ReturnType<typeof authConfig.read>["values"];
