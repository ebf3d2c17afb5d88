/** Waits for the daemons to register. A daemon is ready before that, but cannot be described or discovered yet. */
import { retry } from "../../shared/core/async/retry.ts";
import { isUnregistered } from "../../shared/daemon/registration-check.ts";
import { createRetryPace } from "../../shared/daemon/retry-pace.ts";
import { DAEMONS, type DaemonName } from "../../shared/identity/keys/daemons.ts";
import type { Report } from "./events.ts";
import { healthChecks } from "../processes/readyz.ts";

type RegistrationWait = {
  readonly space: string;
  /** Returns `undefined` while the daemon restarts. */
  readonly healthPort: (daemon: DaemonName) => number | undefined;
  readonly report: Report;
  readonly signal: AbortSignal;
  readonly timeoutMs?: number;
};

const TIMEOUT_MS = 20_000;

/** After the time limit it only warns, because repairing the cause, such as a full store, needs a running space. */
export async function waitForRegistration(daemons: readonly DaemonName[], wait: RegistrationWait): Promise<void> {
  const { space, healthPort, report, signal, timeoutMs = TIMEOUT_MS } = wait;
  const hasRegistered = async (daemon: DaemonName): Promise<boolean> => {
    const port = healthPort(daemon);
    const checks = port === undefined ? undefined : await healthChecks(port);
    return checks !== undefined && !isUnregistered(checks, space);
  };
  await Promise.all(
    daemons.map(async (daemon) => {
      const { delay } = createRetryPace();
      const isRegistered = await retry({ until: Boolean, delay, timeoutMs, signal }, () => hasRegistered(daemon));
      if (isRegistered || signal.aborted) return;
      const message = `the ${DAEMONS[daemon].title} has not registered in space ${space}, so clients cannot discover it yet`;
      report({ kind: "warning", message, next: "it keeps trying; run cotal doctor" });
    }),
  );
}
