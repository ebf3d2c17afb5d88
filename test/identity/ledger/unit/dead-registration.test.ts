/**
 * Recovering a gate left frozen by a crashed registration (§13.1). The next registration completes the old operation
 * once the holder is verified gone. Elapsed time alone is never enough.
 */
import { describe, expect, test } from "vitest";
import type { PrincipalConnections } from "../../../../shared/core/broker/cluster/principal-connections.ts";
import { expiryBarrier } from "../../../../shared/identity/server/instances/barrier.ts";
import type { RegistrationLedger } from "../../../../shared/identity/server/instances/types.ts";
import type { LedgerStore } from "../../../../shared/identity/server/store.ts";
import { ErrorCode } from "../../../../shared/core/contract/errors.ts";
import { type Principal, dotForm } from "../../../../shared/core/contract/principals.ts";
import { stepEndpointGate } from "../../../../shared/identity/rows/endpoint-gate-machine.ts";
import { type EndpointGateRow, endpointKey } from "../../../../shared/identity/rows/endpoints.ts";
import { SimulatedCrash, type MemoryLedger } from "../../../support/identity/memory-ledger.ts";
import { NOW_MS, OWNER } from "../../../support/identity/authority-dependencies.ts";
import { failure } from "../../../support/refusal.ts";
import {
  A,
  B,
  ENDPOINT,
  type Instance,
  activeOf,
  credentialsOf,
  entryOf,
  gateOf,
  registered,
  served,
  servingOver,
  halfRegisteredInstance,
} from "../../../support/identity/registration-dependencies.ts";

const gone: PrincipalConnections = { kind: "none" };
const live: PrincipalConnections = { kind: "some", count: 1 };
const silent: PrincipalConnections = {
  kind: "unknown",
  code: ErrorCode.Unavailable,
  why: "2 of 3 answered",
  next: "ask later",
};
/** Years after every credential has expired. */
const YEARS_LATER = NOW_MS + 1e12;

/** A process running years later with a scripted connection check. Records the principals checked. */
function later(ledger: MemoryLedger, found: PrincipalConnections, store = ledger.store()) {
  const asked: Principal[] = [];
  const evictAndVerify = (p: Principal): Promise<PrincipalConnections> => {
    asked.push(p);
    return Promise.resolve(found);
  };
  const now = (): number => YEARS_LATER;
  const serving = servingOver(store, { now, barrier: expiryBarrier({ evictAndVerify, now }) });
  return { asked, serving };
}

/** An instance that served, and whose gate a registration has frozen and left. */
async function frozen(): Promise<Instance> {
  const { ledger, instanceId } = await served();
  const step = { to: "frozen", op: { opId: "register-1", kind: "registration" } } as const;
  const moved = stepEndpointGate(gateOf(ledger, instanceId), step);
  if (moved.kind === "move") ledger.put("auth", endpointKey.gate(ENDPOINT, instanceId), moved.row);
  return { ledger, instanceId };
}

const begin = (serving: RegistrationLedger, instanceId: string) =>
  serving.begin({ endpoint: ENDPOINT, owner: OWNER, userKey: B, instanceId });

/** Records the gate's subsequent states in order. */
function watching({ ledger, instanceId }: Instance) {
  const seen: EndpointGateRow[] = [];
  const store = ledger.store();
  const cas: typeof store.cas = async (bucket, key, value, revision) => {
    const made = await store.cas(bucket, key, value, revision);
    if (key === endpointKey.gate(ENDPOINT, instanceId)) seen.push(gateOf(ledger, instanceId));
    return made;
  };
  return { seen, store: { ...store, cas } };
}

describe.each([
  ["a later registration", frozen, { kind: "registration", opId: "register-1" }, 1],
  ["its own first registration", halfRegisteredInstance, { kind: "activation", opId: `serve-${A}` }, 0],
] as const)("W131L.06 the gate is held by %s, which is dead", (_, left, op, generation) => {
  test.each([
    ["alive", live, "failed-precondition"],
    ["in an unknown state", silent, "unavailable"],
  ] as const)(
    "W131L.06 if the holder is %s, fails and leaves the gate unchanged regardless of age",
    async (_is, found, code) => {
      const { ledger, instanceId } = await left();
      const before = gateOf(ledger, instanceId);
      const { asked, serving } = later(ledger, found);
      expect((await failure(begin(serving, instanceId))).code).toBe(code);
      expect(asked.map(dotForm)).toEqual([before.principal]);
      expect(gateOf(ledger, instanceId)).toEqual(before);
      expect(before).toMatchObject({ state: "frozen", generation, op });
    },
  );

  test("W131L.06 once the holder is gone, reopens under the old id at the next generation, then takes over", async () => {
    const one = await left();
    const { seen, store } = watching(one);
    const { serving } = later(one.ledger, gone, store);
    await registered(serving, { userKey: B, instanceId: one.instanceId });
    expect(seen.map(({ state, generation: at, processEpoch }) => [state, at, processEpoch]).slice(0, 3)).toEqual([
      ["open", generation + 1, 1],
      ["frozen", generation + 1, 1],
      ["open", generation + 2, 2],
    ]);
    expect(activeOf(one.ledger)).toEqual(["B2"]);
  });

  test("W131L.06 recovery resumes after a crash at any write, and two epochs are never valid together", async () => {
    for (const when of ["before", "after"] as const) {
      for (let at = 1, died = true; died; at += 1) {
        const { ledger, instanceId } = await left();
        const takes = (store: LedgerStore) =>
          registered(later(ledger, gone, store).serving, { userKey: B, instanceId });
        died = await takes(ledger.store({ at, when })).then(
          () => false,
          (thrown: unknown) => thrown instanceof SimulatedCrash,
        );
        expect(new Set(activeOf(ledger).map((id) => id.slice(1))).size).toBeLessThan(2);
        await takes(ledger.store());
        expect(activeOf(ledger)).toEqual(["B2"]);
        // Opened, frozen, opened; credential, gate.
        expect(died || at > 5).toBe(true);
      }
    }
  });
});

test("W131L.06 W131L.05 a process presumed dead gets no credential for the recovered epoch", async () => {
  const { ledger, instanceId } = await halfRegisteredInstance();
  await registered(later(ledger, gone).serving, { userKey: B, instanceId });
  const late = servingOver(ledger.store());
  const begun = { instanceId, opId: `serve-${A}`, epoch: 1 };
  expect((await failure(late.open({ ...begun, endpoint: ENDPOINT, registrationRevision: 9 }))).code).toBe("expired");
  expect((await failure(late.enter(entryOf(begun, A)))).code).toBe("expired");
  expect(credentialsOf(ledger).map(({ credentialId }) => credentialId)).toEqual([B]);
});

test("W131L.06 a first registration resumes without a connection check", async () => {
  const { ledger, instanceId } = await halfRegisteredInstance();
  const { asked, serving } = later(ledger, silent);
  expect(await serving.begin({ endpoint: ENDPOINT, owner: OWNER, userKey: A, instanceId })).toEqual({
    instanceId,
    opId: `serve-${A}`,
    epoch: 1,
  });
  expect(asked).toEqual([]);
});
