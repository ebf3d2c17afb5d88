/**
 * The HTTP routes at which managers register (§13.6). They authenticate the caller and forward to the authority plane.
 *
 * Invariants
 * 1. A person's manager registers only on the loopback listener, as the specification requires.
 * 2. Neither route needs the access secret, which would let its holder sign in as the development issuer's user.
 */
import { hash } from "node:crypto";
import { addBuiltinEndpoint } from "../../../shared/client/rpc/builtin-digests.ts";
import type { Call } from "../../../shared/client/rpc/caller.ts";
import { hasAuthorityEnded } from "../../../shared/protocol/ledger/authority-rows.ts";
import { ErrorCode, toCotalError } from "../../../shared/protocol/base/errors.ts";
import { EndpointName } from "../../../shared/protocol/endpoint/names.ts";
import { Face } from "../../../shared/protocol/endpoint/views.ts";
import {
  AUTHORITY_CLUSTER,
  AUTHORITY_DEADLINE_MS,
  AuthorityPath,
  EnvironmentRequest,
  ManagerRequest,
  type RegisterArgs,
  Registration,
} from "../../../shared/protocol/remote/authority-contract.ts";
import { ownerToken } from "../../../shared/trust/owner.ts";
import type { ConnectLimits } from "../edge/connect-limits.ts";
import type { FaceRoute } from "../edge/http.ts";
import type { IdentityProvider } from "../edge/idp.ts";
import { createInFlight } from "../edge/in-flight.ts";
import type { ProbingBudget } from "../edge/probing-budget.ts";
import { type FaceResponse, idTokenRejected, rateLimited, refusalOf, refuse } from "../edge/refusals.ts";
import type { Authority } from "../plane/authority-type.ts";

export type RegistrationRouteOptions = {
  readonly space: string;
  readonly ownerSecret: Uint8Array;
  readonly idp: IdentityProvider;
  readonly authority: Pick<Authority, "enrol">;
  readonly limits: ConnectLimits;
  readonly budget: ProbingBudget;
  readonly call: Call;
};

/** Concurrent requests per route and listener. Together they stay within the plane's limit per caller. */
const MAX_PEOPLE = 8;
const MAX_ENVIRONMENTS = 4;

export function registrationRoutes(options: RegistrationRouteOptions, face: Face): FaceRoute[] {
  addBuiltinEndpoint(EndpointName.Auth, AUTHORITY_CLUSTER);
  const route = (path: string, concurrency: number, register: typeof registerPerson): FaceRoute => {
    const inFlight = createInFlight(concurrency);
    const handle: FaceRoute["handle"] = async (body, peer) => {
      const { answer } = await inFlight.limitTotal(async () => ({
        answer: await register(options, body).catch(errorResponse),
      }));
      const isAnonymous = answer === MALFORMED || Reflect.get(answer.body, "code") === ErrorCode.Unauthenticated;
      return options.budget(answer, peer, !isAnonymous);
    };
    return { method: "POST", path, guarded: false, handle };
  };
  return [
    route(AuthorityPath.Manager, MAX_PEOPLE, face === Face.Loopback ? registerPerson : async () => LOOPBACK_ONLY),
    route(AuthorityPath.Environment, MAX_ENVIRONMENTS, registerEnvironment),
  ];
}

async function registerPerson(options: RegistrationRouteOptions, body: unknown): Promise<FaceResponse> {
  const parsed = ManagerRequest.safeParse(body).data;
  if (parsed?.space !== options.space) return MALFORMED;
  const { space: _, idToken, ...args } = parsed;
  const verified = await options.idp.verify(idToken);
  if (!verified.ok) return idTokenRejected(verified.fault);
  const { person } = verified;
  const who = { owner: ownerToken(options.ownerSecret, person.issuer, person.subject), actor: args.actor };
  const exceeded = options.limits.chargePrincipal(who);
  if (exceeded !== undefined) return rateLimited(exceeded);
  // This counts as a sign-in, and so extends the root credential on which the manager's logins depend.
  await options.authority.enrol(who, { by: "person", ...person, name: args.actor });
  return forward(options, { family: "manager-service", ...args, ...who });
}

async function registerEnvironment(options: RegistrationRouteOptions, body: unknown): Promise<FaceResponse> {
  const parsed = EnvironmentRequest.safeParse(body).data;
  if (parsed?.space !== options.space) return MALFORMED;
  const { space: _, bootstrapSecret, secret, ...args } = parsed;
  const digests = { bootstrapDigest: hash("sha256", bootstrapSecret), managerDigest: hash("sha256", secret) };
  return forward(options, { family: "environment-manager", ...args, ...digests });
}

async function forward({ call }: RegistrationRouteOptions, args: RegisterArgs): Promise<FaceResponse> {
  const { data } = await call(EndpointName.Auth, "manager-register", args, { deadlineMs: AUTHORITY_DEADLINE_MS });
  return { status: 200, body: Registration.parse(data) };
}

function errorResponse(thrown: unknown): FaceResponse {
  const error = toCotalError(thrown);
  // The listener's error handler logs internal errors and responds.
  if (error.code === ErrorCode.Internal) throw thrown;
  return { ...refusalOf(error), ...(hasAuthorityEnded(error) && { status: 410 }) };
}

const MALFORMED = refuse({
  code: ErrorCode.BadRequest,
  reason: "malformed",
  error: "the request has a missing or unknown field, or is for another space",
  next: "check the space's name, and that the manager and the space are the same version",
});

const LOOPBACK_ONLY = refuse({
  code: ErrorCode.PermissionDenied,
  reason: "view-face",
  error: "a manager can register only at the space's loopback exchange",
  next: "forward its port with ssh -L, and pass --register-at URL; see docs/guides/remote-manager.md",
});
