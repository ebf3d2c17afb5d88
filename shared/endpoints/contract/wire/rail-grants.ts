/**
 * Builds the wildcard subjects that callers and endpoint instances subscribe to or get NATS permissions ("grants") for
 * (§13.9). `request-subject.ts` and `reply-subject.ts` show the token order.
 *
 * Invariants
 * 1. A caller's grant spells out its identity, so it cannot act as anyone else. It ends in `*` for the nonce, never in
 *    `>`. For a subscription, `permissionsOf` also denies longer subjects.
 * 2. A request grant may use `*` as the endpoint only for `describe` sent to any one instance (the `one` route).
 * 3. An instance gets a grant per command, or a wildcard if those would not fit in a JWT. The `one` route requires the
 *    queue group named after the endpoint (§13.2).
 */
import { badRequest } from "../../../core/contract/errors.ts";
import { form, joinSubject, writeToken } from "./forms.ts";
import { type TargetBlock, grantBlockTokens } from "./modes.ts";
import { DESCRIBE, endpointToken } from "./names.ts";
import { Rail, callerTokens, railOf, railPrefix } from "./rails.ts";
import type { Incarnation } from "./reply-subject.ts";
import { type CallAddress, type CommandAddress, Route, type RouteTo } from "./request-subject.ts";
import type { Caller } from "../../../core/contract/principals.ts";

const RESPONDER = form("endpoint", "instanceId", "epoch");

/** Publish grant for one command, route and target. */
export function callGrant(space: string, caller: Caller, call: CallAddress): string {
  const instance = call.route === Route.Inst ? [writeToken("instanceId", call.instanceId)] : [];
  return joinSubject([
    ...railPrefix(space, railOf(caller)),
    writeToken("route", call.route),
    grantedEndpoint(call),
    ...instance,
    writeToken("command", call.command),
    ...grantBlockTokens(call.target),
    ...callerTokens(caller),
    "*",
  ]);
}

/** Publish grant for one command, sent to any instance by its id. */
export function anyInstanceGrant(
  space: string,
  caller: Caller,
  endpoint: string,
  command: string,
  target?: TargetBlock,
): string {
  const address = [
    Route.Inst,
    endpointToken(endpoint),
    "*",
    writeToken("command", command),
    ...grantBlockTokens(target),
  ];
  return joinSubject([...railPrefix(space, railOf(caller)), ...address, ...callerTokens(caller), "*"]);
}

function grantedEndpoint({ route, endpoint, command, target }: CallAddress): string {
  if (endpoint !== "*") return endpointToken(endpoint);
  const isPlainDescribe = command === DESCRIBE && route === Route.One && target === undefined;
  if (!isPlainDescribe)
    throw badRequest("a grant must name its endpoint", 'use * only for an untargeted describe on the route "one"');
  return endpoint;
}

/** Matches replies to a caller from any instance and epoch, optionally limited to one nonce or endpoint. */
export function callerReplyFilter(space: string, caller: Caller, nonce?: string, endpoint?: string): string {
  const endpointFilter = endpoint === undefined ? "*" : endpointToken(endpoint);
  const nonceFilter = nonce === undefined ? "*" : writeToken("nonce", nonce);
  return joinSubject([
    ...railPrefix(space, railOf(caller)),
    "reply",
    endpointFilter,
    "*",
    "*",
    ...callerTokens(caller),
    nonceFilter,
  ]);
}

/** A server subscription. If `queue` is set, it must be used. */
export type ServeSubscription = { readonly route: Route; readonly subject: string; readonly queue?: string };

/** Matches requests for one command, route and rail, with any target and caller. */
export function commandRequestFilter(space: string, rail: Rail, address: CommandAddress): string {
  const instance = address.route === Route.Inst ? [writeToken("instanceId", address.instanceId)] : [];
  return joinSubject([
    ...railPrefix(space, rail),
    writeToken("route", address.route),
    endpointToken(address.endpoint),
    ...instance,
    writeToken("command", address.command),
    ">",
  ]);
}

/** Matches one caller's untargeted requests to any one instance of an endpoint. */
export function callerRequestFilter(
  space: string,
  caller: Caller,
  endpoint: string,
): ServeSubscription & { queue: string } {
  const queue = endpointToken(endpoint);
  const tokens = [...railPrefix(space, railOf(caller)), Route.One, queue, "*", ...callerTokens(caller), "*"];
  return { route: Route.One, subject: joinSubject(tokens), queue };
}

/** Widens a `commandRequestFilter` to every command of its endpoint. */
export const forAnyCommand = (filter: string): string => joinSubject([...filter.split(".").slice(0, -2), "*", ">"]);

/** All subscriptions needed to serve a command: each route, under both the `ep` and `ep.v1` prefixes. */
export function serveSubscriptions(
  space: string,
  endpoint: string,
  instanceId: string,
  command: string,
): ServeSubscription[] {
  const queue = endpointToken(endpoint);
  const routes: RouteTo[] = [{ route: Route.One }, { route: Route.All }, { route: Route.Inst, instanceId }];
  return Object.values(Rail).flatMap((rail) =>
    routes.map((to) => ({
      route: to.route,
      subject: commandRequestFilter(space, rail, { ...to, endpoint, command }),
      ...(to.route === Route.One ? { queue } : {}),
    })),
  );
}

/** Publish grant for one incarnation's replies to any caller on one rail. */
export function serveReply(space: string, rail: Rail, endpoint: string, { instanceId, epoch }: Incarnation): string {
  // Owner, actor, UID and nonce. The versioned rail also has the caller's generation.
  const anyCallerAndNonce = rail === Rail.Versioned ? ["*", "*", "*", "*", "*"] : ["*", "*", "*", "*"];
  return joinSubject([
    ...railPrefix(space, rail),
    "reply",
    ...RESPONDER.write({ endpoint, instanceId, epoch }),
    ...anyCallerAndNonce,
  ]);
}
