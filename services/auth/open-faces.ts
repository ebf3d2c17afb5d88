/**
 * Starts one space's faces: the HTTP listeners that exchange an ID token for a bearer token (§10). There is always a
 * loopback face, and optionally a public one.
 *
 * Invariants
 * 1. A listener serves one space, with that space's keys, ledger and rate limits.
 * 2. Each face limits concurrent and failed requests separately, so abuse of the public one does not affect the other.
 * 3. The development issuer's routes and tokens work only on the loopback face.
 * 4. If any face fails to start, all are closed.
 */
import { randomBytes } from "node:crypto";
import { CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import { ExchangePath } from "../../shared/identity/contract/exchange.ts";
import { Face } from "../../shared/endpoints/contract/wire/views.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { sentinelUser } from "../../shared/identity/keys/sentinel.ts";
import { createDevIssuer } from "./dev-issuer.ts";
import { agentRoute } from "./edge/agent-route.ts";
import type { Rate } from "../../shared/endpoints/server/token-buckets.ts";
import { type ChatEvent, chatRoutes } from "./edge/chat-routes.ts";
import type { ConnectLimits } from "./edge/connect-limits.ts";
import { type ExchangeEvent, createExchange } from "./edge/exchange.ts";
import { facePath, newCapability, removeFaceFile, writeFaceFile } from "./edge/face-file.ts";
import type { TlsEvent } from "../../shared/daemon/http/tls.ts";
import { type FaceEvent, type FaceOptions, type FaceRoute, type OpenFace, startFace } from "./edge/http.ts";
import {
  type DmReaderVerifier,
  type IdentityProvider,
  type IdpOptions,
  createDmReaderVerifier,
  createIdentityProvider,
} from "./edge/idp.ts";
import { managerInstances } from "./edge/manager-instances.ts";
import { retireLifecycleRoute } from "./edge/retire-route.ts";
import { createProbingBudget } from "./edge/probing-budget.ts";
import { type WindowSize, createSelectionWindows } from "./edge/selection-windows.ts";
import { type SignInSource, signInRoute } from "./edge/sign-in.ts";
import type { AuthKeys } from "./keys.ts";
import type { ActorAdministration, Authority } from "./authority/authority-type.ts";
import type { Chat } from "./authority/chat/chat.ts";
import { type OperatorFace, readCapabilityFile } from "./operator-face.ts";
import { FACE_SETTING, type PublicFace } from "./public-faces.ts";
import { publishedKeys } from "../../shared/identity/keys/bearer.ts";
import { type RegistrationRouteOptions, registrationRoutes } from "./managers/routes.ts";
import type { FullStore } from "./edge/full-store.ts";

export type FaceSettings = {
  readonly idp:
    | (Omit<IdpOptions, "now"> &
        SignInSource & {
          /** For tokens that only allow reading one inbox (§10 `dm-reader`). Must differ from `audience`. */
          readonly dmReaderAudience?: string;
        })
    | undefined;
  readonly devIssuer: boolean;
  /** Path of the file that gives local programs the URL and access secret of the loopback face (`operatorFace`). */
  readonly faceFile: string;
  readonly operatorFace: OperatorFace;
  readonly publicFace: PublicFace | undefined;
  /** The broker addresses returned to clients when they sign in. */
  readonly clientServers: readonly string[] | undefined;
  /** Limits failed unauthenticated requests per address and face. */
  readonly probes: Rate;
  /** Maximum concurrent exchanges per face. */
  readonly exchanges: number;
  /** Limits how often a caller of the public face may ask for a manager that cannot be found. */
  readonly selection: WindowSize;
  /** Maximum age of an ID token that opens a chat session. */
  readonly chatProofSeconds: number;
  readonly onExchange: (event: ExchangeEvent & { readonly face: Face }) => void;
  readonly onChat: (event: ChatEvent) => void;
  readonly onFace: (event: FaceEvent) => void;
  readonly onTls: (event: TlsEvent) => void;
  readonly onDevIssuer: () => void;
};

type FaceKeys = Pick<AuthKeys, "folder" | "authSigner" | "bearer" | "bearerKeys" | "ownerSecret"> & {
  readonly file: Pick<AuthKeys["file"], "auth">;
};

export type FaceSource = FaceSettings & {
  readonly space: string;
  readonly keys: FaceKeys;
  readonly authority: Authority & Pick<ActorAdministration, "retireRevoked">;
  readonly chat: Chat;
  /** Without it, managers cannot register. */
  readonly primary?: Pick<RegistrationRouteOptions, "call" | "ledger">;
  readonly limits: ConnectLimits;
  readonly fullStore?: FullStore;
  /** The `iss` and `aud` of this space's bearer tokens. */
  readonly scope: { readonly issuer: string; readonly audience: string };
  readonly isReady: () => boolean;
};

export type OpenFaces = {
  readonly urls: { readonly [Face.Loopback]: string; readonly [Face.Public]?: string };
  /** Idempotent. */
  readonly close: () => Promise<void>;
};

/** Both faces return the same sentinel. */
type Source = FaceSource & { readonly sentinel: string; readonly dmReader: DmReaderVerifier | undefined };

export async function openFaces(options: FaceSource): Promise<OpenFaces> {
  const source: Source = { ...options, sentinel: newSentinel(options.keys), dmReader: dmReaderVerifier(options) };
  const { publicFace } = source;
  const providers = await createProviders(source);
  const opened: OpenFace[] = [];
  let closing: Promise<void> | undefined;
  let faceFileContents: Parameters<typeof writeFaceFile>[1] | undefined;
  const path = facePath(source.faceFile, source.space);
  const close = (): Promise<void> =>
    (closing ??= (async () => {
      if (faceFileContents !== undefined) removeFaceFile(path, faceFileContents);
      await Promise.all(opened.map((face) => face.close()));
    })());
  const open = async (listen: ListenOptions, routes: readonly FaceRoute[]): Promise<string> => {
    const face = await startFace({ ...commonOptions(source), ...listen, routes });
    opened.push(face);
    return face.url;
  };
  try {
    const publicUrl =
      publicFace === undefined
        ? undefined
        : await open(publicOptions(publicFace, source), routesOf(source, Face.Public, providers.forPublic()));
    const { operatorFace } = source;
    const capability = operatorFace.kind === "machine" ? newCapability() : readCapabilityFile(operatorFace.capability);
    const url = await open(loopbackOptions(source, capability), [
      ...routesOf(source, Face.Loopback, providers.forLoopback()),
      retireLifecycleRoute(source),
      ...providers.routes,
    ]);
    // Written last, so that every face is ready once the file exists.
    faceFileContents = { url, capability };
    writeFace(path, faceFileContents);
    return { urls: { loopback: url, ...(publicUrl === undefined ? {} : { public: publicUrl }) }, close };
  } catch (error) {
    await close();
    throw error;
  }
}

function newSentinel({ file, authSigner }: FaceKeys): string {
  return sentinelUser({
    account: file.auth,
    signer: authSigner,
    userKey: newKey("user").publicKey,
    nowSeconds: Math.floor(Date.now() / 1000),
  });
}

type ListenOptions = Pick<FaceOptions, "kind" | "host" | "port" | "setting">;

function commonOptions({ keys, isReady, onFace }: FaceSource) {
  return { jwks: () => publishedKeys(keys.bearerKeys, Date.now() / 1000), isReady, onEvent: onFace } as const;
}

function loopbackOptions({ operatorFace: listener }: FaceSource, capability: string): ListenOptions {
  const kind = { face: Face.Loopback, capability, reach: listener.kind } as const;
  return listener.kind === "machine"
    ? { kind, host: "127.0.0.1", port: listener.port, setting: FACE_SETTING.port }
    : { kind, host: listener.host, port: listener.port, setting: FACE_SETTING.face };
}

function publicOptions({ host, port, ...transport }: PublicFace, { onTls }: FaceSource): ListenOptions {
  return { kind: { face: Face.Public, onTls, ...transport }, host, port, setting: FACE_SETTING.public };
}

const clock = (): number => performance.now();

/**
 * The routes that both faces serve. Each route applies its own per-face rules (§10). On the loopback face, a `guarded`
 * route requires the access secret.
 */
function routesOf(source: Source, face: Face, idp: IdentityProvider): readonly FaceRoute[] {
  // Shared by all routes of a face, so that switching routes gains no extra attempts.
  const budget = createProbingBudget(source.probes, clock);
  const { space, keys, authority, limits, scope, sentinel, clientServers, exchanges, dmReader, primary } = source;
  const { ownerSecret } = keys;
  const exchange = createExchange({
    space,
    ownerSecret,
    idp,
    ...(dmReader === undefined ? {} : { dmReader }),
    authority,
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
    onEvent: (event) => source.onExchange({ ...event, face }),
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
      : registrationRoutes({ space, ownerSecret, idp, authority, limits, budget, ...primary }, face)),
    signInRoute(source.idp, face === Face.Loopback),
  ];
}

type Providers = {
  /** Also accepts the development issuer, if enabled. */
  readonly forLoopback: () => IdentityProvider;
  /** Accepts only the configured identity provider. */
  readonly forPublic: () => IdentityProvider;
  /** The development issuer's routes, for the loopback face. */
  readonly routes: readonly FaceRoute[];
};

async function createProviders({ idp, devIssuer, keys, space, onDevIssuer }: FaceSource): Promise<Providers> {
  const configured = idp === undefined ? undefined : createIdentityProvider({ ...idp, now: Date.now });
  const forPublic = (): IdentityProvider => configured ?? throwNoProvider(devIssuer);
  if (!devIssuer) return { forLoopback: forPublic, forPublic, routes: [] };
  const dev = await createDevIssuer({ folder: keys.folder, space, now: Date.now });
  onDevIssuer();
  return { forLoopback: () => dev.withFallback(configured), forPublic, routes: dev.routes };
}

function dmReaderVerifier({ idp }: FaceSettings): DmReaderVerifier | undefined {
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
    next: `set COTAL_IDP_ISSUER and COTAL_IDP_AUDIENCE; for local development, ${devIssuer ? `unset ${FACE_SETTING.public}` : "set COTAL_AUTH_DEV_ISSUER=true"}`,
  });
}

const DISK_FULL_ADVICE = "free some disk space; this is retried automatically";

function writeFace(path: string, face: Parameters<typeof writeFaceFile>[1]): void {
  try {
    writeFaceFile(path, face);
  } catch (cause) {
    const { code = "" } = cause as NodeJS.ErrnoException;
    throw new CotalError(ErrorCode.FailedPrecondition, `cannot write ${path} (${code})`, {
      next: code === "ENOSPC" ? DISK_FULL_ADVICE : "set COTAL_AUTH_FACE_FILE to a path that this process can write",
      cause,
    });
  }
}
