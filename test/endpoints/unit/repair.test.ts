/** An interrupted takeover (§13.1) stores no barrier progress, so its retry verifies the holder from scratch. */
import { expect, test } from "vitest";
import type { RegistrationLedgerDeps } from "../../../shared/identity/server/instances/types.ts";
import type { Principal } from "../../../shared/core/contract/principals.ts";
import { SimulatedCrash, type MemoryLedger, memoryLedger } from "../../support/identity/memory-ledger.ts";
import { OWNER } from "../../support/identity/authority-dependencies.ts";
import { failure } from "../../support/refusal.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import {
  activeOf,
  assigned,
  gateOf,
  registered,
  servingOver,
  userKey,
} from "../../support/identity/registration-dependencies.ts";

const A = userKey("A");
const B = userKey("B");

type Asked = { readonly holder: Principal; readonly revoked: readonly string[]; readonly gate: string };

async function served(): Promise<{ readonly ledger: MemoryLedger; readonly instanceId: string }> {
  const ledger = memoryLedger();
  const serving = servingOver(ledger.store());
  await assigned(serving);
  const { instanceId } = await registered(serving, { userKey: A });
  return { ledger, instanceId };
}

/** A barrier that succeeds and records its calls. */
function asking(ledger: MemoryLedger, instanceId: string) {
  const asked: Asked[] = [];
  const barrier: RegistrationLedgerDeps["barrier"] = (holder, revoked) => {
    const { state, processEpoch } = gateOf(ledger, instanceId);
    asked.push({ holder, revoked: revoked.map(({ credentialId }) => credentialId), gate: `${state} ${processEpoch}` });
    return Promise.resolve();
  };
  return { asked, barrier };
}

/** Crashes at the nth write, then retries. Returns `undefined` if there is no such write. */
async function retried(at: number, when: "before" | "after") {
  const { ledger, instanceId } = await served();
  const first = asking(ledger, instanceId);
  const died = await registered(servingOver(ledger.store({ at, when }), first), { userKey: B, instanceId }).then(
    () => false,
    (thrown: unknown) => thrown instanceof SimulatedCrash,
  );
  if (!died) return undefined;
  const { state, processEpoch } = gateOf(ledger, instanceId);
  const again = asking(ledger, instanceId);
  await registered(servingOver(ledger.store(), again), { userKey: B, instanceId });
  const expected: Asked = { holder: { owner: OWNER, actor: `svc_${instanceId}` }, revoked: [A], gate: "frozen 1" };
  return {
    /** It passed the barrier but crashed before the gate opened. */
    between: first.asked.length > 0 && state === "frozen",
    asked: again.asked,
    // The barrier reruns while the gate is frozen, and not after the takeover completes.
    expected: state === "open" && processEpoch === 2 ? [] : [expected],
    active: activeOf(ledger),
  };
}

test("W131L.09 a takeover that crashed before opening the gate rechecks the holder on retry", async () => {
  let between = 0;
  for (const when of ["before", "after"] as const) {
    for (let at = 1; ; at += 1) {
      const one = await retried(at, when);
      if (one === undefined) break;
      expect([when, at, one.asked, one.active]).toEqual([when, at, one.expected, ["B2"]]);
      between += one.between ? 1 : 0;
    }
  }
  expect(between).toBeGreaterThan(0);
});

test("W131L.09 the retry fails and the gate stays frozen if the holder reconnected", async () => {
  const { ledger, instanceId } = await served();
  const first = asking(ledger, instanceId);
  const begun = servingOver(ledger.store({ at: 3, when: "before" }), first);
  await expect(registered(begun, { userKey: B, instanceId })).rejects.toThrow(SimulatedCrash);
  expect(first.asked.length).toBeGreaterThan(0);
  const back = servingOver(ledger.store(), {
    barrier: () => Promise.reject(new CotalError(ErrorCode.FailedPrecondition, "it is connected again")),
  });
  expect((await failure(registered(back, { userKey: B, instanceId }))).code).toBe("failed-precondition");
  expect(gateOf(ledger, instanceId)).toMatchObject({ state: "frozen", processEpoch: 1 });
  expect(activeOf(ledger)).toEqual([]);
});

test("W131L.09 a barrier stores no rows of its own", async () => {
  const { ledger, instanceId } = await served();
  await registered(servingOver(ledger.store()), { userKey: B, instanceId });
  expect(new Set(ledger.keys("auth").map((key) => key.split(".")[0]))).toEqual(
    new Set(["servicename", "stage", "epgate", "epcred"]),
  );
  expect(gateOf(ledger, instanceId)).toMatchObject({ state: "open", processEpoch: 2 });
});
