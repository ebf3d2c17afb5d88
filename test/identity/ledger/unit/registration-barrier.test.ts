/** An instance's predecessor is gone once its credentials have expired and it has no connections (§13.1). */
import { describe, expect, test } from "vitest";
import type { PrincipalConnections } from "../../../../shared/core/broker/cluster/principal-connections.ts";
import { expiryBarrier } from "../../../../shared/identity/server/instances/barrier.ts";
import { ErrorCode, RETRY_AFTER } from "../../../../shared/core/contract/errors.ts";
import { principal } from "../../../../shared/core/contract/principals.ts";
import type { EndpointCredentialRow } from "../../../../shared/identity/rows/endpoints.ts";
import { NOW_MS, OWNER } from "../../../support/identity/authority-dependencies.ts";
import { failure } from "../../../support/refusal.ts";
import { ENDPOINT, userKey } from "../../../support/identity/registration-dependencies.ts";

const instanceId = "i".repeat(26);
const holder = principal(OWNER, `svc_${instanceId}`);
const END = 1_800_000_600;
const NONE: PrincipalConnections = { kind: "none" };

const row = (exp: number, letter = "A"): EndpointCredentialRow => ({
  credentialId: userKey(letter),
  endpoint: ENDPOINT,
  holderPrincipal: `${OWNER}.svc_${instanceId}`,
  lifecycleUid: instanceId,
  processEpoch: 1,
  sourceChain: ["root"],
  state: "revoked",
  exp,
});

/** Creates a barrier at the given time and records the principals that it checks. */
function barrier(nowMs: number, connected: PrincipalConnections = NONE) {
  const asked: unknown[] = [];
  const ask = expiryBarrier({
    now: () => nowMs,
    evictAndVerify: (p) => {
      asked.push(p);
      return Promise.resolve(connected);
    },
  });
  return { asked, ask };
}

describe("W131.07 the predecessor barrier", () => {
  test("W131.07 fails with the remaining wait until the last credential expiry plus a margin", async () => {
    for (const [nowMs, ms] of [
      [NOW_MS, 605_000],
      [END * 1000, 5_000],
      [END * 1000 + 4_999, 1],
    ] as const) {
      const { ask, asked } = barrier(nowMs);
      const error = await failure(ask(holder, [row(END - 500, "A"), row(END, "B"), row(END - 1, "C")]));
      expect([error.code, error.outcome, error.details]).toEqual([
        ErrorCode.FailedPrecondition,
        "not-executed",
        [{ kind: RETRY_AFTER, ms }],
      ]);
      expect(error.message).toContain(new Date(END * 1000 + 5000).toISOString());
      expect(error.next).toContain("new instance");
      // A connection check proves nothing while a credential is still valid.
      expect(asked).toEqual([]);
    }
  });

  test("W131.07 passes after expiry if the instance has no connections", async () => {
    const { ask, asked } = barrier(END * 1000 + 5_000);
    await ask(holder, [row(END), row(END - 5)]);
    expect(asked).toEqual([holder]);
  });

  test("W131.07 checks connections without waiting if the instance never had a credential", async () => {
    const { ask, asked } = barrier(NOW_MS);
    await ask(holder, []);
    expect(asked).toEqual([holder]);
    const error = await failure(barrier(NOW_MS, { kind: "some", count: 1 }).ask(holder, []));
    expect(error.code).toBe(ErrorCode.FailedPrecondition);
  });

  test("W131.07 fails with a retry delay while a connection remains", async () => {
    const error = await failure(barrier(END * 2000, { kind: "some", count: 2 }).ask(holder, [row(END)]));
    expect([error.code, error.outcome]).toEqual([ErrorCode.FailedPrecondition, "not-executed"]);
    expect(error.details).toEqual([{ kind: RETRY_AFTER, ms: 1000 }]);
  });

  test("W131.07 never treats unknown as disconnected", async () => {
    for (const code of [ErrorCode.Unavailable, ErrorCode.Unimplemented, ErrorCode.FailedPrecondition]) {
      const connected: PrincipalConnections = { kind: "unknown", code, why: "a cluster", next: "look" };
      const error = await failure(barrier(END * 2000, connected).ask(holder, [row(END)]));
      expect([error.code, error.outcome, error.next]).toEqual([code, "not-executed", "look"]);
      expect(error.message).toContain("a cluster");
    }
  });

  test("W131.07 fails if the scan fails", async () => {
    const ask = expiryBarrier({ now: () => END * 2000, evictAndVerify: () => Promise.reject(new Error("broken")) });
    await expect(ask(holder, [row(END)])).rejects.toThrow("broken");
  });

  test("W131.07 never passes if a credential has no expiry", async () => {
    const { ask, asked } = barrier(END * 2000);
    const error = await failure(ask(holder, [row(END), row(0, "B")]));
    expect([error.code, error.details, asked]).toEqual([ErrorCode.FailedPrecondition, [], []]);
  });
});
