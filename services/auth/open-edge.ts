/** Starts one space's edge: the auth callout and the HTTP token exchange, which share the ledger and rate limits. */
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import type { LedgerStore } from "../../shared/identity/server/store.ts";
import type { ConnectionLimits } from "../../shared/core/contract/space-settings.ts";
import { bearerAudience } from "../../shared/identity/keys/auth-folder.ts";
import { type CalloutEvent, DEFAULT_ANSWER_MS, serveCallout } from "./edge/callout.ts";
import { type LimitSizes, createConnectLimits } from "./edge/connect-limits.ts";
import { instanceLogin } from "./edge/instance-admission.ts";
import type { AuthKeys } from "./keys.ts";
import { type ListenerSettings, type ListenerSource, type OpenListeners, openListeners } from "./open-listeners.ts";
import type { Chat } from "./authority/chat/chat.ts";
import { delegatedLogin } from "./delegation/admission.ts";
import { DELEGATED_PROFILE } from "./delegation/dependencies.ts";
import { type ResolveLogin, admitByKey } from "./edge/key-admission.ts";
import { admitEnvironmentLogin } from "./managers/environment-admission.ts";
import { watchFullStore } from "./edge/full-store.ts";
import { admitService } from "./user-services/admission.ts";

export type EdgeSettings = ListenerSettings & {
  /** Maximum concurrent callout requests. */
  readonly connects: number;
  readonly limits: LimitSizes;
  readonly onCallout: (event: CalloutEvent) => void;
};

export type EdgeSource = EdgeSettings &
  Pick<ListenerSource, "primary" | "keepInboxAwake"> & {
    readonly space: string;
    readonly keys: AuthKeys;
    readonly authority: ListenerSource["authority"];
    readonly ledger: LedgerStore;
    readonly chat: Chat;
    /** The callout user's connection in the auth account. */
    readonly callout: Connection;
    /** The space's current limits for a client connection. */
    readonly connection: () => ConnectionLimits;
    readonly isReady: () => boolean;
  };

export type OpenEdge = {
  /** URLs of the HTTP listeners. */
  readonly listeners: OpenListeners["urls"];
  /** Settles when the callout subscription ends. */
  readonly ended: Promise<unknown>;
  readonly stopIntake: () => Promise<void>;
};

/**
 * Checks a client that has no bearer token. A delegated client is one side of an attach session, or a handle's holder.
 * Any other is checked as an endpoint instance.
 */
const resolveLogin: ResolveLogin = (options, claimed) =>
  (claimed.profile === DELEGATED_PROFILE ? delegatedLogin : instanceLogin)(options, claimed);

export async function openEdge(source: EdgeSource): Promise<OpenEdge> {
  const { space, keys, authority, callout, connection, connects, onCallout } = source;
  const { file } = keys;
  const scope = { issuer: file.issuer, audience: bearerAudience(space) };
  const limits = createConnectLimits(source.limits, () => performance.now());
  const fullStore = watchFullStore(() => performance.now());
  const admission = {
    space,
    bearer: { ...scope, keys: keys.bearerKeys },
    front: { account: file.front, signer: keys.frontSigner },
    connection,
    limits,
    fullStore,
    authority,
    ledger: source.ledger,
    sentinelSigner: keys.authSigner.publicKey,
    answerMs: DEFAULT_ANSWER_MS,
    now: Date.now,
  };
  const served = await serveCallout({
    ...admission,
    nc: callout.nc,
    by: { account: file.auth, signer: keys.authSigner, curves: keys.curves },
    admitInstance: (request, answerMs) => {
      const options = { ...admission, answerMs };
      return (
        admitByKey(request, options, resolveLogin) ??
        admitEnvironmentLogin(request, options) ??
        (source.serviceEndpoints === true ? admitService(request, options) : undefined)
      );
    },
    maxInFlight: connects,
    onEvent: onCallout,
  });
  try {
    const isReady = (): boolean => source.isReady() && callout.isUp();
    const listeners = await openListeners({ ...source, scope, limits, fullStore, isReady });
    return {
      listeners: listeners.urls,
      ended: served.ended,
      stopIntake: async () => {
        await listeners.close();
        await served.stop();
      },
    };
  } catch (error) {
    await served.stop();
    throw error;
  }
}
