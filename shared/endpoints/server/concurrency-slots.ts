/**
 * Limits concurrent requests in total, per caller and per owner.
 *
 * A rejected request uses no slot, so one caller's burst cannot block the others.
 */
import { type Principal, dotForm } from "../../core/contract/principals.ts";
import { createKeyedLimiter } from "./fair-share.ts";

/** Fraction of the slots that one owner may use. Without it, an owner could fill them all by adding actors. */
const OWNER_SHARE = 0.75;

export type ConcurrencySlots = {
  /** Acquires a slot, or returns false if a limit is reached. */
  readonly acquire: (caller: Principal) => boolean;
  readonly release: (caller: Principal) => void;
};

export function createConcurrencySlots(total: number, perCaller: number): ConcurrencySlots {
  const callers = createKeyedLimiter(perCaller);
  const owners = createKeyedLimiter(Math.max(perCaller, Math.floor(total * OWNER_SHARE)));
  let inUse = 0;
  return {
    acquire: (caller) => {
      const from = dotForm(caller);
      if (inUse >= total || !callers.acquire(from)) return false;
      if (!owners.acquire(caller.owner)) {
        callers.release(from);
        return false;
      }
      inUse += 1;
      return true;
    },
    release: (caller) => {
      inUse -= 1;
      callers.release(dotForm(caller));
      owners.release(caller.owner);
    },
  };
}
