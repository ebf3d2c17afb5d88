/**
 * Starts one space's listeners: the HTTP listeners that exchange an ID token for a bearer token (§10). There is always a
 * loopback listener, and optionally a public one.
 *
 * Invariants
 * 1. A listener serves one space, with that space's keys, ledger and rate limits.
 * 2. Each listener limits concurrent and failed requests separately, so abuse of the public one does not affect the other.
 * 3. The development issuer's routes and tokens work only on the loopback listener.
 * 4. If any listener fails to start, all are closed.
 */
import { randomBytes } from "node:crypto";
import { CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import { ExchangePath } from "../../shared/identity/contract/exchange.ts";
import { ListenerKind } from "../../shared/endpoints/contract/wire/views.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { sentinelUser } from "../../shared/identity/keys/sentinel.ts";
import { createDevIssuer } from "./dev-issuer.ts";
import { agentRoute } from "./edge/agent-route.ts";
import type { Rate } from "../../shared/endpoints/server/token-buckets.ts";
import { chatRoutes } from "./edge/chat-routes.ts";
import type { ConnectLimits } from "./edge/connect-limits.ts";
import { type ExchangeOptions, type ExchangeEvent, createExchange } from "./edge/exchange.ts";
import {
  exchangeFilePath,
  newAccessSecret,
  removeExchangeFile,
  writeExchangeFile,
} from "../../shared/identity/keys/exchange-file.ts";
import type { TlsEvent } from "../../shared/daemon/http/tls.ts";
import {
  type ResponseEvent,
  type ListenerOptions,
  type HttpRoute,
  type OpenListener,
  startListener,
} from "./edge/http.ts";
import {
  type DmReaderVerifier,
  type IdentityProvider,
  type IdpOptions,
  ProofFault,
  createDmReaderVerifier,
  createIdentityProvider,
} from "./edge/idp.ts";
import { managerInstances } from "./edge/manager-instances.ts";
import { retireLifecycleRoute } from "./edge/retire-route.ts";
import { createProbingBudget } from "./edge/probing-budget.ts";
import { type WindowSize, createSelectionWindows } from "./edge/selection-windows.ts";
import { sessionCloseRoutes } from "./edge/session-close.ts";
import { type SignInSource, signInRoute } from "./edge/sign-in.ts";
import type { AuthKeys } from "./keys.ts";
import type { ActorAdministration, Authority } from "./authority/authority-type.ts";
import type { Chat } from "./authority/chat/chat.ts";
import { type LoopbackListener, readSecretFile } from "./loopback-listeners.ts";
import { LISTENER_SETTING, type PublicListener } from "./public-listeners.ts";
import { publishedKeys } from "../../shared/identity/keys/bearer.ts";
import { registrationRoutes } from "./managers/routes.ts";
import { authorityRoutes } from "./user-services/authority-route.ts";
import type { ServiceRouteOptions } from "./user-services/forwarding.ts";
import { hostRoute } from "./user-services/host-route.ts";
import type { FullStore } from "./edge/full-store.ts";
import type { ChatEvent } from "./telemetry/chat.ts";

export type ListenerSettings = {
  readonly idp:
    | (Omit<IdpOptions, "now"> &
        SignInSource & {
          /** For tokens that only allow reading one inbox (§10 `dm-reader`). Must differ from `audience`. */
          readonly dmReaderAudience?: string;
        })
    | undefined;
  readonly devIssuer: boolean;
  /** Set in a static space, where only managed agents use the exchange. Every ID token is refused. */
  readonly isStatic?: boolean;
  /** Whether to serve the routes of unattended services. */
  readonly serviceEndpoints?: boolean;
  /** Path of the file that gives local programs the URL and access secret of the loopback listener. */
  readonly exchangeFile: string;
  readonly loopbackListener: LoopbackListener;
  readonly publicListener: PublicListener | undefined;
  /** The broker addresses returned to clients when they sign in. */
  readonly clientServers: readonly string[] | undefined;
  /** Limits failed unauthenticated requests per address and listener. */
  readonly probes: Rate;
  /** Maximum concurrent exchanges per listener. */
  readonly exchanges: number;
  /** Limits how often a caller of the public listener may ask for a manager that cannot be found. */
  readonly selection: WindowSize;
  /** Maximum age of an ID token that opens a chat session. */
  readonly chatProofSeconds: number;
  readonly onExchange: (event: ExchangeEvent & { readonly listener: ListenerKind }) => void;
  readonly onChat: (event: ChatEvent) => void;
  readonly onResponse: (event: ResponseEvent) => void;
  readonly onTls: (event: TlsEvent) => void;
  readonly onDevIssuer: () => void;
};

type ListenerKeys = Pick<AuthKeys, "folder" | "authSigner" | "bearer" | "bearerKeys" | "ownerSecret"> & {
  readonly file: Pick<AuthKeys["file"], "auth" | "front">;
};

export type ListenerSource = ListenerSettings & {
  readonly space: string;
  readonly keys: ListenerKeys;
  readonly authority: Authority & Pick<ActorAdministration, "retireRevoked">;
  readonly keepInboxAwake: ExchangeOptions["keepInboxAwake"];
  readonly chat: Chat;
  /** Without it, managers and services cannot register, and sessions cannot be closed here. */
  readonly primary?: Pick<ServiceRouteOptions, "call" | "ledger" | "maxPayload">;
  readonly limits: ConnectLimits;
  readonly fullStore?: FullStore;
  /** The `iss` and `aud` of this space's bearer tokens. */
  readonly scope: { readonly issuer: string; readonly audience: string };
  readonly isReady: () => boolean;
};

export type OpenListeners = {
  readonly urls: { readonly [ListenerKind.Loopback]: string; readonly [ListenerKind.Public]?: string };
  /** Idempotent. */
  readonly close: () => Promise<void>;
};

/** Both listeners return the same sentinel. */
type Source = ListenerSource & { readonly sentinel: string; readonly dmReader: DmReaderVerifier | undefined };

export async function openListeners(options: ListenerSource): Promise<OpenListeners> {
  const source: Source = { ...options, sentinel: newSentinel(options.keys), dmReader: dmReaderVerifier(options) };
  const { publicListener } = source;
  const providers = await createProviders(source);
  const opened: OpenListener[] = [];
  let closing: Promise<void> | undefined;
  let fileContents: Parameters<typeof writeExchangeFile>[1] | undefined;
  const path = exchangeFilePath(source.exchangeFile, source.space);
  const close = (): Promise<void> =>
    (closing ??= (async () => {
      if (fileContents !== undefined) removeExchangeFile(path, fileContents);
      await Promise.all(opened.map((listener) => listener.close()));
    })());
  const open = async (listen: ListenOptions, routes: readonly HttpRoute[]): Promise<string> => {
    const listener = await startListener({ ...commonOptions(source), ...listen, routes });
    opened.push(listener);
    return listener.url;
  };
  try {
    const publicUrl =
      publicListener === undefined
        ? undefined
        : await open(
            publicOptions(publicListener, source),
            routesOf(source, ListenerKind.Public, providers.forPublic()),
          );
    const { loopbackListener } = source;
    const secret =
      loopbackListener.kind === "machine" ? newAccessSecret() : readSecretFile(loopbackListener.secretFile);
    const url = await open(loopbackOptions(source, secret), [
      ...routesOf(source, ListenerKind.Loopback, providers.forLoopback()),
      retireLifecycleRoute(source),
      ...providers.routes,
    ]);
    // Written last, so that every listener is ready once the file exists.
    fileContents = { url, capability: secret };
    writeFileOrExplain(path, fileContents);
    return { urls: { loopback: url, ...(publicUrl === undefined ? {} : { public: publicUrl }) }, close };
  } catch (error) {
    await close();
    throw error;
  }
}

function newSentinel({ file, authSigner }: ListenerKeys): string {
  return sentinelUser({
    account: file.auth,
    signer: authSigner,
    userKey: newKey("user").publicKey,
    nowSeconds: Math.floor(Date.now() / 1000),
  });
}

type ListenOptions = Pick<ListenerOptions, "kind" | "host" | "port" | "setting">;

function commonOptions({ keys, isReady, onResponse }: ListenerSource) {
  return { jwks: () => publishedKeys(keys.bearerKeys, Date.now() / 1000), isReady, onEvent: onResponse } as const;
}

function loopbackOptions({ loopbackListener: listener }: ListenerSource, accessSecret: string): ListenOptions {
  const kind = { listener: ListenerKind.Loopback, accessSecret, reach: listener.kind } as const;
  return listener.kind === "machine"
    ? { kind, host: "127.0.0.1", port: listener.port, setting: LISTENER_SETTING.port }
    : { kind, host: listener.host, port: listener.port, setting: LISTENER_SETTING.loopback };
}

function publicOptions({ host, port, ...transport }: PublicListener, { onTls }: ListenerSource): ListenOptions {
  return { kind: { listener: ListenerKind.Public, onTls, ...transport }, host, port, setting: LISTENER_SETTING.public };
}

const clock = (): number => performance.now();

/**
 * The routes that both listeners serve. Each route applies its own per-listener rules (§10). On the loopback listener, a `guarded`
 * route requires the access secret.
 */
function routesOf(source: Source, listener: ListenerKind, idp: IdentityProvider): readonly HttpRoute[] {
  // Shared by all routes of a listener, so that switching routes gains no extra attempts.
  const budget = createProbingBudget(source.probes, clock);
  const { space, keys, authority, limits, scope, sentinel, clientServers, exchanges, dmReader, primary } = source;
  const { ownerSecret } = keys;
  const exchange = createExchange({
    space,
    ownerSecret,
    idp,
    ...(dmReader === undefined ? {} : { dmReader }),
    authority,
    keepInboxAwake: source.keepInboxAwake,
    limits,
    fullStore: source.fullStore,
    bearer: { ...scope, signer: keys.bearer },
    sentinel,
    ...(clientServers === undefined ? {} : { servers: clientServers }),
    budget,
    windows: createSelectionWindows(source.selection, clock),
    maxInFlight: exchanges,
    now: Date.now,
    clock,
    random: randomBytes,
    onEvent: (event) => source.onExchange({ ...event, listener }),
  });
  const managers = managerInstances({ space, ownerSecret, idp, authority, budget });
  return [
    { method: "POST", path: ExchangePath.Exchange, guarded: true, handle: exchange },
    agentRoute(exchange),
    { method: "POST", path: ExchangePath.ManagerInstances, guarded: true, handle: managers },
    ...chatRoutes({
      space,
      ownerSecret,
      idp,
      limits,
      budget,
      sentinel,
      clock,
      ...(clientServers === undefined ? {} : { servers: clientServers }),
      chat: source.chat,
      maxTokenAgeSeconds: source.chatProofSeconds,
      now: Date.now,
      onEvent: source.onChat,
    }),
    ...(primary === undefined
      ? []
      : registrationRoutes({ space, ownerSecret, idp, authority, limits, budget, ...primary }, listener)),
    ...(primary === undefined
      ? []
      : sessionCloseRoutes(
          { space, bearer: { ...scope, keys: keys.bearerKeys }, authority, limits, budget, call: primary.call },
          listener,
        )),
    ...serviceRoutes(source, { idp, budget }),
    signInRoute(source.idp, listener === ListenerKind.Loopback, clientServers),
  ];
}

function serviceRoutes(source: Source, ofListener: Pick<ServiceRouteOptions, "idp" | "budget">): HttpRoute[] {
  const { space, keys, scope, authority, sentinel, primary } = source;
  if (source.serviceEndpoints !== true || source.isStatic === true || primary === undefined) return [];
  const options: ServiceRouteOptions = {
    ...ofListener,
    ...primary,
    space,
    authority,
    sentinel,
    accountPublicKey: keys.file.front,
    ownerSecret: keys.ownerSecret,
    bearer: { ...scope, keys: keys.bearerKeys, signer: keys.bearer },
    servers: source.clientServers,
    now: Date.now,
  };
  return [hostRoute(options), ...authorityRoutes(options)];
}

type Providers = {
  /** Also accepts the development issuer, if enabled. */
  readonly forLoopback: () => IdentityProvider;
  /** Accepts only the configured identity provider. */
  readonly forPublic: () => IdentityProvider;
  /** The development issuer's routes, for the loopback listener. */
  readonly routes: readonly HttpRoute[];
};

const NO_SIGN_IN: IdentityProvider = { verify: () => Promise.resolve({ ok: false, fault: ProofFault.WrongIssuer }) };

async function createProviders(source: ListenerSource): Promise<Providers> {
  const { idp, devIssuer, keys, space, onDevIssuer } = source;
  if (source.isStatic === true) return { forLoopback: () => NO_SIGN_IN, forPublic: () => NO_SIGN_IN, routes: [] };
  const configured = idp === undefined ? undefined : createIdentityProvider({ ...idp, now: Date.now });
  const forPublic = (): IdentityProvider => configured ?? throwNoProvider(devIssuer);
  if (!devIssuer) return { forLoopback: forPublic, forPublic, routes: [] };
  const dev = await createDevIssuer({ folder: keys.folder, space, now: Date.now });
  onDevIssuer();
  return { forLoopback: () => dev.withFallback(configured), forPublic, routes: dev.routes };
}

function dmReaderVerifier({ idp }: ListenerSettings): DmReaderVerifier | undefined {
  const dmReaderAudience = idp?.dmReaderAudience;
  if (idp === undefined || dmReaderAudience === undefined) return undefined;
  if (dmReaderAudience === idp.audience) {
    throw new CotalError(ErrorCode.FailedPrecondition, "the dm-reader audience is the same as the ordinary audience", {
      next: "set COTAL_IDP_DM_READER_AUDIENCE to an audience that the issuer uses for nothing else",
    });
  }
  const clients = [idp.audience, ...(idp.clients ?? [])];
  return createDmReaderVerifier({ ...idp, clients, audience: dmReaderAudience, now: Date.now });
}

function throwNoProvider(devIssuer: boolean): never {
  const why = devIssuer
    ? "the public exchange cannot use the development issuer, and there is no identity provider"
    : "cannot authenticate users: there is no identity provider";
  throw new CotalError(ErrorCode.FailedPrecondition, why, {
    next: `set COTAL_IDP_ISSUER and COTAL_IDP_AUDIENCE; for local development, ${devIssuer ? `unset ${LISTENER_SETTING.public}` : "set COTAL_AUTH_DEV_ISSUER=true"}`,
  });
}

const DISK_FULL_ADVICE = "free some disk space; this is retried automatically";

function writeFileOrExplain(path: string, contents: Parameters<typeof writeExchangeFile>[1]): void {
  try {
    writeExchangeFile(path, contents);
  } catch (cause) {
    const { code = "" } = cause as NodeJS.ErrnoException;
    throw new CotalError(ErrorCode.FailedPrecondition, `cannot write ${path} (${code})`, {
      next: code === "ENOSPC" ? DISK_FULL_ADVICE : "set COTAL_AUTH_LOOPBACK_FILE to a path that this process can write",
      cause,
    });
  }
}
