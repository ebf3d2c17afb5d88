/** Collects everything that can stop a daemon and reports the first, so that there is one drain and one exit. */
import { ExitCode } from "./exit-codes.ts";
import type { Host, StopSignal } from "./host.ts";
import { type Log, limitRepeats } from "./log.ts";

export type StopReason =
  | { readonly kind: "signal"; readonly signal: StopSignal }
  | { readonly kind: "parent-gone" }
  | { readonly kind: "start-failed"; readonly cause: unknown }
  /** A component reported a fatal error. */
  | { readonly kind: "fault"; readonly cause: unknown }
  | { readonly kind: "uncaught"; readonly cause: unknown };

export type Stops = {
  readonly first: Promise<StopReason>;
  readonly request: (reason: StopReason) => void;
  /** Whether an exception went uncaught, before the drain or during it. */
  readonly uncaught: () => boolean;
  /** Removes the process listeners. */
  readonly off: () => void;
};

/** With `parentIpc`, the daemon also stops when its parent process closes the IPC channel. */
export function watchStops(host: Host, log: Log, parentIpc: boolean): Stops {
  const { promise, resolve } = Promise.withResolvers<StopReason>();
  const limited = limitRepeats(log, { now: host.now });
  const received = new Set<StopSignal>();
  let uncaught = false;
  const unsubscribes = [
    host.onSignal((signal) => {
      // Only a repeat of the same signal forces an exit. After Ctrl-C a daemon can get SIGINT from the terminal and
      // then SIGTERM from its launcher.
      if (received.has(signal)) {
        log.error("Received the signal again; exiting immediately", { signal });
        host.exit(ExitCode.DrainCutShort);
      }
      received.add(signal);
      resolve({ kind: "signal", signal });
    }),
    host.onUncaught((cause, origin) => {
      uncaught = true;
      limited(origin, "fatal", "Uncaught exception", { origin, err: cause });
      resolve({ kind: "uncaught", cause });
    }),
    ...(parentIpc ? [host.onParentGone(() => resolve({ kind: "parent-gone" }))] : []),
  ];
  return {
    first: promise,
    request: resolve,
    uncaught: () => uncaught,
    off: () => {
      for (const off of unsubscribes) off();
    },
  };
}
