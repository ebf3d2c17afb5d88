/**
 * Asks the delivery service to enforce a revocation, by closing connections or removing stored copies (§13.1).
 * Its verdict on a principal is `gone` if no connection remains, and `live` if one does.
 * In each function, `getCall()` returns `undefined` until this service has connected.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { PrincipalConnections } from "../core/broker/cluster/principal-connections.ts";
import { CotalError, ErrorCode } from "../core/contract/errors.ts";
import type { Principal } from "../core/contract/principals.ts";
import {
  AclSweptAnswer,
  CONNECTION_CHECK_DEADLINE_MS,
  MAX_PRINCIPALS_PER_REQUEST,
  type PrincipalVerdict,
  ACL_SWEEP_WAIT_MS,
} from "../messaging/contract/delivery-shapes.ts";
import { EndpointName } from "../endpoints/contract/wire/grammar.ts";
import { type Call, callBuiltin } from "../endpoints/client/caller.ts";
import { DELIVERY_CLUSTER } from "../messaging/contract/delivery.ts";
import type { DeliveryCommand } from "../endpoints/client/builtin-digests.ts";

type ConnectionsOf = (principal: Principal) => Promise<PrincipalConnections>;

/** For a principal that may reconnect: closes its current connections, and returns true if none of those survived. */
export function disconnectViaDelivery(getCall: () => Call | undefined): (principal: Principal) => Promise<boolean> {
  const evict = createEvictor(getCall);
  return async (principal) => {
    const verdict = await evict(principal);
    return verdict?.state === "gone" || verdict?.survived === 0;
  };
}

/**
 * Checks that the stored copies forbidden by this revision of a read list are gone. An error or timeout gives false.
 */
export function checkSweptViaDelivery(
  getCall: () => Call | undefined,
): (principal: Principal, uid: string, revision: number) => Promise<boolean> {
  return async ({ owner, actor }, uid, revision) => {
    const args = { owner, actor, uid, revision };
    const options = { deadlineMs: 2 * ACL_SWEEP_WAIT_MS };
    try {
      const answer = await getCall()?.(EndpointName.Delivery, "acl-swept" satisfies DeliveryCommand, args, options);
      return AclSweptAnswer.safeParse(answer?.data).data?.swept === true;
    } catch (thrown) {
      if (thrown instanceof CotalError) return false;
      throw thrown;
    }
  };
}

/**
 * For a principal that must stay disconnected: closes its connections and reports whether it has any now. `none`
 * requires a complete scan that began after logins in progress had time to finish. If the delivery service gives no
 * definite answer, the caller's own `scan` decides.
 */
export function evictViaDelivery(
  getCall: () => Call | undefined,
  scan: ConnectionsOf,
  batching?: Batching,
): ConnectionsOf {
  const evict = createEvictor(getCall, batching);
  return async (principal) => {
    const verdict = await evict(principal);
    if (verdict?.state === "gone") return { kind: "none" };
    if (verdict?.state === "live") return { kind: "some", count: Math.max(1, verdict.found - verdict.closed) };
    const scanned = await scan(principal);
    if (scanned.kind !== "unknown") return scanned;
    if (verdict?.why !== undefined) return { ...INCONCLUSIVE, why: verdict.why };
    // Only the delivery service can scan a cluster.
    return scanned.code === ErrorCode.Unimplemented ? NO_VERDICT : scanned;
  };
}

const NO_VERDICT = {
  kind: "unknown",
  code: ErrorCode.Unavailable,
  why: "the delivery service, which checks a cluster's connections, did not answer",
  next: "try again; if it still fails, run cotal doctor",
} as const;

const INCONCLUSIVE = {
  kind: "unknown",
  isPartialScan: true,
  code: ErrorCode.Unavailable,
  next: "start every server of the broker and retry; the operation resumes where it stopped",
} as const;

/**
 * Every request makes the delivery service scan all connections, and the broker verify each one's JWT. So while
 * `maxSingle` single-principal requests are in progress, further principals are collected for `delayMs`.
 */
type Batching = { readonly maxSingle: number; readonly delayMs: number };

function createEvictor(
  getCall: () => Call | undefined,
  { maxSingle, delayMs }: Batching = { maxSingle: 4, delayMs: 500 },
): (who: Principal) => Promise<PrincipalVerdict | undefined> {
  let singleRequests = 0;
  let batch: { readonly principals: Principal[]; readonly verdicts: Promise<PrincipalVerdict[]> } | undefined;
  const send = (who: Principal): Promise<PrincipalVerdict[]> => {
    if (singleRequests < maxSingle) {
      singleRequests += 1;
      return requestEviction(getCall(), [who]).finally(() => (singleRequests -= 1));
    }
    if (batch === undefined || batch.principals.length === MAX_PRINCIPALS_PER_REQUEST) {
      const principals: Principal[] = [];
      const verdicts = sleep(delayMs).then(() => {
        if (batch?.principals === principals) batch = undefined;
        return requestEviction(getCall(), principals);
      });
      batch = { principals, verdicts };
    }
    batch.principals.push(who);
    return batch.verdicts;
  };
  return async ({ owner, actor }) =>
    (await send({ owner, actor })).find((verdict) => verdict.owner === owner && verdict.actor === actor);
}

/** Returns no verdicts if the delivery service does not answer. */
async function requestEviction(call: Call | undefined, principals: readonly Principal[]): Promise<PrincipalVerdict[]> {
  if (call === undefined) return [];
  try {
    const options = { deadlineMs: CONNECTION_CHECK_DEADLINE_MS };
    return (await callBuiltin(call, DELIVERY_CLUSTER, "evict-principals", { principals }, options)).principals;
  } catch (thrown) {
    if (thrown instanceof CotalError) return [];
    throw thrown;
  }
}
