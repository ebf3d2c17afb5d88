/**
 * Says which daemons and other endpoints answer.
 *
 * Invariant: the list does not depend on any daemon. The registry is read through the delivery service, so it only adds names.
 */
import { z } from "zod";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { isLive } from "../../../shared/endpoints/client/registry.ts";
import type { ListedEndpoint } from "../../../shared/endpoints/contract/registry.ts";
import { OPTIONAL_DAEMONS, daemonsFor } from "../../../shared/identity/keys/daemons.ts";
import { ErrorCode } from "../../../shared/sdk/index.ts";
import type { Login } from "../logins.ts";
import type { Concern } from "./inbox.ts";
import { procedure } from "./procedure.ts";
import { askOperator } from "./request-admin.ts";

export type DaemonState = {
  readonly name: string;
  /** `unknown` if the user may not call it, or cannot reach the broker. */
  readonly state: "up" | "down" | "stopped" | "unused" | "unknown";
  /** Unset if the registry cannot be read, or does not list it. */
  readonly instances: number | undefined;
};

const PROBE_MS = 3000;
const MAX_ENDPOINTS = 50;

/** The endpoints that each login has last found in the registry. */
const lastRegistered = new WeakMap<Login, readonly ListedEndpoint[]>();

export const DAEMON_STATES = {
  daemons: procedure(z.object({}), async (login) => {
    const [current, checked] = await Promise.all([readRegistry(login), readOperatorStates(login)]);
    const registered = current ?? lastRegistered.get(login) ?? [];
    const required = daemonsFor(login.auth, OPTIONAL_DAEMONS);
    // Built-in names have no dot, and come first.
    const names = [
      ...new Set([...required, ...checked.keys(), ...registered.map(({ endpoint }) => endpoint)]),
    ].toSorted((a, b) => Number(a.includes(".")) - Number(b.includes(".")) || a.localeCompare(b));
    const stateOf = async (name: string): Promise<DaemonState> => {
      const entries = registered.filter(({ endpoint }) => endpoint === name);
      const isListed = current !== undefined && entries.length > 0;
      const instances = isListed ? entries.filter(isLive).length : undefined;
      return { name, instances, state: checked.get(name) ?? (instances === 0 ? "stopped" : await probe(login, name)) };
    };
    return {
      daemons: await Promise.all(names.slice(0, MAX_ENDPOINTS).map(stateOf)),
      omitted: Math.max(0, names.length - MAX_ENDPOINTS),
      hasRegistry: current !== undefined,
    };
  }),
  daemonProblems: procedure(z.object({}), async (login): Promise<Concern[]> => {
    const { daemons } = await askOperator("daemons")(login, {});
    return daemons
      .filter(({ state }) => state === "down")
      .map(({ name, state, problem }) => ({
        key: `daemon/${name}`,
        name,
        state,
        detail: problem,
        at: undefined,
        path: "/health",
        hasEnded: false,
      }));
  }),
};

/** Returns undefined if the delivery service does not answer. */
async function readRegistry(login: Login): Promise<readonly ListedEndpoint[] | undefined> {
  if (!login.isConnected()) return undefined;
  const registered = await login.session.endpoints.endpoints(undefined, PROBE_MS).catch(() => undefined);
  if (registered !== undefined) lastRegistered.set(login, registered);
  return registered;
}

/** The operator may call every daemon, and needs no sign-in for that. If that fails, the user's own probes remain. */
async function readOperatorStates(login: Login): Promise<Map<string, DaemonState["state"]>> {
  const answer = await askOperator("daemons")(login, {}).catch(() => undefined);
  return new Map(answer?.daemons.map(({ name, state }) => [name, state]));
}

/** A crashed daemon stays registered, so only a reply shows that it is up. */
async function probe({ session, isConnected }: Login, name: string): Promise<DaemonState["state"]> {
  if (!isConnected()) return "unknown";
  return session.endpoints.describe(name, PROBE_MS).then(
    () => "up",
    (thrown: unknown) => (isCode(thrown, ErrorCode.PermissionDenied) ? "unknown" : "down"),
  );
}
