/**
 * Entry point for building and parsing endpoint request and reply subjects (§13.2). `data-subjects.ts` covers all other
 * endpoint subjects. There are two rails (subject prefixes): `ep`, and `ep.v1` for callers with a `generation`.
 * A request's route selects the instances that receive it. Its target, if any, is the actor that the command acts on.
 * A "grant" here is a subject pattern for a NATS permission, not an actor's grant.
 */
import { Rail, tailOf } from "./rails.ts";
import { type Incarnation, replySubjectBuilder } from "./reply-subject.ts";
import { type CallAddress, Route, requestSubject } from "./request-subject.ts";
import { callGrant, callerReplyFilter, commandRequestFilter, serveReply, serveSubscriptions } from "./rail-grants.ts";
import { dataSubject } from "./data-subjects.ts";
import type { Caller } from "../../../core/contract/principals.ts";

export {
  DESCRIBE,
  EndpointName,
  RESERVED_COMMANDS,
  endpointName,
  endpointToken,
  isCoreEndpoint,
  isEndpointName,
  isDeclarableCommand,
} from "./names.ts";
export { AuthzMode, type TargetBlock } from "./modes.ts";
export { Rail, callerOf } from "./rails.ts";
export { type CallAddress, type EndpointRequestSubject, Route, parseRequestSubject } from "./request-subject.ts";
export { type EndpointReplySubject, type Incarnation, deriveReply, parseReplySubject } from "./reply-subject.ts";
export type { ServeSubscription } from "./rail-grants.ts";
export type { Caller } from "../../../core/contract/principals.ts";

export function endpointSubjects(space: string) {
  const request = (address: CallAddress, from: Caller, nonce: string): string =>
    requestSubject({ space, ...address, ...tailOf(from, nonce) });
  return {
    /** A request with any route and target. */
    request,
    /** Untargeted call to any one instance. */
    one: (endpoint: string, command: string, from: Caller, nonce: string) =>
      request({ route: Route.One, endpoint, command }, from, nonce),
    /** Untargeted call to a specific instance. */
    inst: (endpoint: string, instanceId: string, command: string, from: Caller, nonce: string) =>
      request({ route: Route.Inst, endpoint, instanceId, command }, from, nonce),
    /** Publish grant for one command, route and target. */
    grant: (address: CallAddress, from: Caller) => callGrant(space, from, address),
    /** Publish grant for an untargeted call to any one instance. Only the nonce is a wildcard. */
    oneGrant: (endpoint: string, command: string, from: Caller) =>
      callGrant(space, from, { route: Route.One, endpoint, command }),
    /** Publish grant for an untargeted call to a specific instance. */
    instGrant: (endpoint: string, instanceId: string, command: string, from: Caller) =>
      callGrant(space, from, { route: Route.Inst, endpoint, instanceId, command }),
    /** One direction of a two-way stream with an endpoint (§13.6). The caller publishes to `in` and reads `out`. */
    session: (endpoint: string, sessionId: string, epoch: number, side: "in" | "out") =>
      dataSubject(space, { category: "eps", endpoint, sessionId, epoch, side }),
    /** Subscription for one call's replies from any instance, optionally limited to one endpoint. */
    replyTo: (from: Caller, nonce: string, endpoint?: string) => callerReplyFilter(space, from, nonce, endpoint),
    /** Subscribe grant for all of a caller's replies. The final `*` stands for the nonce and nothing after it. */
    replyGrant: (from: Caller) => callerReplyFilter(space, from),
    /** Subscription that serves a command on the `one` route of the `ep` rail. It requires a queue group. */
    serveOne: (endpoint: string, command: string) =>
      commandRequestFilter(space, Rail.Legacy, { route: Route.One, endpoint, command }),
    serveInst: (endpoint: string, instanceId: string, command: string) =>
      commandRequestFilter(space, Rail.Legacy, { route: Route.Inst, instanceId, endpoint, command }),
    /** All subscriptions needed to serve a command: the routes `one`, `all` and `inst`, on both rails. */
    serve: (endpoint: string, instanceId: string, command: string) =>
      serveSubscriptions(space, endpoint, instanceId, command),
    /** Publish grant for replies from one instance and epoch, on the `ep` rail. */
    serveReply: (endpoint: string, instanceId: string, epoch: number) =>
      serveReply(space, Rail.Legacy, endpoint, { instanceId, epoch }),
    /** `serveReply` for both rails. */
    serveReplies: (endpoint: string, instanceId: string, epoch: number) =>
      Object.values(Rail).map((rail) => serveReply(space, rail, endpoint, { instanceId, epoch })),
    /** Returns a function that derives the reply subject from a request's subject. */
    replies: (endpoint: string, responder: Incarnation) => replySubjectBuilder(space, endpoint, responder),
  } as const;
}
