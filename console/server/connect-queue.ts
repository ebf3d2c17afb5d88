/**
 * Limits how many sign-ins connect to the broker at once. Credentials are checked only by connecting, so even a client
 * without valid ones can occupy a slot. Each source (a client address) therefore gets only a few slots, and a sign-in
 * is refused only if its own source has too many waiting.
 */
import pLimit, { type LimitFunction } from "p-limit";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";

const MAX_CONNECTING = 16;
const MAX_CONNECTING_PER_SOURCE = 4;
const MAX_REQUESTS_PER_SOURCE = 32;

export type ConnectQueue = <T>(source: string, connect: () => Promise<T>) => Promise<T>;

export function createConnectQueue(): ConnectQueue {
  const slots = pLimit(MAX_CONNECTING);
  const sources = new Map<string, { readonly limit: LimitFunction; requests: number }>();
  return async (source, connect) => {
    const own = sources.get(source) ?? { limit: pLimit(MAX_CONNECTING_PER_SOURCE), requests: 0 };
    if (own.requests >= MAX_REQUESTS_PER_SOURCE) {
      throw notExecuted(
        ErrorCode.ResourceExhausted,
        "too many sign-ins from your address are waiting",
        "try again later",
      );
    }
    sources.set(source, own);
    own.requests += 1;
    try {
      return await own.limit(() => slots(connect));
    } finally {
      own.requests -= 1;
      if (own.requests === 0) sources.delete(source);
    }
  };
}
