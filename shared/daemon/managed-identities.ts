/**
 * Clients with which the manager and the workflow host ask the auth service for the identities of agents and runs.
 * Requests are retried for a while if the service is busy or unreachable.
 */
import { createHash, randomBytes } from "node:crypto";
import pLimit from "p-limit";
import { retry } from "../core/async/retry.ts";
import { pause } from "../core/async/wait.ts";
import type { Connection } from "../core/broker/connection/connect.ts";
import { type Call, callBuiltin } from "../endpoints/client/caller.ts";
import { mayRetryCall } from "../endpoints/client/retry.ts";
import * as shape from "../identity/contract/managed-identities.ts";
import { inboxPrefix } from "../core/contract/broker-subjects.ts";
import { type CotalError, ErrorCode, toCotalError } from "../core/contract/errors.ts";
import { generateNonce } from "../core/contract/principals.ts";
import { expiryOf } from "../core/keys/nats-jwt.ts";
import { newKey } from "../core/keys/keys.ts";
import { isStoreFull } from "../core/broker/errors.ts";
import {
  IDENTITY_RETENTION_CLUSTER,
  type PruneIdentitiesAnswer,
  type PruneIdentitiesArgs,
} from "../spaces/contract/retention.ts";
import { isOverQuota } from "./retention.ts";
import { AUTH_CLUSTER } from "../identity/contract/commands.ts";
import type { Answer, BuiltinCluster } from "../endpoints/contract/builtin.ts";
import type { CommandName } from "../endpoints/contract/schema/declare.ts";
import { DEFAULT_DEADLINE_MS } from "../endpoints/contract/wire/envelope.ts";

const DEADLINE_MS = 30_000;
/** The auth service's default limit per caller and command. */
const CONCURRENCY = 16;

/** The first attempt at a quick command is short, because it may have gone to a primary that is being replaced. */
const QUICK_ATTEMPT_MS = 4000;
const BACKOFF = { baseMs: 250, capMs: 2000, jitter: 1 };

function client<C extends BuiltinCluster, N extends CommandName<C>>(
  call: Call,
  cluster: C,
  command: N,
  firstAttemptMs = DEFAULT_DEADLINE_MS,
) {
  const limit = pLimit(CONCURRENCY);
  // These commands are as safe to repeat as a read.
  const retryIf = (error: CotalError): boolean =>
    mayRetryCall(error, "read") && !isOverQuota(error) && !isStoreFull(error) && !shape.isNameAwaitingBroker(error);
  const policy = { retryIf, delay: BACKOFF, timeoutMs: DEADLINE_MS, isTimeoutStrict: true, wrapsErrors: true };
  return (args: object): Promise<Answer<C, N>> =>
    limit(() =>
      retry(policy, (retries) => {
        const deadlineMs = Math.min(firstAttemptMs * (retries + 1), DEFAULT_DEADLINE_MS);
        return callBuiltin(call, cluster, command, args, { deadlineMs });
      }),
    );
}

/** Generates an agent secret. Store it before enrolling, so that a retry after a crash finds the same lifecycle. */
export function newAgentSecret(): { readonly secret: string; readonly secretDigest: string } {
  const secret = randomBytes(32).toString("base64url");
  return { secret, secretDigest: createHash("sha256").update(secret).digest("hex") };
}

export type AgentIdentities = {
  /** Throws `conflict` if the name is in use, and `permission-denied` if its grant would exceed its spawner's. */
  readonly enrol: (args: shape.AgentEnrolArgs) => Promise<shape.EnrolledAgent>;
  /** Returns the agent's current lifecycle, which is a new one after a restore. Throws `not-found` if it is revoked. */
  readonly resume: (agent: shape.AgentRef) => Promise<shape.EnrolledAgent>;
  /** Closes the agent's connections and advances its epoch, in about 4 seconds. Its processes must have ended. */
  readonly takeOver: (agent: shape.AgentRef) => Promise<{ readonly epoch: number }>;
  /** Resolves once logins are denied. The auth service finishes the retirement by itself. */
  readonly retire: (agent: shape.AgentRef) => Promise<unknown>;
};

/** Throws `permission-denied` if the new permissions would exceed those of the agent's parent. */
export const regrantAgent = (call: Call): ((args: shape.AgentRegrantArgs) => Promise<unknown>) =>
  client(call, AUTH_CLUSTER, "agent-regrant");

export function agentIdentities(call: Call): AgentIdentities {
  return {
    enrol: client(call, AUTH_CLUSTER, "agent-enrol"),
    resume: client(call, AUTH_CLUSTER, "agent-resume"),
    takeOver: client(call, AUTH_CLUSTER, "agent-takeover"),
    retire: client(call, AUTH_CLUSTER, "agent-retire"),
  };
}

export type RunLogin = Awaited<ReturnType<typeof logIn>>;

export type RunIdentities = {
  readonly admit: (args: shape.RunAdmitArgs) => Promise<shape.AdmittedRun>;
  /**
   * With `takeoverId`, returns the login for the run's journal; without it, the login with which the run acts.
   * Throws `permission-denied` if the run is retired or its starter may no longer run workflows.
   */
  readonly login: (run: Pick<shape.RunLoginArgs, "runId" | "takeoverId">) => Promise<RunLogin>;
  /** Close the run's connections first. Resolves once logins and spawns are denied. */
  readonly retire: (run: shape.RunRef) => Promise<unknown>;
  /** Removes the ledger rows of a retired run, and of those of its agents that are retired. */
  readonly prune: (args: PruneIdentitiesArgs) => Promise<PruneIdentitiesAnswer>;
};

export function runIdentities(call: Call): RunIdentities {
  const requestJwt = client(call, AUTH_CLUSTER, "run-login", QUICK_ATTEMPT_MS);
  // All runs share the key, so each has one ledger row per host process, however often it logs in.
  const user = newKey("user");
  return {
    admit: client(call, AUTH_CLUSTER, "run-admit", QUICK_ATTEMPT_MS),
    login: (run) => logIn(user.sign, (inboxNonce) => requestJwt({ ...run, userKey: user.publicKey, inboxNonce })),
    retire: client(call, AUTH_CLUSTER, "run-retire", QUICK_ATTEMPT_MS),
    prune: client(call, IDENTITY_RETENTION_CLUSTER, "run-identity-prune"),
  };
}

type Closable = Pick<Connection, "close"> & { readonly closed: Promise<unknown> };

async function logIn(
  sign: (nonce: Uint8Array) => Uint8Array,
  requestJwt: (inboxNonce: string) => Promise<shape.RunLoginAnswer>,
) {
  const inboxNonce = generateNonce(randomBytes);
  let issued = await requestJwt(inboxNonce);
  const { owner, actor, uid } = issued;
  const renew = async (connection: Closable, closed: AbortSignal): Promise<void> => {
    for (;;) {
      await pause((issued.lifeSeconds * 1000) / 4, closed);
      if (closed.aborted) return;
      try {
        issued = await requestJwt(inboxNonce);
      } catch (error) {
        if (toCotalError(error).code === ErrorCode.PermissionDenied) return connection.close();
      }
    }
  };
  return {
    me: { principal: { owner, actor }, uid },
    authenticator: { jwt: () => issued.jwt, sign, expires: () => expiryOf(issued.jwt) },
    inboxPrefix: inboxPrefix(uid, inboxNonce),
    /** Renews the JWT until the connection closes, and closes it if a renewal is denied. */
    renewWhileOpen: (connection: Closable): void => {
      const closed = new AbortController();
      void connection.closed.then(() => closed.abort());
      void renew(connection, closed.signal);
    },
  };
}
