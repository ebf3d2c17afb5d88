/**
 * Rate limits on connection attempts per actor, owner and client address (§10).
 *
 * A bearer signed by this space is charged to its actor and owner, even if it has expired. Any other attempt is charged
 * to its source address.
 *
 * Invariants
 * 1. Limits are per space and process, so one space cannot use up another's allowance.
 * 2. Memory is bounded. IPv6 addresses are grouped by /64, because one machine can own a whole /64.
 * 3. An attempt rejected by one limit is not charged to any other.
 */
import { PERSON_ACTOR } from "../../../shared/identity/contract/people.ts";
import { isPersonActor } from "../../../shared/identity/contract/person-actor.ts";
import { isIPv6 } from "node:net";
import { type Principal, dotForm } from "../../../shared/core/contract/principals.ts";
import { type Buckets, type Rate, createBuckets } from "../../../shared/endpoints/server/token-buckets.ts";

export type LimitSizes = {
  readonly actor: Rate;
  readonly owner: Rate;
  /** The limit per client address. */
  readonly host: Rate;
  /** Maximum number of actors, owners or addresses that each limit tracks. */
  readonly keys: number;
};

/** Lets a user's hundred agents reconnect together after an outage, but stops one agent's reconnect loop. */
export const DEFAULT_LIMIT_SIZES: LimitSizes = {
  actor: { burst: 30, perMinute: 30 },
  owner: { burst: 600, perMinute: 600 },
  host: { burst: 60, perMinute: 60 },
  keys: 10_000,
};

/** Every `cotal` command connects, so a person's script needs this many times the allowance of a program that stays connected. */
export const COMMAND_LINE_FACTOR = 10;

export type ExceededLimit = { readonly limit: "actor" | "owner" | "host"; readonly retryAfterSeconds: number };

export type ConnectLimits = {
  /** Charges an attempt to a principal. Returns the exceeded limit, if any. */
  readonly chargePrincipal: (who: Principal) => ExceededLimit | undefined;
  /** Charges an attempt with an invalid bearer to its address. */
  readonly chargeHost: (host: string | undefined) => ExceededLimit | undefined;
  /** Returns the limit that an attempt would exceed now, without charging it. */
  readonly limited: (who: Principal) => ExceededLimit | undefined;
};

/** The people whom a publication admits must not use up the allowance of its owner's agents. */
const ownerKey = (who: Principal): string => (isPersonActor(who.actor) ? dotForm(who) : who.owner);

export function createConnectLimits(sizes: LimitSizes, now: () => number): ConnectLimits {
  const { burst, perMinute } = sizes.actor;
  const commandLineRate = { burst: burst * COMMAND_LINE_FACTOR, perMinute: perMinute * COMMAND_LINE_FACTOR };
  const commandLines = createBuckets(commandLineRate, sizes.keys, now);
  const otherActors = createBuckets(sizes.actor, sizes.keys, now);
  const actorsLike = ({ actor }: Principal): Buckets => (actor === PERSON_ACTOR ? commandLines : otherActors);
  const owners = createBuckets(sizes.owner, sizes.keys, now);
  const hosts = createBuckets(sizes.host, sizes.keys, now);

  function limited(who: Principal): ExceededLimit | undefined {
    const actor = actorsLike(who).wait(dotForm(who));
    if (actor > 0) return { limit: "actor", retryAfterSeconds: actor };
    const owner = owners.wait(ownerKey(who));
    return owner > 0 ? { limit: "owner", retryAfterSeconds: owner } : undefined;
  }

  return {
    limited,
    chargePrincipal: (who) => {
      const exceeded = limited(who);
      if (exceeded !== undefined) return exceeded;
      actorsLike(who).take(dotForm(who));
      owners.take(ownerKey(who));
      return undefined;
    },
    chargeHost: (host) => {
      const key = hostKey(host);
      const wait = hosts.wait(key);
      if (wait > 0) return { limit: "host", retryAfterSeconds: wait };
      hosts.take(key);
      return undefined;
    },
  };
}

/** Returns the rate-limit key for an address. Connections without one (proxied or in-process) share a key. */
export function hostKey(host: string | undefined): string {
  if (host === undefined || host === "") return "unknown";
  const text = host.slice(0, 64).toLowerCase();
  const mapped = /^::ffff:(\d{1,3}(?:\.\d{1,3}){3})$/.exec(text)?.[1];
  if (mapped !== undefined) return mapped;
  return isIPv6(text) ? network64(text) : text;
}

function network64(address: string): string {
  const [bare = ""] = address.split("%");
  const [head = "", tail] = bare.split("::");
  const left = head === "" ? [] : head.split(":");
  const right = tail === undefined || tail === "" ? [] : tail.split(":");
  const gap = tail === undefined ? 0 : Math.max(0, 8 - left.length - right.length);
  const groups = [...left, ...Array.from({ length: gap }, () => "0"), ...right];
  return `${groups
    .slice(0, 4)
    .map((group) => group.replace(/^0+(?=.)/, ""))
    .join(":")}::/64`;
}
