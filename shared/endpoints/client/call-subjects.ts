/**
 * Builds a call's request and reply subjects (§13.2). Programs call a few commands many times, so everything before the
 * nonce is validated once and cached.
 *
 * Invariants
 * 1. Results and errors are identical to those of the protocol's subject builders.
 * 2. Nonces are never cached. The cache is cleared when it is full.
 */
import { type CallAddress, Route, endpointSubjects } from "../contract/wire/grammar.ts";
import type { Caller } from "../../core/contract/principals.ts";

const MAX_CACHED = 256;

/** Has the same length as a real nonce. */
const PLACEHOLDER_NONCE = "n".repeat(26);

export type CallSubjects = { readonly request: string; readonly reply: string };

export function createCallSubjects(
  space: string,
  caller: Caller,
): (address: CallAddress, nonce: string) => CallSubjects {
  const rails = endpointSubjects(space);
  const cache = new Map<string, CallSubjects>();
  const build = (address: CallAddress, nonce: string): CallSubjects => ({
    request: rails.request(address, caller, nonce),
    reply: rails.replyTo(caller, nonce, address.endpoint),
  });
  return (address, nonce) => {
    const key = keyOf(address);
    if (key === undefined) return build(address, nonce);
    let prefixes = cache.get(key);
    if (prefixes === undefined) {
      if (cache.size >= MAX_CACHED) cache.clear();
      const { request, reply } = build(address, PLACEHOLDER_NONCE);
      prefixes = {
        request: request.slice(0, -PLACEHOLDER_NONCE.length),
        reply: reply.slice(0, -PLACEHOLDER_NONCE.length),
      };
      cache.set(key, prefixes);
    }
    return { request: `${prefixes.request}${nonce}`, reply: `${prefixes.reply}${nonce}` };
  };
}

/**
 * Returns the cache key, or `undefined` for a call that has a target (too varied to cache) or a field that is not a
 * string. Valid subject tokens contain no spaces, so keys are unambiguous.
 */
function keyOf(address: CallAddress): string | undefined {
  const { route, endpoint, command, target } = address;
  const instance = address.route === Route.Inst ? address.instanceId : "";
  const isText = typeof endpoint === "string" && typeof command === "string" && typeof instance === "string";
  return target === undefined && isText ? `${route} ${endpoint} ${command} ${instance}` : undefined;
}
