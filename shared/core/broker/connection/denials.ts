/**
 * Routes permission violations to the operations that caused them.
 *
 * NATS reports a denied publish or subscribe asynchronously, as a connection error. Matching it by subject lets the
 * operation fail with `permission-denied` instead of timing out.
 */
import { type NatsConnection, PermissionViolationError } from "@nats-io/transport-node";
import { TransientMap } from "../../async/transient-map.ts";

export type Denial = { readonly operation: "publish" | "subscription"; readonly subject: string };
type Listener = (denial: Denial) => void;
/** Returns true if it handled the denial. */
type Claim = (denial: Denial) => boolean;

export type DenialWatch = {
  /** Listens for denials of exactly this subject. Returns a function that stops listening. */
  readonly watch: (operation: Denial["operation"], subject: string, listener: Listener) => () => void;
  /**
   * Registers a permanent handler that sees every denial before the watchers do. Cheaper than `watch` for callers that
   * use a new subject for each request.
   */
  readonly claim: (claim: Claim) => void;
};

/** Watches the connection's status events until it closes. */
export function watchDenials(nc: NatsConnection): DenialWatch {
  const watchers = new TransientMap<string, Set<Listener>>();
  const claims = new Set<Claim>();
  const dispatch = (denial: Denial): void => {
    for (const claim of claims) if (claim(denial)) return;
    const listeners = watchers.get(keyOf(denial.operation, denial.subject));
    for (const listener of listeners ?? []) listener(denial);
  };
  const run = async (): Promise<void> => {
    for await (const status of nc.status()) {
      if (status.type !== "error" || !(status.error instanceof PermissionViolationError)) continue;
      const { operation, subject } = status.error;
      dispatch({ operation: operation === "publish" ? "publish" : "subscription", subject });
    }
  };
  void run();
  return {
    watch: (operation, subject, listener) => {
      const key = keyOf(operation, subject);
      const listeners = watchers.get(key) ?? new Set<Listener>();
      listeners.add(listener);
      watchers.set(key, listeners);
      return () => {
        listeners.delete(listener);
        if (listeners.size === 0 && watchers.get(key) === listeners) watchers.delete(key);
      };
    },
    claim: (claim) => void claims.add(claim),
  };
}

function keyOf(operation: string, subject: string): string {
  return `${operation} ${subject}`;
}
