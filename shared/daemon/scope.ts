/**
 * Owns the connections and background work of one space, from when a service opens it until it is closed.
 *
 * Invariants
 * 1. Everything acquired is released, even if a later step of opening, or another release, fails.
 * 2. Shutdown runs `onStop` callbacks, then `onClose` callbacks, then drains connections. Each phase runs once, and
 *    its callbacks run concurrently.
 */
import { randomBytes } from "node:crypto";
import { setMaxListeners } from "node:events";
import { type ConnectOptions, type Connection, openConnection } from "../core/broker/connection/connect.ts";
import { type LostConnections, createLostConnections } from "../core/broker/lost-connections.ts";
import type { OwnUsers } from "../profiles/self-minted-credential.ts";
import type { Log } from "./process/log.ts";
import type { ServedEvent } from "../endpoints/server/serve.ts";
import type { DaemonName } from "../identity/keys/daemons.ts";
import type { FloodLimits, RequestLimits } from "./config.ts";
import type { ServedSpace, SpaceHooks } from "./spaces.ts";
import type { Violation } from "./violations.ts";

export type ScopeOptions = SpaceHooks &
  RequestLimits &
  FloodLimits & {
    readonly daemon: DaemonName;
    readonly servers: readonly string[];
    /** The path of the daemon's key folder, with `{space}` in place of the space's name. */
    readonly keysPattern: string;
    /** User keys that outlive the scope, so that reopening a space adds no ledger rows. */
    readonly users: OwnUsers;
    /** Adds the `space` field to each line. */
    readonly log: Log;
    readonly onServed: (event: ServedEvent) => void;
    readonly onViolation: (violation: Violation) => void;
    /** Called when the service's endpoint is registered and answers `describe`. */
    readonly onRegistered?: () => void;
    /** Lifetime of the service's own credentials. Default: one day. */
    readonly lifeSeconds?: number;
    /** The interval of each connection's pings to the broker. */
    readonly pingMs?: number | undefined;
  };

export type Login = Pick<ConnectOptions, "authenticator" | "inboxPrefix" | "replyWithinMs">;
type Connect = (name: string, login: Login, onStatus?: ConnectOptions["onStatus"]) => Promise<Connection>;
type Callback = () => unknown;
export type Reconnect = ConnectOptions["reconnect"];

export type SpaceScope = ScopeOptions & {
  /** Ends the name of each connection, so that all can be closed if the heartbeats stop (`heartbeat.ts`). */
  readonly processId: string;
  readonly lostConnections: LostConnections;
  /** Opens a connection that reconnects forever and has a health check. If it closes, the space is reopened. */
  readonly connect: Connect;
  /** Like `connect`, but the caller closes it, and losing it does not reopen the space. */
  readonly connectOptional: Connect;
  /** Opens a connection without a health check, by default with three attempts. The caller closes it. */
  readonly connectForTask: (name: string, login: Login, reconnect?: Reconnect) => Promise<Connection>;
  /** Reopens the space when `failure` resolves with a cause. */
  readonly reopenOn: (failure: Promise<unknown>) => void;
  /** Adds a step that runs about once a minute, in order. An error fails the health check and is retried. */
  readonly onRenew: (step: Callback) => void;
  /** Registers a callback that stops something that accepts work: an endpoint, consumer or loop. */
  readonly onStop: (stop: Callback) => void;
  /** Registers a callback that releases something once work has stopped, such as a lease. */
  readonly onClose: (release: Callback) => void;
};

export const RECONNECT_FOREVER = { kind: "endless", capMs: 5000 } as const;

/** Runs `open` in a new scope, and adds to its result the functions that renew and close that scope. */
export async function openScope<T extends object>(
  options: ScopeOptions,
  open: (scope: SpaceScope) => Promise<T>,
): Promise<T & ServedSpace> {
  const [stops, releases, drains] = [shutdownPhase(), shutdownPhase(), shutdownPhase()];
  const renewals: Callback[] = [];
  let fail: (cause: unknown) => void;
  const broken = new Promise((resolve) => (fail = resolve));
  const scope: SpaceScope = {
    ...options,
    processId: randomBytes(8).toString("hex"),
    lostConnections: createLostConnections(),
    connect: async (...args) => {
      const connection = await scope.connectOptional(...args);
      drains.add(() => connection.drain());
      scope.reopenOn(connection.closed);
      return connection;
    },
    connectOptional: async (name, login, onStatus) => {
      const connection = await openConnection({
        ...connectOptions(scope, name, login, RECONNECT_FOREVER),
        onStatus: (status) => {
          options.onStatus(name, status);
          onStatus?.(status);
        },
      });
      scope.lostConnections.track(connection.nc);
      options.onStatus(name, { type: "up", server: "", version: connection.version });
      return connection;
    },
    connectForTask: async (name, login, reconnect = { kind: "bounded", attempts: 3 }) => {
      const connection = await openConnection(connectOptions(scope, name, login, reconnect));
      scope.lostConnections.track(connection.nc);
      return connection;
    },
    reopenOn: (failure) => void failure.then(fail, fail),
    onRenew: (step) => void renewals.push(step),
    onStop: stops.add,
    onClose: releases.add,
  };
  const renew = async (): Promise<void> => {
    // A step that keeps failing must not prevent a later one from renewing its credential.
    const errors: unknown[] = [];
    for (const step of renewals) {
      try {
        await step();
      } catch (error) {
        errors.push(error);
      }
    }
    if (errors.length > 0) throw errors[0];
  };
  const close = async (): Promise<void> => {
    const errors: unknown[] = [];
    for (const phase of [stops, releases, drains]) await phase.run().catch((error: unknown) => errors.push(error));
    if (errors.length > 0) throw errors[0];
  };
  try {
    return { ...(await open(scope)), broken, renew, stopIntake: stops.run, close };
  } catch (error) {
    await close().catch((err: unknown) =>
      options.log.warn("Cleanup failed after the space could not be opened", { err }),
    );
    throw error;
  }
}

/** A signal that aborts when the space stops accepting work. Any number of long polls may listen to it. */
export function stopSignal({ onStop }: Pick<SpaceScope, "onStop">): AbortSignal {
  const stopping = new AbortController();
  setMaxListeners(0, stopping.signal);
  onStop(() => stopping.abort());
  return stopping.signal;
}

function connectOptions(
  { daemon, space, servers, signal, pingMs, processId }: SpaceScope,
  name: string,
  { authenticator, inboxPrefix, replyWithinMs }: Login,
  reconnect: Reconnect,
): ConnectOptions {
  const options = {
    servers,
    signal,
    name: `${daemon} ${space} ${name} ${processId}`,
    reconnect,
    inboxPrefix,
    replyWithinMs,
    isRenewed: true,
    alignsPings: true,
  };
  return { ...options, ...(authenticator && { authenticator }), ...(pingMs === undefined ? {} : { pingMs }) };
}

/** `run` waits for every callback, then rejects with the first error. */
function shutdownPhase() {
  const callbacks: Callback[] = [];
  let finished: Promise<void> | undefined;
  const runAll = async (): Promise<void> => {
    const results = await Promise.allSettled(callbacks.map(async (callback) => callback()));
    for (const result of results) if (result.status === "rejected") throw result.reason;
  };
  return { add: (callback: Callback): void => void callbacks.push(callback), run: () => (finished ??= runAll()) };
}
