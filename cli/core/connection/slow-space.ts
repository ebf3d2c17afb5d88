/** Lets a command that starts work wait for a slow or restarting space, where other commands fail within seconds. */
import { retry } from "../../../shared/core/async/retry.ts";
import { type CotalError, isTimeout } from "../../../shared/core/contract/errors.ts";
import { isBuiltinRead } from "../../../shared/endpoints/client/builtin-digests.ts";
import { watchRestarts } from "../../../shared/endpoints/client/restart-wait.ts";
import { DAEMON_NAMES } from "../../../shared/identity/keys/daemons.ts";
import { runningStack } from "../../../shared/local/stack-record.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import type { Output } from "../output/output.ts";
import { oneLine } from "../output/text.ts";
import type { Target } from "./target.ts";

const POLICY = { delay: { baseMs: 500, capMs: 10_000, jitter: 0.5 }, timeoutMs: 600_000 };

/** Repeats `attempt` for ten minutes while it fails with a temporary error, and prints the first one. */
export function retryWithNotice<T>(
  out: Output,
  isTemporary: (error: CotalError) => boolean,
  attempt: () => Promise<T>,
): Promise<T> {
  const retryIf = (error: CotalError, retries: number): boolean => {
    if (!isTemporary(error)) return false;
    const message = `Waiting for the space, and trying again: ${oneLine(error.message)}`;
    if (retries === 0) out.notice({ kind: "notice", about: "retrying", message }, message);
    return true;
  };
  return retry({ ...POLICY, retryIf }, attempt);
}

/** Returns a session that repeats the built-in read commands that time out. */
export function retryingSlowReads(session: Session, out: Output): Session {
  const call: Session["call"] = (endpoint, command, ...rest) =>
    retryWithNotice(
      out,
      (error) => isTimeout(error) && isBuiltinRead(endpoint, command),
      () => session.call(endpoint, command, ...rest),
    );
  return Object.create(session, { call: { value: call } }) as Session;
}

/** Returns a session whose first call to a daemon also waits for a restart, unless `cotal up` runs without that daemon. */
export function waitingForRestarts(session: Session, { state, server }: Target): Session {
  const stack = runningStack(state);
  const daemons = stack?.server === server ? stack.children.map(({ name }) => name) : DAEMON_NAMES;
  return Object.create(session, { call: { value: watchRestarts(session.call, daemons).waiting() } }) as Session;
}
