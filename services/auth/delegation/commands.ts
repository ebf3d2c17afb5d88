/**
 * Serves the commands for sessions, handles and the mode `exact`, and periodically closes sessions that have ended. The commands
 * and the sweep work only while this process is the primary.
 */
import { repeat } from "../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import type { Log } from "../../../shared/daemon/process/log.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/grammar.ts";
import { DELEGATION_CLUSTER } from "../../../shared/delegation/contract/commands.ts";
import { fullIdOf, leafOf, parseChain } from "../../../shared/delegation/contract/handles.ts";
import { MAX_SESSION_SECONDS } from "../../../shared/delegation/contract/sessions.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import { createBuckets } from "../../../shared/endpoints/server/token-buckets.ts";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import { restrictTo } from "../managed/commands.ts";
import { assertPrimary } from "../authority/dependencies.ts";
import type { DelegationDeps } from "./dependencies.ts";
import { issue, list, redeem, revoke } from "./handles.ts";
import { offerSession } from "./offers.ts";
import { closeSession, openSession, sweepSessions } from "./sessions.ts";
import { certifyKey, createHandleKeys, createSessionKeys } from "./signers.ts";
import { type SpaceScope, stopSignal } from "../../../shared/daemon/scope.ts";
import { EXACT_ISSUE_CLUSTER } from "../../../shared/delegation/contract/exact.ts";
import { recordExact } from "../../../shared/delegation/server/exact.ts";
import { type Caller, dotForm } from "../../../shared/core/contract/principals.ts";

const SWEEP_MS = pollInterval(15_000);
/** Per actor and command. Most of these commands write permanent rows. */
const RATE = { burst: 120, perMinute: 60 };
const MAX_RATE_KEYS = 10_000;

export function startDelegation(scope: SpaceScope, deps: DelegationDeps): HandlerTable {
  const { log } = scope;
  void sweepUntilStopped(deps, log, stopSignal(scope));
  // Rejects every caller but the manager daemon, and runs calls with the same key (second argument) one at a time.
  const forManager = restrictTo(deps, EndpointName.Manager);
  const forEdge = restrictTo(deps, EndpointName.Auth);
  const keyFor = createHandleKeys(deps);
  const sessionKeyFor = createSessionKeys(deps);
  const enqueueOffer = createKeyedQueue();
  const admit = rateLimiter(deps);
  const handlers = handlersOf(DELEGATION_CLUSTER, {
    // Registers the manager's key as a trust anchor, so that the manager can sign grants for attach sessions.
    "session-signer": ({ publicKey }, { caller }) =>
      forManager(caller, publicKey, () =>
        certifyKey(deps, caller, publicKey, {
          role: "sessions",
          names: [EndpointName.Manager],
          artifactSeconds: MAX_SESSION_SECONDS,
        }),
      ),
    "session-open": async (args, { caller }) => {
      await admit({ uid: args.grant.holder.lifecycleUid }, "open sessions");
      // One at a time per manager, because each rewrites the manager's gate by compare-and-set and they would conflict.
      return forManager(caller, caller.uid, () => openSession(deps, caller, args));
    },
    "session-offer": async (args, { caller, from }) => {
      await admit(caller, "offer sessions");
      // One at a time per host, for the same reason.
      const offer = await enqueueOffer(caller.uid, () => offerSession(deps, sessionKeyFor, caller, args));
      const { sessionId, endpoint, holder } = offer.grant;
      log.info("Opened a session", { sessionId, endpoint, by: from, to: holder.id });
      return offer;
    },
    "session-close": async ({ sessionId, servedBy }, { caller }) => {
      await assertPrimary(deps);
      await closeSession(deps, caller, sessionId, servedBy);
      return {};
    },
    // Without a party, this closes as the auth service, which like the operator may close any session.
    "session-close-forwarded": ({ sessionId, party }, { caller }) =>
      forEdge(caller, sessionId, async () => {
        await closeSession(deps, party === undefined ? caller : { principal: party, uid: party.uid }, sessionId);
        return {};
      }),
    "handle-issue": async (args, { caller, from }) => {
      await admit(caller, "issue handles");
      const handle = await issue(deps, keyFor, caller, args);
      log.info("Issued a handle", { id: fullIdOf(leafOf(parseChain(handle))), by: from, to: args.to });
      return { handle };
    },
    "handle-redeem": async ({ handle, userKey }, { caller }) => {
      await admit(caller, "redeem handles");
      return { sentinel: await redeem(deps, caller, handle, userKey) };
    },
    "handle-revoke": async (args, { caller, from }) => {
      await admit(caller, "revoke handles");
      await revoke(deps, caller, args);
      log.info("Revoked a handle", { id: args.id, by: from });
      return {};
    },
    "handle-list": async (_args, { caller }) => {
      await admit(caller, "list handles");
      return { handles: await list(deps, caller) };
    },
  });
  return { ...handlers, ...exactHandlers(deps, log) };
}

function exactHandlers(deps: DelegationDeps, log: Log): HandlerTable {
  return handlersOf(EXACT_ISSUE_CLUSTER, {
    "exact-issue": async (args, { from }) => {
      await assertPrimary(deps);
      const permit = await recordExact(deps, args);
      const { endpoint, command, holder, target, userKey, expires } = permit;
      log.info("Issued an exact credential", {
        endpoint,
        command,
        by: from,
        to: dotForm(holder),
        target: dotForm(target),
      });
      return { ...permit, jwt: deps.sentinel({ principal: holder, uid: holder.uid }, userKey, expires) };
    },
  });
}

function rateLimiter(deps: DelegationDeps): (caller: Pick<Caller, "uid">, action: string) => Promise<void> {
  const buckets = createBuckets(RATE, MAX_RATE_KEYS, () => performance.now());
  return ({ uid }, action) => {
    const key = `${uid} ${action}`;
    if (buckets.wait(key) > 0)
      throw notExecuted(
        ErrorCode.ResourceExhausted,
        `an actor may ${action} ${RATE.perMinute} times a minute`,
        "try again shortly",
      );
    buckets.take(key);
    return assertPrimary(deps);
  };
}

async function sweepUntilStopped(deps: DelegationDeps, log: Log, stopping: AbortSignal): Promise<void> {
  const onError = (err: unknown): void => log.warn("Could not close ended sessions; retrying later", { err });
  await repeat({ delay: SWEEP_MS, signal: stopping, onError }, async () => {
    const errors = deps.isPrimary() ? await sweepSessions(deps) : [];
    if (errors.length > 0) throw errors[0];
  });
}
