/**
 * `POST /service-endpoint-host` (§13.1), at which an owner approves and revokes services and chooses their callers.
 *
 * Invariants
 * 1. The ID token alone says who the owner is. It is not forwarded.
 * 2. The operator's operations also need the loopback listener's access secret.
 */
import { z } from "zod";
import { callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import {
  FORWARD_DEADLINE_MS,
  type Granter,
  HostEnvelope,
  type HostRequest,
  SERVICE_HTTP_CLUSTER,
  ServicePath,
  denial,
  isOperatorRequest,
} from "../../../shared/user-services/contract/http.ts";
import type { HttpRoute, Peer } from "../edge/http.ts";
import { type RouteResponse, malformedBody } from "../edge/refusals.ts";
import {
  type ServiceRouteOptions,
  createQueue,
  deniedResponse,
  limitedHandler,
  signInAsOwner,
  verifyPerson,
} from "./forwarding.ts";

/** Per owner. Each change leaves a permanent row. */
const RATE = { burst: 120, perMinute: 60 };
const MAX_FORWARDED = 8;

/** The specification reserves operations that pause and resume proposals, without naming or defining them. */
const AdmissionEnvelope = HostEnvelope.extend({ request: z.object({ operation: z.string().startsWith("admission") }) });

const OPERATOR_ONLY = deniedResponse(
  denial(
    "permission-denied",
    "only the operator may do this",
    "send it to the loopback exchange, with the access secret in x-cotal-capability",
  ),
);
const UNSUPPORTED = deniedResponse(
  denial("unsupported", "proposals cannot be paused", "remove an owner's capability approve instead"),
);

export function hostRoute(options: ServiceRouteOptions): HttpRoute {
  const enqueue = createQueue(MAX_FORWARDED, RATE);
  const handle = async (body: unknown, { hasAccessSecret }: Peer): Promise<RouteResponse> => {
    const parsed = HostEnvelope.safeParse(body);
    const envelope = parsed.data ?? AdmissionEnvelope.safeParse(body).data;
    if (envelope === undefined) return malformedBody(parsed.error);
    const person = await verifyPerson(options, envelope.idpToken);
    if ("status" in person) return person;
    const { owner } = person;
    const request = parsed.data?.request;
    if (request !== undefined && !isOperatorRequest(request)) {
      return enqueue(owner, owner, async () => {
        const signedIn = await signInAsOwner(options, person);
        if ("state" in signedIn) return deniedResponse(signedIn);
        return forward(options, { kind: "owner", person: signedIn }, request);
      });
    }
    if (hasAccessSecret !== true) return OPERATOR_ONLY;
    if (request === undefined) return UNSUPPORTED;
    return enqueue(owner, owner, () => forward(options, { kind: "operator", owner }, request));
  };
  return { method: "POST", path: ServicePath.Host, guarded: false, handle: limitedHandler(options, handle) };
}

async function forward({ call }: ServiceRouteOptions, granter: Granter, request: HostRequest): Promise<RouteResponse> {
  const options = { deadlineMs: FORWARD_DEADLINE_MS };
  const body = await callBuiltin(call, SERVICE_HTTP_CLUSTER, "service-host", { granter, request }, options);
  if (body.state === "denied") return deniedResponse(body);
  return { status: body.state === "pending" ? 202 : 200, body };
}
