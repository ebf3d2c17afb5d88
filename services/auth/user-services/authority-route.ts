/**
 * `/service-endpoint-authority` (§13.1), at which an unattended service registers and renews its tokens.
 *
 * Invariants
 * 1. The proof in the body is the only credential, on either listener. It is not forwarded.
 * 2. A service's token acts only for the registration in its witness.
 * 3. Tokens expire at times that are fixed when the request arrives. They are signed only if the instance could log in.
 */
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { limitLifetime } from "../../../shared/core/keys/lifetimes.ts";
import { callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { publishedKeys } from "../../../shared/identity/keys/bearer.ts";
import {
  type AuthorityAnswer,
  AuthorityEnvelope,
  type AuthorityInfo,
  type AuthorityRequest,
  DENIAL_STATUS,
  FORWARD_DEADLINE_MS,
  MAX_AUTHORITY_BODY_BYTES,
  PROOFS_OF,
  type Proved,
  SERVICE_HTTP_CLUSTER,
  ServicePath,
  denial,
} from "../../../shared/user-services/contract/http.ts";
import type { Witness } from "../../../shared/user-services/rows.ts";
import type { HttpRoute } from "../edge/http.ts";
import { requireInstance } from "../edge/instance-admission.ts";
import { type RouteResponse, malformedBody, refuse } from "../edge/refusals.ts";
import { requireLoginOf } from "./admission.ts";
import { type ServiceRouteOptions, createQueue, limitedHandler, signInAsOwner, verifyPerson } from "./forwarding.ts";
import { type TokenKind, maxSecondsOf, signServiceToken, verifyServiceToken } from "./tokens.ts";

/** An owner's 32 services can each poll for their approval every few seconds. */
const OWNER_RATE = { burst: 600, perMinute: 600 };
/** Per instance, which renews about twice a minute. */
const SERVICE_RATE = { burst: 120, perMinute: 60 };
const MAX_FORWARDED = { byOwners: 4, byServices: 8 };

export function authorityRoutes(options: ServiceRouteOptions): HttpRoute[] {
  const forOwner = createQueue(MAX_FORWARDED.byOwners, OWNER_RATE);
  const forService = createQueue(MAX_FORWARDED.byServices, SERVICE_RATE);
  const handle = async (body: unknown): Promise<RouteResponse> => {
    const iat = Math.floor(options.now() / 1000);
    const parsed = AuthorityEnvelope.safeParse(body);
    if (!parsed.success) return malformedBody(parsed.error);
    const { proof, request } = parsed.data;
    if (!PROOFS_OF[request.operation].includes(proof.kind)) return wrongProof(request);
    if (request.space !== options.space || request.accountPublicKey !== options.accountPublicKey) return OTHER_SPACE;
    const send = async (proved: Proved) => respond(request, await forward(options, proved, request, iat));
    if (proof.kind === "idp") {
      const person = await verifyPerson(options, proof.token);
      if ("status" in person) return person;
      return forOwner(person.owner, person.owner, async () => {
        const signedIn = await signInAsOwner(options, person);
        return "state" in signedIn ? respond(request, signedIn) : send({ kind: "owner", person: signedIn });
      });
    }
    const verified = verifyServiceToken(proof.kind, proof.token, { ...options.bearer, nowSeconds: iat });
    if (verified.fault !== undefined) return invalidProof(proof.kind, verified.fault);
    const { witness } = verified;
    if ("witness" in request && canonicalDigest(request.witness) !== canonicalDigest(witness))
      return respond(request, OTHER_WITNESS);
    return forService(witness.owner, witness.instanceId, () => send({ kind: "service", witness }));
  };
  const route = { path: ServicePath.Authority, guarded: false };
  return [
    { ...route, method: "GET", handle: () => ({ status: 200, body: infoOf(options) }) },
    { ...route, method: "POST", maxBodyBytes: MAX_AUTHORITY_BODY_BYTES, handle: limitedHandler(options, handle) },
  ];
}

function infoOf({ space, accountPublicKey, bearer, now }: ServiceRouteOptions): AuthorityInfo {
  const keys = publishedKeys(bearer.keys, now() / 1000).map(({ kty, crv, kid, x }) => ({ kty, crv, kid, x }));
  return { v: 1, kind: "service-endpoint-authority-info", space, accountPublicKey, issuer: bearer.issuer, keys };
}

function respond({ operation, requestId }: AuthorityRequest, answer: AuthorityAnswer): RouteResponse {
  const body = { v: 1, operation, requestId, ...answer };
  if (answer.state === "denied") return { status: DENIAL_STATUS[answer.reason], body };
  return { status: answer.state === "approval-required" ? 202 : 200, body };
}

/** Leaves room for the envelope of the forwarded request. */
const ENVELOPE_BYTES = 4096;

async function forward(
  options: ServiceRouteOptions,
  proved: Proved,
  request: AuthorityRequest,
  iat: number,
): Promise<AuthorityAnswer> {
  const maxBytes = options.maxPayload() - ENVELOPE_BYTES;
  if (Buffer.byteLength(JSON.stringify(request)) > maxBytes) {
    const next = "use smaller schemas, or ask the operator to raise the broker's max_payload";
    return denial("contract-invalid", `the request exceeds the ${maxBytes} bytes that the broker can carry`, next);
  }
  const args = { proved, request };
  const answer = await callBuiltin(options.call, SERVICE_HTTP_CLUSTER, "service-instance", args, {
    deadlineMs: FORWARD_DEADLINE_MS,
  });
  return answer.state === "renewed" ? issueTokens(options, answer.witness, iat).catch(denialOfLogin) : answer;
}

async function issueTokens(options: ServiceRouteOptions, witness: Witness, iat: number): Promise<AuthorityAnswer> {
  const { bearer, sentinel, servers } = options;
  const login = await requireLoginOf(options.ledger, witness);
  const { expires } = await requireInstance(options, login, { isUnattended: true });
  const expiryOf = (kind: TokenKind): number => iat + limitLifetime(maxSecondsOf(kind));
  const [accessExpiresAt, renewalExpiresAt] = [Math.min(expiryOf("access"), expires), expiryOf("renewal")];
  if (accessExpiresAt * 1000 <= options.now())
    return denial("expired", "the access token expired before it could be issued", "repeat the request");
  return {
    state: "credential",
    witness,
    accessToken: signServiceToken("access", witness, { iat, exp: accessExpiresAt }, bearer),
    accessExpiresAt,
    renewalProof: signServiceToken("renewal", witness, { iat, exp: renewalExpiresAt }, bearer),
    renewalExpiresAt,
    sentinel,
    servers: servers && [...servers],
  };
}

function denialOfLogin(thrown: unknown): AuthorityAnswer {
  if (!(thrown instanceof CotalError)) throw thrown;
  const { code, message } = thrown;
  if (code === ErrorCode.PermissionDenied) return denial("permission-denied", message, "see cotal service list");
  if (code === ErrorCode.Expired) return denial("stale-witness", message, "stop, or register again");
  throw thrown;
}

const wrongProof = ({ operation }: AuthorityRequest): RouteResponse =>
  refuse({
    code: ErrorCode.BadRequest,
    reason: "proof-kind",
    error: `${operation} does not accept this kind of proof`,
    next: `send a proof of the kind ${PROOFS_OF[operation].join(" or ")}`,
  });

const invalidProof = (kind: TokenKind, fault: string): RouteResponse =>
  refuse({
    code: ErrorCode.Unauthenticated,
    reason: `proof-${fault}`,
    error: `the ${kind} proof is not valid (${fault})`,
    next: kind === "access" ? "get a new access token with renew" : "send activate with the owner's ID token",
  });

const OTHER_SPACE = refuse({
  code: ErrorCode.BadRequest,
  reason: "other-space",
  error: "the request names another space or account",
  next: `copy space and accountPublicKey from GET ${ServicePath.Authority}`,
});

const OTHER_WITNESS = denial("permission-denied", "the proof is for another witness", "send the proof's own witness");
