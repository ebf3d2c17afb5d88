/**
 * Signs callers in with their own secrets, so that the space decides what each may do.
 *
 * Invariant: calls share a session only if they present the same secret.
 */
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { type Principal, parseDotForm } from "../../../shared/core/contract/principals.ts";
import { exchangeUrl, readLogin } from "../../../shared/local/sign-in/login-file.ts";
import { exchangeAt } from "../../../shared/local/sign-in/sign-in.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { openSession } from "../../core/connection/session.ts";
import type { Target } from "../../core/connection/target.ts";
import type { Output } from "../../core/output/output.ts";

export type Bearer = Principal & { readonly secret: string };
export type WithSession = <T>(bearer: Bearer, use: (session: Session) => Promise<T>) => Promise<T>;

type Shared = { readonly session: Promise<Session>; users: number };

/** A new session picks up permissions that the actor has gained. */
const SHARE_MS = 30_000;

export function parseBearer(authorization = ""): Bearer | undefined {
  const [, address = "", secret = ""] = /^Bearer +(\w+\.\w+)\.([\w-]{43})$/i.exec(authorization) ?? [];
  const caller = parseDotForm(address);
  return caller && { ...caller, secret };
}

export function shareSessions(target: Target, out: Output): WithSession {
  const latest = new Map<string, Shared>();

  const closeIfUnused = (key: string, shared: Shared): void => {
    if (shared.users > 0 || latest.get(key) === shared) return;
    // The calls have already reported a failed sign-in.
    shared.session.then((session) => session.close()).catch(() => undefined);
  };
  const open = (key: string, bearer: Bearer): Shared => {
    const exchange = (): ReturnType<typeof exchangeAt> => exchangeAt(target, exchangeUrl(readLogin(target)));
    const credentials = { kind: "agent", space: target.space, ...bearer, exchange } as const;
    const shared = { session: openSession({ target, credentials, out, isLongRunning: false }), users: 0 };
    const stopSharing = (): void => {
      clearTimeout(timer);
      if (latest.get(key) === shared) latest.delete(key);
      closeIfUnused(key, shared);
    };
    const timer = setTimeout(stopSharing, SHARE_MS).unref();
    shared.session.then(({ closed }) => closed).then(stopSharing, stopSharing);
    latest.set(key, shared);
    return shared;
  };

  return async (bearer, use) => {
    const key = canonicalDigest(bearer);
    const shared = latest.get(key) ?? open(key, bearer);
    shared.users += 1;
    try {
      return await use(await shared.session);
    } finally {
      shared.users -= 1;
      closeIfUnused(key, shared);
    }
  };
}
