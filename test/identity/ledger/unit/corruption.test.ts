/**
 * An operation that reads a deleted or malformed permanent row (§13.1) must fail, name the key and write nothing. The
 * keys are found by recording each operation's reads.
 */
import { describe, expect, test } from "vitest";
import { createAuthority } from "../../../../services/auth/authority/authority.ts";
import type { LedgerStore, ReadBucket } from "../../../../shared/identity/server/store.ts";
import { readRow } from "../../../../shared/identity/server/store.ts";
import { GateRow } from "../../../../shared/identity/rows/ledger.ts";
import { AUTH_FAMILIES, isPrunable } from "../../../../shared/identity/rows/families.ts";
import { RECORD_KINDS } from "../../../../shared/endpoints/rows/record-kinds.ts";
import { type MemoryLedger, memoryLedger } from "../../../support/identity/memory-ledger.ts";
import { EVERYTHING, OWNER, SIGN_IN, memoryAuthorityDeps } from "../../../support/identity/authority-dependencies.ts";
import { failure } from "../../../support/refusal.ts";

const alice = { owner: OWNER, actor: "alice" };
type Key = { readonly bucket: ReadBucket; readonly key: string };

/** Wraps the store to record reads. */
function heard(store: LedgerStore, onRead: (key: Key) => void): LedgerStore {
  return {
    ...store,
    read: (bucket, key) => {
      onRead({ bucket, key });
      return store.read(bucket, key);
    },
  };
}

/** Alice, signed in; hers is the only lifecycle. */
async function enrolled(): Promise<{ ledger: MemoryLedger; uid: string; act: Parameters<FullAuthority["check"]>[0] }> {
  const ledger = memoryLedger();
  const { uid, credentialId } = await createAuthority(memoryAuthorityDeps(ledger.store())).enrol(alice, SIGN_IN);
  return { ledger, uid, act: { ...alice, lifecycleUid: uid, credentialId } };
}
type FullAuthority = ReturnType<typeof createAuthority>;

const OPERATIONS: Readonly<Record<string, (primary: FullAuthority, uid: string) => Promise<unknown>>> = {
  "an exchange": (primary) => primary.enrol(alice, SIGN_IN),
  "a grant": (primary) => primary.grant({ ...alice, ...EVERYTHING, name: "A", kind: "interactive" }),
  "narrowing a grant": (primary) => primary.narrow(alice, { allowPublish: [] }),
  "a revocation": (primary) => primary.revoke(alice),
  "a retirement": (primary, uid) => primary.retire(alice, uid),
  "a takeover": (primary, uid) => primary.takeOver(alice, uid, 1),
};

describe("PB.02 W131.01 rows that are never deleted", () => {
  const damages: readonly [string, (ledger: MemoryLedger, key: Key) => void][] = [
    ["deleted", (ledger, { bucket, key }) => ledger.mark(bucket, key)],
    ["malformed", (ledger, { bucket, key }) => ledger.put(bucket, key, { v: 9 })],
  ];
  const cases = Object.entries(OPERATIONS).flatMap(([name, run]) =>
    damages.map(([how, damage]) => [name, how, run, damage] as const),
  );

  test.each(cases)("PB.02 W131.01 %s fails and names each row that is %s", async (_, __, run, damage) => {
    const whole = await enrolled();
    const read = new Map<string, Key>();
    const listening = heard(whole.ledger.store(), (one) => read.set(`${one.bucket} ${one.key}`, one));
    await run(createAuthority(memoryAuthorityDeps(listening)), whole.uid);
    const there = await enrolled();
    const own = ({ bucket, key }: Key): Key => ({ bucket, key: key.replaceAll(whole.uid, there.uid) });
    // Only permanent rows that already exist. Frontier and stage rows are created by the operation.
    const kept = [...read.values()]
      .map(own)
      .filter(({ bucket, key }) => !isPrunable(bucket, key) && there.ledger.row(bucket, key) !== undefined);
    expect(kept.length).toBeGreaterThan(0);
    for (const one of kept) {
      const { ledger, uid } = await enrolled();
      const mine: Key = { bucket: one.bucket, key: one.key.replaceAll(there.uid, uid) };
      damage(ledger, mine);
      const refused = await failure(run(createAuthority(memoryAuthorityDeps(ledger.store())), uid));
      expect(refused).toMatchObject({
        code: "failed-precondition",
        message: expect.stringContaining(mine.key) as string,
      });
      // The row was not treated as absent and recreated.
      const raw = await ledger.store().read(mine.bucket, mine.key);
      expect(raw.kind === "marker" || (raw.kind === "value" && JSON.stringify(raw.value) === '{"v":9}')).toBe(true);
    }
  });

  test.each(damages)("PB.02 W10.07 a connect fails and names each permanent row that is %s", async (_, damage) => {
    for (const lead of ["actor.", "gate.", "lifecycle."]) {
      const { ledger, act } = await enrolled();
      const bucket = lead === "lifecycle." ? "records" : "auth";
      const key = ledger.keys(bucket).find((one) => one.startsWith(lead)) ?? "";
      damage(ledger, { bucket, key });
      const checked = await createAuthority(memoryAuthorityDeps(ledger.store())).check(act);
      expect(checked).toMatchObject({ ok: false, reason: expect.stringContaining(key) as string });
    }
  });
});

describe("prunable key families", () => {
  test("PB.02 every family matches the expected table", () => {
    const auth = Object.keys(AUTH_FAMILIES).filter((family) => isPrunable("auth", `${family}.x`));
    expect(auth.toSorted()).toEqual(["natkey"]);
    const records = Object.keys(RECORD_KINDS).filter((kind) => isPrunable("records", `${kind}.x`));
    expect(records.toSorted()).toEqual(["contracts", "svc"]);
    expect(isPrunable("auth", "unheard-of.x")).toBe(false);
    expect(isPrunable("records", "unheard-of.x")).toBe(false);
    expect(isPrunable("sessions", "session.x")).toBe(false);
  });

  test("PB.02 a marker in a prunable family means that the row is absent", async () => {
    const ledger = memoryLedger();
    ledger.mark("auth", "natkey.a");
    ledger.mark("auth", "gate.a");
    expect(await readRow(ledger.store(), "auth", "natkey.a", GateRow)).toBeUndefined();
    expect(await failure(readRow(ledger.store(), "auth", "gate.a", GateRow))).toMatchObject({
      message: expect.stringContaining("gate.a") as string,
    });
  });
});
