/**
 * Limits a route's concurrent requests, in total and per owner.
 *
 * Some requests take seconds, so each owner gets at most a quarter of the slots and cannot starve the others. Only the
 * total limit applies before authentication.
 *
 * Invariant: a slot is released whether the request succeeds or fails.
 */
import { createKeyedLimiter } from "../../../shared/endpoints/server/fair-share.ts";
import { type RouteResponse, retryLaterResponse } from "./refusals.ts";

/** `busy`: the total limit is reached. `busy-with-you`: this owner's share is used up. */
export type BusyResult = { readonly answer: RouteResponse; readonly result: "busy" | "busy-with-you" };

export type InFlight = {
  readonly limitTotal: <T>(run: () => Promise<T>) => Promise<T | BusyResult>;
  readonly limitOwner: <T>(owner: string, run: () => Promise<T>) => Promise<T | BusyResult>;
};

const OWNER_SHARE = 1 / 4;

const busyResult = (result: BusyResult["result"]): BusyResult => ({ answer: retryLaterResponse(1, result), result });
const BUSY = busyResult("busy");
const OWNER_BUSY = busyResult("busy-with-you");

export function createInFlight(limit: number): InFlight {
  let running = 0;
  const share = createKeyedLimiter(Math.max(1, Math.floor(limit * OWNER_SHARE)));
  return {
    limitTotal: async (run) => {
      if (running >= limit) return BUSY;
      running += 1;
      try {
        return await run();
      } finally {
        running -= 1;
      }
    },
    limitOwner: async (owner, run) => {
      if (!share.acquire(owner)) return OWNER_BUSY;
      try {
        return await run();
      } finally {
        share.release(owner);
      }
    },
  };
}
