/**
 * The takeover barrier for endpoint instances: confirms that the previous process can no longer serve (§13.1).
 *
 * The auth callout rejects a revoked credential at once, so the barrier only has to close its connections. A JWT that
 * the broker accepts directly, as in a static space, cannot be revoked by any daemon. The barrier throws until it has
 * expired, unless its holder has reported that it will not use it again. An instance with a new ID can register without
 * waiting.
 */
import { CotalError, ErrorCode, Outcome, RETRY_AFTER } from "../../../core/contract/errors.ts";
import { type Principal, dotForm } from "../../../core/contract/principals.ts";
import type { PrincipalConnections } from "../../../core/broker/cluster/principal-connections.ts";
import { directExpiry } from "./login.ts";
import type { RegistrationLedgerDeps } from "./types.ts";
import type { EndpointCredentialRow } from "../../rows/endpoints.ts";

export type BarrierDeps = {
  readonly evictAndVerify: (who: Principal) => Promise<PrincipalConnections>;
  /** Whether this credential's process will not serve again once it is disconnected. Nobody else has its key. */
  readonly staysOut?: (credential: EndpointCredentialRow) => Promise<boolean>;
  /** Epoch milliseconds. */
  readonly now: () => number;
};

/** How far a server's clock may lag behind ours. */
const CLOCK_SKEW_MS = 5_000;

/** Servers disconnect a client shortly after its credential expires. */
const DISCONNECT_RETRY_MS = 1_000;

export function expiryBarrier({ evictAndVerify, staysOut, now }: BarrierDeps): RegistrationLedgerDeps["barrier"] {
  return async (holder, revoked, login) => {
    if (revoked.some(({ exp }) => exp === 0)) {
      throw new CotalError(ErrorCode.FailedPrecondition, "the predecessor has a credential that never expires", {
        outcome: Outcome.NotExecuted,
        next: "register a new instance",
      });
    }
    const expiresAt = Math.max(0, ...revoked.map((row) => directExpiry(row, login) * 1000)) + CLOCK_SKEW_MS;
    // Only the latest epoch's process can still be running: earlier ones passed this barrier before it began.
    const latest = revoked.toSorted((a, b) => a.processEpoch - b.processEpoch).at(-1);
    if (latest !== undefined && expiresAt > now() && (await staysOut?.(latest)) !== true) {
      throw new CotalError(
        ErrorCode.FailedPrecondition,
        `the predecessor's credential can be used until ${new Date(expiresAt).toISOString()}`,
        {
          outcome: Outcome.NotExecuted,
          next: "try again after that time, or register a new instance now",
          details: [{ kind: RETRY_AFTER, ms: expiresAt - now() }],
        },
      );
    }
    const connections = await evictAndVerify(holder);
    if (connections.kind === "none") return;
    const [message, next] =
      connections.kind === "unknown"
        ? [`cannot determine whether ${dotForm(holder)} is still connected: ${connections.why}`, connections.next]
        : [`${dotForm(holder)} is still connected`, "try again shortly"];
    const code = connections.kind === "unknown" ? connections.code : ErrorCode.FailedPrecondition;
    const details = connections.kind === "unknown" ? [] : [{ kind: RETRY_AFTER, ms: DISCONNECT_RETRY_MS }];
    throw new CotalError(code, message, { outcome: Outcome.NotExecuted, next, details });
  };
}
