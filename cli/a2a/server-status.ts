/** Asks a space's A2A server for its URL, and explains why it does not answer. */
import { A2A_CLUSTER, type ServerStatus } from "../../shared/a2a/contract/server.ts";
import { retry } from "../../shared/core/async/retry.ts";
import {
  type CotalError,
  ErrorCode,
  isUnreachable,
  notExecuted,
  toCotalError,
} from "../../shared/core/contract/errors.ts";
import { containerAdvice } from "../../shared/core/keys/deployment.ts";
import { isNoRespondersError } from "../../shared/endpoints/client/call-errors.ts";
import { type Call, callBuiltin } from "../../shared/endpoints/client/caller.ts";
import { RESTART_MS } from "../../shared/endpoints/client/restart-wait.ts";
import { runningStack } from "../../shared/local/stack-record.ts";
import { launcherPaths } from "../../shared/local/state-folder.ts";
import { operatorCredentials, withClient } from "../core/connection/operator.ts";
import type { Target } from "../core/connection/target.ts";

const DAEMON = "a2a";
const DEADLINE_MS = 10_000;
const POLL_MS = 200;

/** Returns `undefined` unless `cotal up` runs the space. */
export function launcherStartsServer({ state, server }: Target): boolean | undefined {
  const stack = runningStack(state);
  if (stack?.server !== server) return undefined;
  return [...(stack.daemons ?? []), ...(stack.onDemand ?? [])].includes(DAEMON);
}

function noServerError(target: Target): CotalError {
  const isLaunched = launcherStartsServer(target);
  if (isLaunched === false) {
    const next = "run cotal down, and cotal up without leaving a2a out";
    return notExecuted(ErrorCode.Unavailable, "the space was started without its A2A server", next);
  }
  const next = isLaunched
    ? `read ${launcherPaths(target.state).log(DAEMON)}`
    : (containerAdvice(DAEMON, target.state) ?? "start the service a2a where the space runs, and read its log");
  return notExecuted(ErrorCode.Unavailable, "the A2A server does not answer", next);
}

/**
 * With `name`, it throws unless that publication can be called. It tries for `waitMs`, unless no server is going to
 * start.
 */
export async function askServer(
  target: Target,
  call: Call,
  name: string | undefined,
  waitMs = 0,
): Promise<ServerStatus> {
  const timeoutMs = launcherStartsServer(target) === false ? 0 : waitMs;
  const ask = () => callBuiltin(call, A2A_CLUSTER, "status", { name }, { deadlineMs: DEADLINE_MS });
  try {
    return await retry({ retryIf: isUnreachable, delay: POLL_MS, timeoutMs }, ask);
  } catch (thrown) {
    const error = toCotalError(thrown);
    throw isNoRespondersError(error) || error.code === ErrorCode.DeadlineExceeded ? noServerError(target) : thrown;
  }
}

export const waitForServer = (target: Target, name: string | undefined): Promise<ServerStatus> =>
  withClient(target, operatorCredentials(target), ({ call }) => askServer(target, call, name, RESTART_MS));
