/**
 * Names the daemon that a check got no answer from. Only a request shows whether a daemon is up: the registry still
 * lists one that was killed, and not yet one that has just started.
 */
import { runningStack } from "../../../shared/local/stack-record.ts";
import { type CotalError, ErrorCode, isUnreachable, notExecuted } from "../../../shared/core/contract/errors.ts";
import { DAEMONS, type DaemonName } from "../../../shared/identity/keys/daemons.ts";
import { containerAdvice, deploymentOf, deploysDaemon } from "../../../shared/core/keys/deployment.ts";
import type { CommandClient } from "../../core/connection/operator.ts";
import type { Target } from "../../core/connection/target.ts";
import { retryWhileRegistering, waitForLocalDaemon } from "../../core/connection/wait-for-space.ts";
import { toDisplayError } from "../../core/output/system-errors.ts";
import { isExchangeError } from "../../../shared/identity/client/exchange.ts";

export type OptionalDaemon = "manager" | "workflow" | "serving";

const PROBE_MS = 2000;

export const isLaunched = ({ state, server }: Target): boolean => runningStack(state)?.server === server;

export function silentError(target: Target, daemon: DaemonName): CotalError {
  // Outside `cotal up`, the auth service runs as several processes.
  const isPrimary = daemon === "auth" && !isLaunched(target);
  const [title, service] = isPrimary ? ["primary auth process", "auth-plane"] : [DAEMONS[daemon].title, daemon];
  const next = isLaunched(target)
    ? `read ${target.state}/logs/${daemon}.log`
    : (containerAdvice(service, target.state) ?? `start the service ${service} where the space runs, and read its log`);
  return notExecuted(ErrorCode.Unavailable, `the ${title} does not answer`, next);
}

/** For a daemon that every space needs. Under `cotal up`, the check of the launcher's processes names it instead. */
export async function withCoreDaemon<T>(target: Target, daemon: DaemonName, check: () => Promise<T>): Promise<T> {
  try {
    return await check();
  } catch (thrown) {
    throw isUnreachable(thrown) && !isLaunched(target) ? silentError(target, daemon) : thrown;
  }
}

/** Returns undefined if the space does not use the daemon, and throws if it does but gets no answer. */
export async function withDaemon<T>(
  target: Target,
  client: Pick<CommandClient, "endpoints">,
  daemon: OptionalDaemon,
  check: () => Promise<T>,
): Promise<T | undefined> {
  await waitForLocalDaemon(target, daemon);
  try {
    return await retryWhileRegistering(target, daemon, check);
  } catch (thrown) {
    if (!isUnreachable(thrown)) throw thrown;
    if (!(await isUsed(target, client, daemon))) return undefined;
    // A check also calls other daemons, such as the delivery service for the registry.
    const isUp = (await client.endpoints.describe(daemon, PROBE_MS).catch(() => undefined)) !== undefined;
    throw isUp ? thrown : silentError(target, daemon);
  }
}

async function isUsed(target: Target, client: Pick<CommandClient, "endpoints">, daemon: DaemonName): Promise<boolean> {
  if (isLaunched(target)) return runningStack(target.state)?.daemons?.includes(daemon) === true;
  // The delivery service reads the registry, also for the check that failed. If it is down, the daemon may well be up.
  const registered = await withCoreDaemon(target, "delivery", () => client.endpoints.endpoints(daemon));
  // A daemon that the deployment runs but that has never registered has failed to start.
  return registered.length > 0 || deploysDaemon(daemon, target.state);
}

/** In containers, an exchange that cannot be reached means that `auth-edge` is down, or the proxy in front of it. */
export function withEdgeAdvice({ state }: Target, thrown: unknown): CotalError {
  const error = toDisplayError(thrown);
  const next = containerAdvice("auth-edge", state);
  if (next === undefined || !isExchangeError(error) || error.code !== ErrorCode.Unavailable) return error;
  const viaProxy =
    deploymentOf() === "local" ? "; from the host, also read docker compose logs proxy; it forwards sign-ins" : "";
  return notExecuted(error.code, error.message, next + viaProxy);
}
