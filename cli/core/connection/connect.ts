/**
 * Turns connection failures into errors that name the address or credential and suggest a fix.
 *
 * Invariants
 * 1. An unreachable or unresponsive broker is reported as `unavailable`.
 * 2. The advice to start the space is given only for a local space, not if the user specified a server.
 */
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { isExchangeError } from "../../../shared/identity/client/exchange.ts";
import type { SessionCredentials } from "../../../shared/identity/client/identity.ts";
import { CotalError, ErrorCode, Outcome, toCotalError } from "../../../shared/core/contract/errors.ts";
import { readCredsFile } from "../../../shared/identity/keys/creds.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { runningStack } from "../../../shared/local/stack-record.ts";
import { wakeSpace } from "../../../shared/local/wake.ts";
import type { Target } from "./target.ts";
import { containerAdvice, deploymentOf, setupCommand } from "../../../shared/core/keys/deployment.ts";

/** Records a use of the space, and wakes it if it sleeps. Only a target on the local broker has a known auth mode. */
export async function wakeTarget(target: Target): Promise<void> {
  if (target.auth !== undefined) await wakeSpace(target);
}

/** Calls `connect`. Without `credentials`, a rejected login is rethrown with no added advice. */
export async function withConnectAdvice<T>(
  target: Target,
  connect: () => Promise<T>,
  credentials?: SessionCredentials,
): Promise<T> {
  try {
    return await connect();
  } catch (thrown) {
    const error = toCotalError(thrown);
    if (isExchangeError(error)) throw error;
    switch (error.code) {
      case ErrorCode.DeadlineExceeded:
      case ErrorCode.Unavailable:
        throw unreachableError(target, error);
      case ErrorCode.Unauthenticated:
        throw credentials === undefined ? error : rejectedLoginError(target, credentials, error);
      default:
        throw thrown;
    }
  }
}

/** The error for when no local space is running and no server was given. */
export function notRunningError(state: string, cause?: unknown): CotalError {
  return new CotalError(ErrorCode.Unavailable, `no space is running in ${state}`, {
    outcome: Outcome.NotExecuted,
    next:
      deploymentOf(state) === "local"
        ? "start it with cotal up, or select a running space with --state DIR"
        : "this space runs in containers; set COTAL_SERVER to its broker's address, and check it with cotal doctor",
    ...(cause === undefined ? {} : { cause }),
  });
}

function unreachableError(target: Target, cause: CotalError): CotalError {
  const { state, server, hasExplicitServer } = target;
  const isRunning = runningStack(state) !== undefined;
  if (!hasExplicitServer && !isRunning) return notRunningError(state, cause);
  return new CotalError(ErrorCode.Unavailable, `cannot connect to ${server}: ${cause.message}`, {
    outcome: Outcome.NotExecuted,
    next: hasExplicitServer
      ? (containerAdvice("broker", state) ?? "check the address, and that the space is running there")
      : "run cotal status to see which service is down; the launcher restarts it automatically",
    details: cause.details,
    cause,
  });
}

/** Explains a rejected login: which credential was used and how to replace it. */
export function rejectedLoginError(target: Target, credentials: SessionCredentials, cause: CotalError): CotalError {
  const loginError = (message: string, next: string): CotalError =>
    new CotalError(ErrorCode.Unauthenticated, message, { outcome: Outcome.NotExecuted, next, cause });
  const { server } = target;
  if (credentials.kind === "open") {
    return loginError(`${server} requires a credential`, "create one with cotal mint and pass it with --creds FILE");
  }
  if (credentials.kind !== "static" || !("file" in credentials)) return cause;
  const { file } = credentials;
  const expiresAt = expiryOf(file);
  const message =
    expiresAt === undefined || expiresAt > Date.now()
      ? `${server} rejected the credential ${file}: it was revoked or belongs to another broker, or an overloaded machine took over two seconds to log in`
      : `the credential ${file} expired at ${new Date(expiresAt).toISOString()}`;
  return loginError(message, replacementAdvice(target, file));
}

/** Says how to renew the operator's credential. That needs the operator key, which this state directory may lack. */
export function operatorRenewalAdvice({ state, space }: Pick<Target, "state" | "space">): string {
  if (deploymentOf() === "kubernetes") return `renew it with ${setupCommand()}`;
  return existsSync(trustPaths(state).operatorKey) && deploymentOf() === "local"
    ? `renew it with cotal space add ${space}, or restart with cotal up`
    : "renew it on the machine that has the space's keys; in containers: docker compose up -d --no-recreate && deploy/desk";
}

function replacementAdvice({ state, space }: Target, file: string): string {
  const paths = trustPaths(state);
  if (file === paths.operatorCreds(space)) return operatorRenewalAdvice({ state, space });
  if (dirname(file) === paths.agents(space)) return "remove the file; --as will then create a new one";
  return "ask the operator for a new one (cotal mint)";
}

/** The credential's expiry in epoch milliseconds, if known. */
function expiryOf(file: string): number | undefined {
  try {
    const { expires } = readCredsFile(file).view;
    return expires === undefined ? undefined : expires * 1000;
  } catch {
    // The connection attempt has already reported an unreadable file.
    return undefined;
  }
}
