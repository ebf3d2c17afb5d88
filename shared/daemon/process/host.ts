/**
 * `Host` is a daemon's interface to its own process: environment, signals, parent and exit. Tests replace it. Each
 * `on…` function returns a function that removes the listener.
 */
import type { DestinationStream } from "pino";

export type StopSignal = "SIGTERM" | "SIGINT";

/** An IPC message from a daemon to its launcher. `health` is the health server's port. */
export type DaemonEvent =
  /** The health server is listening. */
  | { readonly kind: "listening"; readonly health: number }
  /** Sent once, when the daemon has started and all checks first pass. */
  | { readonly kind: "ready"; readonly health: number };

export type Host = {
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Monotonic clock, milliseconds. */
  readonly now: () => number;
  /** A number in [0, 1). */
  readonly random: () => number;
  /** Default: standard output. */
  readonly log?: DestinationStream;
  readonly onSignal: (listener: (signal: StopSignal) => void) => () => void;
  /** Fires on an uncaught exception or unhandled rejection. */
  readonly onUncaught: (listener: (cause: unknown, origin: string) => void) => () => void;
  /** Fires when the IPC channel to the parent closes, or if it is already closed. */
  readonly onParentGone: (listener: () => void) => () => void;
  /** Resolves at the parent's first IPC message, or at once without a channel. */
  readonly parentMessage: () => Promise<unknown>;
  /** Does nothing without a parent. */
  readonly notifyParent: (event: DaemonEvent) => void;
  readonly exit: (code: number) => void;
};

const STOP_SIGNALS: readonly StopSignal[] = ["SIGTERM", "SIGINT"];

export function processHost(): Host {
  return {
    env: process.env,
    now: () => performance.now(),
    random: Math.random,
    onSignal: (listener) => {
      const pairs = STOP_SIGNALS.map((signal) => ({ signal, handler: () => listener(signal) }));
      for (const { signal, handler } of pairs) process.on(signal, handler);
      return () => {
        for (const { signal, handler } of pairs) process.off(signal, handler);
      };
    },
    // This also covers unhandled rejections, which Node raises here with the origin `unhandledRejection`.
    onUncaught: (listener) => {
      process.on("uncaughtException", listener);
      return () => process.off("uncaughtException", listener);
    },
    onParentGone: (listener) => {
      // `connected` is undefined without a channel; false when it closed before we could listen.
      if (process.send !== undefined && !process.connected) queueMicrotask(listener);
      process.on("disconnect", listener);
      return () => process.off("disconnect", listener);
    },
    parentMessage: () =>
      process.send === undefined ? Promise.resolve() : new Promise((resolve) => process.once("message", resolve)),
    notifyParent: (event) => {
      // A send error means that the parent has exited, which `disconnect` already reports.
      process.send?.(event, undefined, {}, () => undefined);
    },
    exit: (code) => {
      process.exit(code);
    },
  };
}
