/** What the two routes of unattended services share: their options, finding the owner, and forwarding to the provisioner. */
import pLimit from "p-limit";
import { createKeyedQueue } from "../../../shared/core/async/keyed-queue.ts";
import { ErrorCode, Outcome, toCotalError } from "../../../shared/core/contract/errors.ts";
import { grantAdvice } from "../../../shared/core/contract/grant-advice.ts";
import type { Call } from "../../../shared/endpoints/client/caller.ts";
import { type Rate, createBuckets } from "../../../shared/endpoints/server/token-buckets.ts";
import { PERSON_ACTOR } from "../../../shared/identity/contract/people.ts";
import type { BearerScope, BearerSigner } from "../../../shared/identity/keys/bearer.ts";
import { ownerToken } from "../../../shared/identity/keys/owner.ts";
import type { LifecycleRef } from "../../../shared/identity/rows/runs.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import { DENIAL_STATUS, type Denied, denial } from "../../../shared/user-services/contract/http.ts";
import { readActor } from "../authority/actor-reads.ts";
import type { Authority } from "../authority/authority-type.ts";
import type { HttpRoute, Peer } from "../edge/http.ts";
import type { IdentityProvider } from "../edge/idp.ts";
import { createInFlight } from "../edge/in-flight.ts";
import type { ProbingBudget } from "../edge/probing-budget.ts";
import { type RouteResponse, idTokenRejected, refusalOf, retryLaterResponse } from "../edge/refusals.ts";

export type ServiceRouteOptions = {
  readonly space: string;
  /** The front account's public key. */
  readonly accountPublicKey: string;
  readonly ownerSecret: Uint8Array;
  readonly bearer: Omit<BearerScope, "nowSeconds"> & { readonly signer: BearerSigner };
  readonly sentinel: string;
  readonly servers: readonly string[] | undefined;
  readonly idp: IdentityProvider;
  readonly authority: Pick<Authority, "enrol" | "check">;
  readonly ledger: LedgerStore;
  readonly call: Call;
  /** The largest message that `call` can send, in bytes. */
  readonly maxPayload: () => number;
  readonly budget: ProbingBudget;
  /** Epoch milliseconds. */
  readonly now: () => number;
};

/** Concurrent requests per route and listener. */
const MAX_REQUESTS = 256;
const MAX_RATE_KEYS = 10_000;

export const deniedResponse = (body: Denied): RouteResponse => ({ status: DENIAL_STATUS[body.reason], body });

/** Adds the limits on concurrent and on failed requests. An error becomes a 503, because the request may be recorded. */
export function limitedHandler(
  { budget }: ServiceRouteOptions,
  handle: (body: unknown, peer: Peer) => Promise<RouteResponse>,
): HttpRoute["handle"] {
  const inFlight = createInFlight(MAX_REQUESTS);
  return async (body, peer) => {
    const { answer } = await inFlight.limitTotal(async () => ({ answer: await handle(body, peer).catch(incomplete) }));
    // Only a 400 or a 401 is counted, and neither follows a valid proof.
    return budget(answer, peer, false);
  };
}

function incomplete(thrown: unknown): RouteResponse {
  const error = toCotalError(thrown);
  // The listener's error handler logs internal errors and responds.
  if (error.code === ErrorCode.Internal) throw thrown;
  const body = { ...refusalOf(error).body, code: ErrorCode.Unavailable, outcome: Outcome.Unknown };
  return { status: 503, headers: { "retry-after": "1" }, body };
}

type Send = () => Promise<RouteResponse>;

/**
 * Returns a function that runs each owner's requests one at a time, and `concurrency` in all. Each `rateKey` has its own
 * rate limit. Requests that can take seconds need a separate queue, so that they do not delay renewals.
 */
export function createQueue(concurrency: number, rate: Rate) {
  const [inFlight, enqueue, limit] = [createInFlight(MAX_REQUESTS), createKeyedQueue(), pLimit(concurrency)];
  const buckets = createBuckets(rate, MAX_RATE_KEYS, () => performance.now());
  return async (owner: string, rateKey: string, send: Send): Promise<RouteResponse> => {
    const wait = buckets.wait(rateKey);
    if (wait > 0) return retryLaterResponse(wait, "too-frequent");
    buckets.take(rateKey);
    return (await inFlight.limitOwner(owner, async () => ({ answer: await enqueue(owner, () => limit(send)) }))).answer;
  };
}

export type Person = { readonly owner: string; readonly issuer: string; readonly subject: string };

export async function verifyPerson(options: ServiceRouteOptions, idToken: string): Promise<Person | RouteResponse> {
  const verified = await options.idp.verify(idToken);
  if (!verified.ok) return idTokenRejected(verified.fault);
  const { issuer, subject } = verified.person;
  return { owner: ownerToken(options.ownerSecret, issuer, subject), issuer, subject };
}

/** Signs the person in as `cli`, which must have a grant already. */
export async function signInAsOwner(
  { ledger, authority }: ServiceRouteOptions,
  { owner, issuer, subject }: Person,
): Promise<LifecycleRef | Denied> {
  const who = { owner, actor: PERSON_ACTOR };
  const row = (await readActor(ledger, who))?.value;
  if (row?.state !== "active" || row.kind !== "interactive") {
    const next = `run cotal login, or ${grantAdvice(who, "capability", "approve")}`;
    return denial("permission-denied", `your actor ${PERSON_ACTOR} has no grant in this space`, next);
  }
  const { uid } = await authority.enrol(who, { by: "person", issuer, subject, name: PERSON_ACTOR });
  return { ...who, uid };
}
