/**
 * Limits the rate of requests. A signed-in browser is counted by its actor, and anything else by its
 * address. Clients behind a proxy share an address, so those who have not signed in cannot slow down those who have.
 */
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import { createBuckets } from "../../shared/endpoints/server/token-buckets.ts";
import type { ConsoleSettings } from "./config.ts";

const MAX_KEYS = 10_000;

export type RateLimiter = (
  caller: { readonly actor: string | undefined; readonly address: string },
  onRefusal: (retryAfterSeconds: number) => void,
) => void;

/** The returned function counts one request, or throws `resource-exhausted`. */
export function createRateLimiter(
  { actorRate, addressRate }: Pick<ConsoleSettings, "actorRate" | "addressRate">,
  now = (): number => performance.now(),
): RateLimiter {
  const bucketsOf = (perMinute: number) => createBuckets({ burst: perMinute, perMinute }, MAX_KEYS, now);
  const [actors, addresses] = [bucketsOf(actorRate), bucketsOf(addressRate)];
  return ({ actor, address }, onRefusal) => {
    const buckets = actor === undefined ? addresses : actors;
    const seconds = buckets.wait(actor ?? address);
    if (seconds === 0) return buckets.take(actor ?? address);
    onRefusal(seconds);
    const source = actor === undefined ? "your address" : "you";
    throw notExecuted(ErrorCode.ResourceExhausted, `too many requests from ${source}`, `try again in ${seconds} s`);
  };
}
