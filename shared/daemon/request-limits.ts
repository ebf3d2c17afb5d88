/** Limits the size and rate of requests to a daemon's endpoint, and reports callers that flood it. */
import { type Principal, dotForm, parseDotForm } from "../core/contract/principals.ts";
import { DESCRIBE, EndpointName } from "../endpoints/contract/wire/grammar.ts";
import { type RequestKind, createRequestBudget } from "../endpoints/server/request-budget.ts";
import type { CallerLimits } from "../endpoints/server/serve.ts";
import type { SpaceScope } from "./scope.ts";
import type { ReadCommand } from "../endpoints/client/builtin-digests.ts";

/** Closes a principal's connections. */
export type Disconnect = (who: Principal) => Promise<unknown>;

const KIB = 1024;
/** Ordinary clients may call these, and their arguments are a few names at most. */
const SMALL_COMMANDS: ReadonlySet<string> = new Set([
  DESCRIBE,
  "space",
  "caller-view",
  "target-check",
  "requester",
  "anchors",
  "handle-list",
  "session-offer",
  "session-close",
]);

/** The size above which a request is rejected unparsed. `serviceLimit` is the service's own, if it sets one. */
export function maxRequestBytes(endpoint: string, command: string, serviceLimit = Infinity): number {
  if (SMALL_COMMANDS.has(command)) return 16 * KIB;
  if (serviceLimit < Infinity || (endpoint !== EndpointName.Auth && endpoint !== EndpointName.Provisioner))
    return serviceLimit;
  // A registration carries the endpoint's schemas.
  return command === "register" ? 1024 * KIB : 256 * KIB;
}

const READS = ["channels", "roster", "history", "dm-history", "own-dms", "endpoints", "records", "goals"] as const;
const DELIVERY_KINDS: ReadonlyMap<string, RequestKind> = new Map<ReadCommand, RequestKind>([
  ...READS.map((name) => [name, "read"] as const),
  ["recipients", "background"],
]);

/** Names the request budget (rate limit) that all messages with an unknown sender share. */
const UNKNOWN_SENDER = "";
/** The first bytes of a request that starts with its version field. */
const VERSION_FIRST = [...Buffer.from('{"v"')];
/** Matches the start of a JSON object, except those that the broker generates. */
const CLIENT_JSON = /^\s*\{(?!"(?:stream|error|server|type)")/;

/**
 * Returns whose budget a message counts against: the caller in its subject, or `UNKNOWN_SENDER`.
 *
 * Any client can name another's request subject as its reply subject, and the broker then publishes an acknowledgement,
 * status or trace there. A message that could be one of those must not count against the caller in its subject.
 */
export function provenSender(caller: Principal, payload: Uint8Array): string {
  // A fast path, because this runs for each message of a flood. Nearly every request starts with its version.
  if (VERSION_FIRST.every((byte, at) => payload[at] === byte)) return dotForm(caller);
  return CLIENT_JSON.test(String.fromCharCode(...payload.subarray(0, 12))) ? dotForm(caller) : UNKNOWN_SENDER;
}

/** Callers that have the same owner as `me` are exempt: the daemons, or everyone in an open space. */
export function createCallerLimits(
  scope: SpaceScope,
  me: Principal,
  disconnect?: Disconnect,
): CallerLimits | undefined {
  if (scope.floodResponse === "off") return undefined;
  const disconnecting = new Set<string>();
  const onFlood = (caller: string): void => {
    const who = parseDotForm(caller);
    scope.onViolation({ reason: "request-flood", principal: who && caller });
    if (!who || !disconnect || scope.floodResponse !== "disconnect" || disconnecting.has(caller)) return;
    disconnecting.add(caller);
    void disconnect(who)
      .catch((err: unknown) => scope.log.warn("Cannot disconnect a flooding client", { principal: caller, err }))
      .finally(() => disconnecting.delete(caller));
  };
  return {
    budget: createRequestBudget({ perSecond: scope.requestRate, onFlood, now: () => performance.now() }),
    perSecond: scope.requestRate,
    callerOf: (subject, payload) => {
      const sender = provenSender(subject, payload);
      return subject.owner === me.owner && sender !== UNKNOWN_SENDER ? undefined : sender;
    },
    kindOf: (command) => (scope.daemon === "delivery" ? DELIVERY_KINDS.get(command) : undefined) ?? "other",
  };
}
