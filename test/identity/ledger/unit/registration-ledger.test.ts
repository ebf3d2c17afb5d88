/** Ledger operations for endpoint instances (§13.1): ownership, crashes at every write, keys and strict rows. */
import { describe, expect, test } from "vitest";
import { OWNER, STRANGER } from "../../../support/identity/authority-dependencies.ts";
import { SimulatedCrash, type MemoryLedger, crashLoop, memoryLedger } from "../../../support/identity/memory-ledger.ts";
import { failure } from "../../../support/refusal.ts";
import {
  A,
  B,
  C,
  D,
  ENDPOINT,
  EXPIRES,
  OPERATOR,
  activeOf,
  assigned,
  assignedLedger,
  credentialsOf,
  entryOf,
  gateOf,
  registered,
  served,
  servingOver,
} from "../../../support/identity/registration-dependencies.ts";
import type { LedgerStore } from "../../../../shared/identity/server/store.ts";
import type { CotalError } from "../../../../shared/core/contract/errors.ts";
import { LIFECYCLE_UID } from "../../../../shared/core/contract/grammar.ts";
import { endpointKey } from "../../../../shared/identity/rows/endpoints.ts";
import { ledgerKey } from "../../../../shared/identity/rows/ledger.ts";

const WHENS = ["before", "after"] as const;

/** Runs with a crash at the nth write. Returns whether it crashed. */
async function dies(
  ledger: MemoryLedger,
  at: number,
  when: "before" | "after",
  run: (store: LedgerStore) => Promise<unknown>,
) {
  try {
    await run(ledger.store({ at, when }));
    return false;
  } catch (thrown) {
    if (thrown instanceof SimulatedCrash) return true;
    throw thrown;
  }
}

const uidsOf = (ledger: MemoryLedger): string[] => ledger.keys("records").filter((key) => key.startsWith("uid."));

describe("a first registration", () => {
  test("W131.15 W131L.08 writes in the specified order and records ownership", async () => {
    const { ledger, instanceId } = await served();
    const gate = `auth/${endpointKey.gate(ENDPOINT, instanceId)}`;
    expect(ledger.writes).toEqual([
      "auth/servicename.com_acme_deploy",
      `auth/stage.serve-${A}.serving`,
      `records/uid.${instanceId}`,
      gate,
      gate,
      `auth/epcred.com_acme_deploy.${instanceId}.${A}`,
      gate,
    ]);
    expect(instanceId).toMatch(LIFECYCLE_UID);
    const principal = `${OWNER}.svc_${instanceId}`;
    expect(gateOf(ledger, instanceId)).toEqual({
      state: "open",
      generation: 1,
      processEpoch: 1,
      registrationRevision: 7,
      nameAuthorityRevision: 1,
      principal,
    });
    expect(credentialsOf(ledger)).toEqual([
      {
        credentialId: A,
        endpoint: ENDPOINT,
        holderPrincipal: principal,
        lifecycleUid: instanceId,
        processEpoch: 1,
        sourceChain: ["root"],
        state: "active",
        exp: EXPIRES,
      },
    ]);
    expect(ledger.row("records", ledgerKey.uid(instanceId))).toMatchObject({
      owner: OWNER,
      actor: `svc_${instanceId}`,
      opId: `serve-${A}`,
    });
  });

  test("W131.07 creates the gate frozen and records no credential until it opens", async () => {
    const { ledger, serving } = await assignedLedger();
    const begun = await serving.begin({ endpoint: ENDPOINT, owner: OWNER, userKey: A });
    expect(gateOf(ledger, begun.instanceId)).toMatchObject({
      state: "frozen",
      generation: 0,
      op: { opId: begun.opId, kind: "activation" },
    });
    expect((await failure(serving.enter(entryOf(begun, A)))).code).toBe("expired");
    expect(credentialsOf(ledger)).toEqual([]);
  });

  describe.each(WHENS)("W131.07 W131.15 W131L.08 that crashes %s each write", (when) => {
    test("W131.15 W131L.01 is the same instance at every retry, with one row", async () => {
      const ledger = memoryLedger();
      const seen = new Set<string>();
      const { value, deaths } = await crashLoop(ledger, when, async (store) => {
        const serving = servingOver(store);
        await assigned(serving);
        const begun = await registered(serving, { userKey: A });
        seen.add(begun.instanceId);
        return begun;
      });
      expect(deaths).toBeGreaterThan(5);
      expect(seen.size).toBe(1);
      expect(value.epoch).toBe(1);
      expect(uidsOf(ledger)).toEqual([`uid.${value.instanceId}`]);
      expect(gateOf(ledger, value.instanceId)).toMatchObject({ state: "open", generation: 1, processEpoch: 1 });
      expect(activeOf(ledger)).toEqual(["A1"]);
    });

    test("W131.15 converges on the first retry after a single crash", async () => {
      for (let at = 1; ; at += 1) {
        const { ledger } = await assignedLedger();
        const died = await dies(ledger, at, when, (store) => registered(servingOver(store), { userKey: A }));
        const { instanceId, epoch } = await registered(servingOver(ledger.store()), { userKey: A });
        expect([at, uidsOf(ledger), epoch]).toEqual([at, [`uid.${instanceId}`], 1]);
        expect([at, gateOf(ledger, instanceId).generation, activeOf(ledger)]).toEqual([at, 1, ["A1"]]);
        if (!died) break;
      }
    });

    test("W131.07 leaves only the new key active after a takeover", async () => {
      for (let at = 1; ; at += 1) {
        const { ledger } = await assignedLedger();
        const died = await dies(ledger, at, when, (store) => registered(servingOver(store), { userKey: A }));
        const [gate] = ledger.keys("auth").filter((key) => key.startsWith("epgate."));
        const instanceId = gate?.split(".").at(-1);
        const begun = await registered(servingOver(ledger.store()), { userKey: B, instanceId });
        expect([at, activeOf(ledger)]).toEqual([at, [`B${begun.epoch}`]]);
        // The original process is rejected if it was merely slow.
        const late = instanceId === undefined ? undefined : entryOf({ instanceId, epoch: 1 }, A);
        const outcome = late === undefined ? "expired" : (await failure(servingOver(ledger.store()).enter(late))).code;
        expect([at, outcome, activeOf(ledger)]).toEqual([at, "expired", [`B${begun.epoch}`]]);
        if (!died) break;
      }
    });
  });
});

describe("a takeover", () => {
  describe.each(WHENS)("W131.07 W131L.08 that crashes %s each write", (when) => {
    test("W131.07 converges by a retry of the same key: one epoch, one active row, the predecessor revoked", async () => {
      for (let at = 1; ; at += 1) {
        const { ledger, instanceId } = await served();
        const died = await dies(ledger, at, when, (store) =>
          registered(servingOver(store), { userKey: B, instanceId, revision: 8 }),
        );
        const begun = await registered(servingOver(ledger.store()), { userKey: B, instanceId, revision: 8 });
        expect([at, begun.epoch, activeOf(ledger)]).toEqual([at, 2, ["B2"]]);
        expect([at, gateOf(ledger, instanceId)]).toEqual([
          at,
          expect.objectContaining({
            state: "open",
            generation: 2,
            processEpoch: 2,
            registrationRevision: 8,
            lastTakeoverOpId: `take-${B}`,
          }),
        ]);
        expect(credentialsOf(ledger).find(({ credentialId }) => credentialId === A)?.state).toBe("revoked");
        if (!died) break;
      }
    });

    test("W131.07 converges after consecutive crashes", async () => {
      const { ledger, instanceId } = await served();
      const { value, deaths } = await crashLoop(ledger, when, (store) =>
        registered(servingOver(store), { userKey: B, instanceId }),
      );
      expect([value.epoch, deaths > 1, activeOf(ledger)]).toEqual([2, true, ["B2"]]);
    });

    test("W131.07 is finished under its own id by another key, which then begins its own", async () => {
      for (let at = 1; ; at += 1) {
        const { ledger, instanceId } = await served();
        const died = await dies(ledger, at, when, (store) =>
          registered(servingOver(store), { userKey: B, instanceId }),
        );
        const { epoch } = await registered(servingOver(ledger.store()), { userKey: C, instanceId });
        const gate = gateOf(ledger, instanceId);
        expect([at, activeOf(ledger), gate]).toEqual([
          at,
          [`C${epoch}`],
          expect.objectContaining({
            state: "open",
            processEpoch: epoch,
            generation: epoch,
            lastTakeoverOpId: `take-${C}`,
          }),
        ]);
        expect((await failure(servingOver(ledger.store()).enter(entryOf({ instanceId, epoch: 2 }, B)))).code).toBe(
          "expired",
        );
        if (!died) break;
      }
    });
  });

  test("W131.07 a failed barrier leaves the gate frozen and credentials revoked, and blocks new ones", async () => {
    const { ledger, instanceId } = await served();
    const stuck = servingOver(ledger.store(), { barrier: () => Promise.reject(new Error("not proved")) });
    await expect(stuck.begin({ endpoint: ENDPOINT, owner: OWNER, userKey: B, instanceId })).rejects.toThrow(
      "not proved",
    );
    const frozen = { state: "frozen", processEpoch: 1, generation: 1, op: { opId: `take-${B}`, kind: "takeover" } };
    expect(gateOf(ledger, instanceId)).toMatchObject(frozen);
    for (const [key, epoch] of [
      [A, 1],
      [B, 1],
      [B, 2],
      [C, 2],
    ] as const) {
      expect((await failure(stuck.enter(entryOf({ instanceId, epoch }, key)))).code).toBe("expired");
    }
    expect(activeOf(ledger)).toEqual([]);
    expect(credentialsOf(ledger).map(({ credentialId }) => credentialId)).toEqual([A]);
    // Another key cannot bypass the barrier.
    await expect(stuck.begin({ endpoint: ENDPOINT, owner: OWNER, userKey: C, instanceId })).rejects.toThrow(
      "not proved",
    );
    expect(gateOf(ledger, instanceId)).toMatchObject(frozen);
    // The original key resumes where it stopped.
    expect((await registered(servingOver(ledger.store()), { userKey: B, instanceId })).epoch).toBe(2);
  });

  test("W131.07 a retried barrier receives the same revoked credentials", async () => {
    const { ledger, instanceId } = await served();
    const asked: unknown[] = [];
    const counted = servingOver(ledger.store(), {
      barrier: async (holder, revoked) => {
        asked.push([holder, revoked.map(({ credentialId, state, exp }) => [credentialId, state, exp])]);
        if (asked.length === 1) throw new Error("not yet");
      },
    });
    const request = { endpoint: ENDPOINT, owner: OWNER, userKey: B, instanceId };
    await expect(counted.begin(request)).rejects.toThrow("not yet");
    await counted.begin(request);
    const family = [{ owner: OWNER, actor: `svc_${instanceId}` }, [[A, "revoked", EXPIRES]]];
    expect(asked).toEqual([family, family]);
  });

  test("W131.07 a replaced key cannot take the instance back or freeze its gate", async () => {
    const { ledger, instanceId } = await served();
    await registered(servingOver(ledger.store()), { userKey: B, instanceId });
    const error = await failure(registered(servingOver(ledger.store()), { userKey: A, instanceId }));
    expect([error.code, error.outcome]).toEqual(["already-exists", "not-executed"]);
    expect([activeOf(ledger), gateOf(ledger, instanceId).state]).toEqual([["B2"], "open"]);
  });

  test("W131.07 repeats a lost reply to the serving process", async () => {
    const { ledger, instanceId } = await served();
    const before = gateOf(ledger, instanceId);
    const serving = servingOver(ledger.store(), { barrier: () => Promise.reject(new Error("asked")) });
    expect((await serving.begin({ endpoint: ENDPOINT, owner: OWNER, userKey: A, instanceId })).epoch).toBe(1);
    expect((await serving.begin({ endpoint: ENDPOINT, owner: OWNER, userKey: A })).instanceId).toBe(instanceId);
    expect(gateOf(ledger, instanceId)).toEqual(before);
  });

  test("W131.07 a stale process does not revoke its successors' credentials", async () => {
    const { ledger, instanceId } = await served();
    const quick = servingOver(ledger.store());
    const store = ledger.store();
    let overtaken: Promise<unknown> | undefined;
    const slow: LedgerStore = {
      ...store,
      // B has frozen the gate and is listing credentials when C finishes the takeover and starts serving.
      scan: async (asked, pick) => {
        await (overtaken ??= registered(quick, { userKey: C, instanceId }));
        return store.scan(asked, pick);
      },
    };
    const late = await servingOver(slow).begin({ endpoint: ENDPOINT, owner: OWNER, userKey: B, instanceId });
    // B performed a new takeover instead of adopting C's epoch.
    expect([late.epoch, activeOf(ledger)]).toEqual([4, []]);
    expect(gateOf(ledger, instanceId)).toMatchObject({ state: "frozen", processEpoch: 3, op: { opId: `take-${B}` } });
  });

  test("W131.07 a frozen gate is opened by its own operation, at the next epoch and no other", async () => {
    const { ledger, instanceId } = await served();
    const serving = servingOver(ledger.store());
    const begun = await serving.begin({ endpoint: ENDPOINT, owner: OWNER, userKey: B, instanceId });
    const at = { ...begun, endpoint: ENDPOINT, registrationRevision: 8 };
    const frozen = gateOf(ledger, instanceId);
    for (const over of [{ opId: `take-${C}` }, { opId: `serve-${A}` }, { epoch: 1 }, { epoch: 3 }]) {
      expect([over, (await failure(serving.open({ ...at, ...over }))).code]).toEqual([over, "expired"]);
    }
    expect((await failure(serving.open({ ...at, instanceId: "z".repeat(26) }))).code).toBe("expired");
    expect(gateOf(ledger, instanceId)).toEqual(frozen);
    await serving.open(at);
    for (const epoch of [1, 3]) expect((await failure(serving.open({ ...at, epoch }))).code).toBe("expired");
  });

  test("W131L.08 a late request never lowers the registration revision", async () => {
    const { ledger, instanceId } = await served();
    const serving = servingOver(ledger.store());
    const at = { endpoint: ENDPOINT, instanceId, opId: `serve-${A}`, epoch: 1 };
    await serving.open({ ...at, registrationRevision: 9 });
    await serving.open({ ...at, registrationRevision: 7 });
    expect(gateOf(ledger, instanceId)).toMatchObject({ state: "open", registrationRevision: 9, generation: 1 });
  });
});

describe("ownership", () => {
  test("W132.01 W132.16 assigning a name is idempotent and rejects a second owner", async () => {
    const { ledger } = await served();
    const serving = servingOver(ledger.store());
    const before = ledger.row("auth", endpointKey.name(ENDPOINT));
    await assigned(serving);
    const other = await failure(serving.assign({ endpoint: ENDPOINT, owner: STRANGER, by: OPERATOR }));
    expect([other.code, other.outcome]).toEqual(["already-exists", "not-executed"]);
    expect(ledger.row("auth", endpointKey.name(ENDPOINT))).toEqual(before);
  });

  test.each(WHENS)("W132.16 an assignment that crashes %s its write can be retried", async (when) => {
    const ledger = memoryLedger();
    await crashLoop(ledger, when, (store) => assigned(servingOver(store)));
    expect(ledger.row("auth", endpointKey.name(ENDPOINT))).toMatchObject({
      owner: OWNER,
      endpoint: ENDPOINT,
      kind: "service-name",
    });
  });

  test("W132.16 W132.01 another owner cannot begin, take over or record, and writes nothing", async () => {
    const { ledger, instanceId } = await served();
    const serving = servingOver(ledger.store());
    await serving.assign({ endpoint: "com.other.thing", owner: STRANGER, by: OPERATOR });
    const before = ledger.writes.length;
    const asks = [
      serving.begin({ endpoint: ENDPOINT, owner: STRANGER, userKey: B }),
      serving.begin({ endpoint: ENDPOINT, owner: STRANGER, userKey: B, instanceId }),
      serving.begin({ endpoint: "com.nobody.thing", owner: OWNER, userKey: B }),
      serving.begin({ endpoint: "com.other.thing", owner: STRANGER, userKey: B, instanceId }),
      serving.begin({ endpoint: ENDPOINT, owner: OWNER, userKey: B, instanceId: "z".repeat(26) }),
      serving.enter(entryOf({ instanceId, epoch: 1 }, B, STRANGER)),
    ];
    const codes = await Promise.all(asks.map(async (ask) => (await failure(ask)).code));
    const denied = "permission-denied";
    expect(codes).toEqual([denied, denied, denied, "not-found", "not-found", "expired"]);
    expect(ledger.writes.length).toBe(before);
  });

  test("W131.15 rejects a reserved id and preserves its reservation", async () => {
    const bytes = (count: number) => new Uint8Array(count).fill(9);
    const ledger = memoryLedger();
    const serving = servingOver(ledger.store(), { random: bytes });
    await assigned(serving);
    const first = await registered(serving, { userKey: A });
    const error = await failure(registered(serving, { userKey: B }));
    expect([error.code, activeOf(ledger)]).toEqual(["already-exists", ["A1"]]);
    expect(ledger.row("records", ledgerKey.uid(first.instanceId))).toMatchObject({ opId: `serve-${A}` });
    // The refusal is the same at a retry, and the gate of the first is untouched.
    expect((await failure(registered(serving, { userKey: B }))).code).toBe("already-exists");
    expect(gateOf(ledger, first.instanceId)).toMatchObject({ state: "open", generation: 1 });
  });

  test("W131.15 each newly registered key gets a new instance", async () => {
    const { ledger, instanceId } = await served();
    const serving = servingOver(ledger.store());
    const second = await registered(serving, { userKey: B });
    expect(second.instanceId).not.toBe(instanceId);
    expect(activeOf(ledger).toSorted()).toEqual(["A1", "B1"]);
    await serving.assign({ endpoint: "com.acme.other", owner: OWNER, by: OPERATOR });
    const error = await failure(serving.begin({ endpoint: "com.acme.other", owner: OWNER, userKey: A }));
    expect(error.code).toBe("already-exists");
  });

  test("W131.07 a key that never held the instance gets no credential at any epoch", async () => {
    const { ledger, instanceId } = await served();
    const serving = servingOver(ledger.store());
    for (const epoch of [1, 2]) {
      expect((await failure(serving.enter(entryOf({ instanceId, epoch }, B)))).code).toBe("expired");
    }
    expect(activeOf(ledger)).toEqual(["A1"]);
  });
});

describe("W131L.01 a renewal", () => {
  test("W131L.01 only extends its row's expiry, and touches the gate", async () => {
    const { ledger, instanceId } = await served();
    const serving = servingOver(ledger.store());
    const entry = entryOf({ instanceId, epoch: 1 }, A);
    await serving.enter({ ...entry, expires: EXPIRES + 60 });
    await serving.enter({ ...entry, expires: EXPIRES - 60 });
    expect(credentialsOf(ledger).map(({ exp, state }) => [exp, state])).toEqual([[EXPIRES + 60, "active"]]);
    expect(ledger.writes.at(-1)).toBe(`auth/${endpointKey.gate(ENDPOINT, instanceId)}`);
  });

  test("W131L.01 never revives a revoked row, even with the gate open at its epoch", async () => {
    const { ledger, instanceId } = await served();
    const key = endpointKey.cred(ENDPOINT, instanceId, A);
    ledger.put("auth", key, { ...Object(ledger.row("auth", key)), state: "revoked" });
    const before = ledger.writes.length;
    for (const expires of [EXPIRES, EXPIRES + 60]) {
      const entry = { ...entryOf({ instanceId, epoch: 1 }, A), expires };
      expect((await failure(servingOver(ledger.store()).enter(entry))).code).toBe("expired");
    }
    expect([activeOf(ledger), ledger.writes.length]).toEqual([[], before]);
  });

  test.each(WHENS)("W131L.01 that crashes %s each write leaves one active row for the retry", async (when) => {
    const { ledger, instanceId } = await served();
    const entry = { ...entryOf({ instanceId, epoch: 1 }, A), expires: EXPIRES + 60 };
    const { deaths } = await crashLoop(ledger, when, (store) => servingOver(store).enter(entry));
    expect(deaths).toBeGreaterThan(0);
    expect(credentialsOf(ledger).map(({ exp, state }) => [exp, state])).toEqual([[EXPIRES + 60, "active"]]);
  });

  test("W131L.01 W131.07 a recording that loses to a takeover leaves no active row, even after a crash", async () => {
    const { ledger, instanceId } = await served();
    // B takes the instance over and dies between its row and the gate.
    const serving = servingOver(ledger.store());
    const begun = await serving.begin({ endpoint: ENDPOINT, owner: OWNER, userKey: B, instanceId });
    await serving.open({ ...begun, endpoint: ENDPOINT, registrationRevision: 8 });
    await dies(ledger, 1, "after", (store) => servingOver(store).enter(entryOf(begun, B)));
    expect(activeOf(ledger)).toEqual(["B2"]);
    await registered(serving, { userKey: C, instanceId });
    expect(activeOf(ledger)).toEqual(["C3"]);
    expect((await failure(serving.enter(entryOf(begun, B)))).code).toBe("expired");
    expect(activeOf(ledger)).toEqual(["C3"]);
  });
});

describe("W131L.01 a row that was written too late", () => {
  test("W131L.01 W131.07 a retry after a crash is rejected and leaves no active row", async () => {
    const { ledger, instanceId } = await served();
    const serving = servingOver(ledger.store());
    const begun = await serving.begin({ endpoint: ENDPOINT, owner: OWNER, userKey: B, instanceId });
    await serving.open({ ...begun, endpoint: ENDPOINT, registrationRevision: 8 });
    // C takes over after B reads the gate and before B writes its row.
    const dying = ledger.store({ at: 1, when: "after" });
    const late: LedgerStore = {
      ...dying,
      create: async (...row) => {
        await registered(serving, { userKey: C, instanceId });
        return dying.create(...row);
      },
    };
    await expect(servingOver(late).enter(entryOf(begun, B))).rejects.toThrow("after write 1");
    expect(activeOf(ledger).toSorted()).toEqual(["B2", "C3"]);
    expect((await failure(serving.enter(entryOf(begun, B)))).code).toBe("expired");
    expect(activeOf(ledger)).toEqual(["C3"]);
    // Without a retry, the next takeover revokes it.
    await registered(serving, { userKey: D, instanceId });
    expect(activeOf(ledger)).toEqual(["D4"]);
  });
});

describe("W131L.08 strict rows", () => {
  const rows = (instanceId: string) =>
    [
      ["auth", endpointKey.name(ENDPOINT)],
      ["auth", endpointKey.gate(ENDPOINT, instanceId)],
      ["auth", endpointKey.cred(ENDPOINT, instanceId, A)],
      ["auth", endpointKey.stage(`serve-${A}`)],
      ["records", ledgerKey.uid(instanceId)],
    ] as const;

  /** Every operation that reads rows. Each of the five rows is needed by at least one. */
  const asks = (ledger: MemoryLedger, instanceId: string) => {
    const serving = servingOver(ledger.store());
    return [
      () => registered(serving, { userKey: A }),
      () => registered(serving, { userKey: B, instanceId }),
      () => serving.enter(entryOf({ instanceId, epoch: 1 }, A)),
    ];
  };

  test.each([0, 1, 2, 3, 4])("W131L.08 rejects row %i with an unknown field and leaves it unchanged", async (which) => {
    const { ledger, instanceId } = await served();
    const [bucket, key] = rows(instanceId)[which] ?? ["auth", ""];
    const odd = { ...(ledger.row(bucket, key) as object), later: 1 };
    ledger.put(bucket, key, odd);
    const outcomes = await Promise.allSettled(asks(ledger, instanceId).map((ask) => ask()));
    expect(
      outcomes.map((one) => (one.status === "rejected" ? String((one.reason as Error).message) : "")),
    ).toContainEqual(expect.stringContaining(key));
    expect(ledger.row(bucket, key)).toEqual(odd);
  });

  test.each([0, 1, 2, 3, 4])("W131L.08 treats deleted row %i as corrupt, not absent", async (which) => {
    const { ledger, instanceId } = await served();
    const [bucket, key] = rows(instanceId)[which] ?? ["auth", ""];
    ledger.mark(bucket, key);
    const said: string[] = [];
    for (const ask of asks(ledger, instanceId)) {
      said.push(
        await ask().then(
          () => "done",
          (error: CotalError) => `${error.code}: ${error.message}`,
        ),
      );
    }
    expect(said).toContainEqual(expect.stringMatching(/^failed-precondition: the ledger row .* was deleted/));
    expect(said.filter((one) => one.includes(`${key} was deleted`))).not.toEqual([]);
    expect(ledger.row(bucket, key)).toBeUndefined();
  });

  test("W131L.08 rejects a gate that belongs to another principal", async () => {
    const { ledger, instanceId } = await served();
    const key = endpointKey.gate(ENDPOINT, instanceId);
    ledger.put("auth", key, { ...gateOf(ledger, instanceId), principal: `${STRANGER}.svc_${instanceId}` });
    const serving = servingOver(ledger.store());
    expect((await failure(registered(serving, { userKey: B, instanceId }))).code).toBe("not-found");
    expect((await failure(serving.enter(entryOf({ instanceId, epoch: 1 }, A)))).code).toBe("expired");
  });

  test("W131.07 a retiring or retired instance cannot register again", async () => {
    for (const state of ["frozen", "retired"] as const) {
      const { ledger, instanceId } = await served();
      const gate = { ...gateOf(ledger, instanceId), state, op: { opId: "end", kind: "retirement" } };
      ledger.put("auth", endpointKey.gate(ENDPOINT, instanceId), gate);
      const serving = servingOver(ledger.store());
      expect((await failure(registered(serving, { userKey: B, instanceId }))).code).toBe("failed-precondition");
      expect((await failure(registered(serving, { userKey: A }))).code).toBe("expired");
      expect(gateOf(ledger, instanceId)).toEqual(gate);
    }
  });
});
