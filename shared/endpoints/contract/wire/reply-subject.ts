/**
 * Builds and parses reply subjects (§13.2): `cotal.<space>.ep.reply.<endpoint>.<instanceId>.<epoch>.<caller>.<nonce>`.
 * The "tail" is `<caller>.<nonce>`, copied from the request.
 *
 * Invariants
 * 1. A reply subject depends only on the authorized request subject and the responder. A caller therefore cannot make
 *    the responder publish elsewhere.
 * 2. The responder's identity comes from the subject, never from the payload.
 */
import { form, joinSubject, type Values, writeToken } from "./forms.ts";
import { cachedSubjectParser } from "./subject-cache.ts";
import { type CallTail, type CallerTail, Rail, railOf, railPrefix, readTail, splitRail, tailTokens } from "./rails.ts";

/** One process of an instance, identified by its epoch. */
export type Incarnation = { readonly instanceId: string; readonly epoch: number };

type Responder = Values<"endpoint" | "instanceId" | "epoch"> & { readonly space: string };
export type EndpointReplySubject = CallTail & Responder;

const REPLY = "reply";
const RESPONDER = form("endpoint", "instanceId", "epoch");

/**
 * Returns a function that builds a request's reply subject, under the request's own rail: `ep.v1` if the caller's
 * tokens include a generation, and otherwise `ep`.
 */
export function replySubjectBuilder(
  space: string,
  endpoint: string,
  { instanceId, epoch }: Incarnation,
): (request: CallTail) => string {
  const responder = RESPONDER.write({ endpoint, instanceId, epoch });
  const prefix = (rail: Rail): string => [...railPrefix(space, rail), REPLY, ...responder].join(".");
  const prefixes = { [Rail.Legacy]: prefix(Rail.Legacy), [Rail.Versioned]: prefix(Rail.Versioned) };
  // Consecutive requests tend to come from one caller, whose tokens need validating only once.
  let last: { readonly caller: CallerTail; readonly prefix: string } | undefined;
  return (request) => {
    if (last === undefined || !isSameCaller(last.caller, request)) {
      const tokens = [prefixes[railOf(request)], ...tailTokens(request).slice(0, -1)];
      last = { caller: request, prefix: tokens.join(".") };
    }
    return joinSubject([last.prefix, writeToken("nonce", request.nonce)]);
  };
}

export function isSameCaller(a: CallerTail, b: CallerTail): boolean {
  return a.uid === b.uid && a.actor === b.actor && a.owner === b.owner && a.generation === b.generation;
}

export function deriveReply(
  request: CallTail & { readonly space: string; readonly endpoint: string },
  responder: Incarnation,
): string {
  return replySubjectBuilder(request.space, request.endpoint, responder)(request);
}

export const parseReplySubject: (subject: string) => EndpointReplySubject | undefined =
  cachedSubjectParser(parseBeforeNonce);

function parseBeforeNonce(prefix: string): (Responder & CallerTail) | undefined {
  const split = splitRail(prefix);
  if (split === undefined || split.rest[0] !== REPLY) return undefined;
  const responder = RESPONDER.read(split.rest.slice(1, 4));
  const tail = readTail(split.rest.slice(4), split.rail);
  if (responder === undefined || tail === undefined) return undefined;
  return { space: split.space, ...responder, ...tail };
}
