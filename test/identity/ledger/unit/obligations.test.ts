/** Obligations (§13.8): rows, admission racing with retirement, and draining after crashes. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { activate } from "../../../../shared/identity/server/lifecycle/activation.ts";
import {
  admit,
  acceptAndApplyObligation,
  drainObligations,
  settleSelf,
} from "../../../../shared/identity/server/lifecycle/obligations.ts";
import { beginRetirement, completeRetirement } from "../../../../shared/identity/server/lifecycle/retirement.ts";
import type { LedgerStore } from "../../../../shared/identity/server/store.ts";
import { canonicalDigest } from "../../../../shared/core/contract/canonical.ts";
import { CotalError } from "../../../../shared/core/contract/errors.ts";
import { ObligationRow, obligationKey, obligationMayMove } from "../../../../shared/identity/rows/obligations.ts";
import { parseRecordKey } from "../../../../shared/endpoints/rows/record-kinds.ts";
import { type MemoryLedger, crashLoop, memoryLedger } from "../../../support/identity/memory-ledger.ts";
import { failure } from "../../../support/refusal.ts";
import { stepped } from "../../support/stepped-ledger.ts";

const alice = { owner: "u_aaaaaaaaaaaaaaaaaaaaaaaaaa", actor: "alice" };
const UID = "q".repeat(26);
const caller = { owner: "u_bbbbbbbbbbbbbbbbbbbbbbbbbb", actor: "bob", uid: "r".repeat(26) };
const name = (id: string) => ({ target: UID, endpoint: "com.acme.deploy", ...caller, id });
/** An in-memory scan sees every row. */
const ANY_HEAD = { key: "lifecycle.x", revision: 0 };
const KEY = (id: string): string => `oblig.${UID}.com_acme_deploy.${caller.owner}.bob.${caller.uid}.${id}`;

const commit = (id: string) => {
  const commitValue = { by: id };
  return {
    decision: "self",
    opId: id,
    commitKey: `goal.${id}`,
    commitBaseRevision: 0,
    commitValue,
    commitDigest: canonicalDigest(commitValue),
  } as const;
};

async function born(): Promise<MemoryLedger> {
  const ledger = memoryLedger();
  await activate(
    ledger.store(),
    {
      opId: "birth",
      principal: alice,
      requestDigest: "d",
      managerInstance: "m",
      uid: UID,
      now: 1,
      random: (n) => new Uint8Array(n),
    },
    () => Promise.resolve(),
  );
  return ledger;
}

async function end(store: LedgerStore): Promise<void> {
  const { opId } = await beginRetirement(store, alice, `retire-${UID}`, UID);
  await completeRetirement(store, alice, UID, opId, { DM_main: 1 }, () => Promise.resolve(), settleSelf(store));
}

const stateOf = (ledger: MemoryLedger, id: string) => ObligationRow.parse(ledger.row("records", KEY(id))).state;

async function ended(run: Promise<unknown>): Promise<string> {
  try {
    await run;
    return "ok";
  } catch (thrown) {
    if (!(thrown instanceof CotalError)) throw thrown;
    return thrown.code;
  }
}

describe("PB.08 the rows", () => {
  test("PB.08 the key names target, endpoint, caller and id; `ep` stands for no target", () => {
    expect(obligationKey.of(name("x1"))).toBe(KEY("x1"));
    expect(obligationKey.of({ ...name("x1"), target: "ep" })).toMatch(/^oblig\.ep\.com_acme_deploy\./);
    expect(parseRecordKey(KEY("x1"))).toMatchObject({
      kind: "oblig",
      writer: "ledger",
      values: { target: UID, id: "x1" },
    });
    expect(parseRecordKey("oblig.nobody.x")).toBeUndefined();
  });

  test("PB.08 both kinds have strict schemas and reject each other's fields", () => {
    const self = { v: 1, state: "provisional", mappingRevision: 3, ...commit("a") };
    const epf = {
      v: 1,
      state: "accepted",
      decision: "epf",
      opId: "a",
      fingerprint: `sha256:${"0".repeat(64)}`,
      sourceSeq: 1,
      route: "epw.x.p",
    };
    for (const row of [self, epf]) {
      expect(ObligationRow.safeParse(row).success).toBe(true);
      expect(ObligationRow.safeParse({ ...row, extra: 1 }).success).toBe(false);
    }
    expect(ObligationRow.safeParse({ ...self, route: "x" }).success).toBe(false);
    expect(ObligationRow.safeParse({ ...epf, commitKey: "x" }).success).toBe(false);
  });

  test("PD.02 have exactly the expected transitions", () => {
    const states = ["provisional", "accepted", "rejected", "terminal"] as const;
    const edges = (["absent", ...states] as const).flatMap((from) =>
      states.flatMap((to) => (obligationMayMove(from, to) ? [`${from} -> ${to}`] : [])),
    );
    expect(edges).toEqual([
      "absent -> provisional",
      "provisional -> accepted",
      "provisional -> rejected",
      "accepted -> terminal",
    ]);
  });
});

describe("PD.02 an admission", () => {
  test("PD.02 records the observed head, is idempotent, and conflicts if its id is reused", async () => {
    const ledger = await born();
    const row = await admit(ledger.store(), name("a"), alice, commit("a"));
    expect(row.value).toMatchObject({ state: "provisional", decision: "self" });
    expect(await admit(ledger.store(), name("a"), alice, commit("a"))).toMatchObject({ revision: row.revision });
    expect(await failure(admit(ledger.store(), name("a"), alice, commit("b")))).toMatchObject({ code: "conflict" });
  });

  test("PD.02 W131.04 W134.12 is refused for a target that is retiring, or has another lifecycle by now, and writes nothing", async () => {
    const ledger = await born();
    await beginRetirement(ledger.store(), alice, "end", UID);
    const before = ledger.writes.length;
    expect(await failure(admit(ledger.store(), name("a"), alice, commit("a")))).toMatchObject({ code: "expired" });
    const other = { ...name("a"), target: "s".repeat(26) };
    expect(await failure(admit(ledger.store(), other, alice, commit("a")))).toMatchObject({ code: "expired" });
    expect(ledger.writes.length).toBe(before);
  });

  test("PD.02 W134.12 fails its recheck if the target retired before the row was written", async () => {
    const ledger = await born();
    const store = ledger.store();
    const late: LedgerStore = {
      ...store,
      create: async (...row) => {
        await end(ledger.store());
        return store.create(...row);
      },
    };
    expect(await failure(admit(late, name("a"), alice, commit("a")))).toMatchObject({ code: "expired" });
    expect(stateOf(ledger, "a")).toBe("rejected");
    expect(await failure(acceptAndApplyObligation(ledger.store(), name("a"), alice))).toMatchObject({
      code: "expired",
    });
    expect(ledger.row("records", "goal.a")).toBeUndefined();
  });

  test("PD.02 PD.03 W134.12 is never left undecided by a concurrent retirement", async () => {
    await fc.assert(
      fc.asyncProperty(fc.scheduler(), async (scheduler) => {
        const ledger = await born();
        const process = (): LedgerStore => stepped(ledger.store(), scheduler);
        const admissions = ["a", "b", "c"].map(async (id) => {
          const store = process();
          const outcome = await ended(
            admit(store, name(id), alice, commit(id)).then(() => acceptAndApplyObligation(store, name(id), alice)),
          );
          return { id, outcome };
        });
        const over = ended(end(process()));
        await scheduler.waitFor(Promise.all([...admissions, over]));
        expect(await over).toBe("ok");
        for (const { id, outcome } of await Promise.all(admissions)) {
          const row = ledger.row("records", KEY(id));
          const state = row === undefined ? "none" : ObligationRow.parse(row).state;
          expect(["none", "terminal", "rejected"]).toContain(state);
          // Acceptance, the write and the reported result must all agree.
          expect([id, ledger.row("records", `goal.${id}`) !== undefined]).toEqual([id, state === "terminal"]);
          expect(outcome === "ok" && state !== "terminal").toBe(false);
        }
      }),
      { numRuns: 300 },
    );
  });
});

describe("PD.03 the drain", () => {
  /** An accepted obligation whose process crashed before making the write. */
  async function accepted(ledger: MemoryLedger, id: string): Promise<void> {
    const { value } = await admit(ledger.store(), name(id), alice, commit(id));
    ledger.put("records", KEY(id), { ...value, state: "accepted" });
  }

  test("PD.02 PD.03 applies pending writes, skips applied or superseded ones and rejects undecided rows", async () => {
    const ledger = await born();
    for (const id of ["landed", "base", "moved"]) await accepted(ledger, id);
    await admit(ledger.store(), name("undecided"), alice, commit("undecided"));
    ledger.put("records", "goal.landed", commit("landed").commitValue);
    ledger.put("records", "goal.moved", { by: "somebody else" });
    await drainObligations(ledger.store(), UID, ANY_HEAD, settleSelf(ledger.store()));
    const states = ["landed", "base", "moved", "undecided"].map((id) => stateOf(ledger, id));
    expect(states).toEqual(["terminal", "terminal", "terminal", "rejected"]);
    const written = ["landed", "base", "moved", "undecided"].map((id) => ledger.row("records", `goal.${id}`));
    expect(written).toEqual([{ by: "landed" }, { by: "base" }, { by: "somebody else" }, undefined]);
  });

  test.each(["before", "after"] as const)(
    "PD.02 PD.03 finishes a decision that crashes %s each write",
    async (when) => {
      for (let at = 1; at <= 3; at += 1) {
        const ledger = await born();
        await admit(ledger.store(), name("a"), alice, commit("a"));
        await expect(acceptAndApplyObligation(ledger.store({ at, when }), name("a"), alice)).rejects.toThrow(/write/);
        await crashLoop(ledger, when, (store) => drainObligations(store, UID, ANY_HEAD, settleSelf(store)));
        const state = stateOf(ledger, "a");
        expect(state).toBe(when === "before" && at === 1 ? "rejected" : "terminal");
        expect(ledger.row("records", "goal.a") !== undefined).toBe(state === "terminal");
      }
    },
  );

  test("PD.03 rescans until nothing is pending, settling late rows", async () => {
    const ledger = await born();
    await admit(ledger.store(), name("a"), alice, commit("a"));
    const settle = settleSelf(ledger.store());
    let late = false;
    await drainObligations(ledger.store(), UID, ANY_HEAD, async (key, row) => {
      if (!late) await admit(ledger.store(), name("late"), alice, commit("late"));
      late = true;
      await settle(key, row);
    });
    expect(stateOf(ledger, "late")).toBe("rejected");
  });

  test("PD.03 W131.11 an undecidable obligation is reported and blocks the retirement", async () => {
    const ledger = await born();
    await admit(ledger.store(), name("a"), alice, commit("a"));
    const { opId } = await beginRetirement(ledger.store(), alice, "end", UID);
    const finish = () => completeRetirement(ledger.store(), alice, UID, opId, {}, () => Promise.resolve());
    expect(await failure(finish())).toMatchObject({
      code: "failed-precondition",
      message: expect.stringContaining(KEY("a")) as string,
    });
    expect(ledger.row("records", `frontier.${UID}`)).toBeUndefined();
    expect(ledger.row("records", `lifecycle.${alice.owner}.alice`)).toMatchObject({ state: "retiring" });
  });
});
