/** The checks that the reconciler makes before reopening a gate (§13.1), without a broker. */
import { describe, expect, test } from "vitest";
import { GONE, type Liveness } from "../../../../services/auth/authority/liveness.ts";
import { createAuthority } from "../../../../services/auth/authority/authority.ts";
import type { AuthorityDeps } from "../../../../services/auth/authority/dependencies.ts";
import { type MemoryLedger, memoryLedger } from "../../../support/identity/memory-ledger.ts";
import {
  EXECUTOR,
  OWNER,
  CHECK_RESULTS,
  SIGN_IN,
  memoryAuthorityDeps,
} from "../../../support/identity/authority-dependencies.ts";
import { failure } from "../../../support/refusal.ts";

const p = { owner: OWNER, actor: "alice" };
const blind = () =>
  Promise.resolve({ kind: "unknown", code: "unavailable", why: "nobody answered", next: "ask later" } as const);

type Left = { readonly ledger: MemoryLedger; readonly uid: string; readonly stage: string };

/** A takeover that failed to verify disconnection and was then abandoned. */
async function left(): Promise<Left> {
  const ledger = memoryLedger();
  const authority = createAuthority(memoryAuthorityDeps(ledger.store(), { evictAndVerify: blind }));
  const { uid } = await authority.enrol(p, SIGN_IN);
  expect(await failure(authority.takeOver(p, uid, 1))).toMatchObject({ code: "unavailable" });
  const stage = `stage.takeover-${uid}-1.takeover`;
  expect(ledger.row("auth", stage)).toMatchObject({ fromEpoch: 1, executor: EXECUTOR });
  return { ledger, uid, stage };
}

const another = (ledger: MemoryLedger, over: Partial<AuthorityDeps>) =>
  createAuthority(memoryAuthorityDeps(ledger.store(), over));
const answering =
  (first: Liveness["kind"], second: Liveness["kind"]): AuthorityDeps["connectionLiveness"] =>
  ({ cid }) =>
    Promise.resolve(CHECK_RESULTS[cid === EXECUTOR.ledger.cid ? first : second]);

describe("W131L.06 a retirement that finds the gate held by a takeover", () => {
  test.each<[Liveness["kind"], Liveness["kind"], string]>([
    ["live", "live", "and the process running it is alive"],
    ["gone", "live", "and the process running it is alive"],
    ["live", "unknown", "and the process running it is alive"],
    ["gone", "unknown", "running it is unknown: a server is silent"],
    ["unknown", "unknown", "running it is unknown"],
  ])("W131L.06 refuses while its connections are %s and %s, and opens nothing", async (first, second, words) => {
    const { ledger, uid } = await left();
    const before = ledger.row("auth", `gate.${uid}`);
    const refused = await failure(another(ledger, { connectionLiveness: answering(first, second) }).retire(p, uid));
    expect([refused.code, refused.next]).toEqual([
      "conflict",
      `let that operation finish: cotal actor rotate ${OWNER}.alice`,
    ]);
    expect(String(refused)).toContain(words);
    expect(ledger.row("auth", `gate.${uid}`)).toEqual(before);
  });

  test("W131L.06 once both are gone, reopens under the dead operation's id and epoch at the next generation, then retires", async () => {
    const { ledger, uid } = await left();
    const writes = ledger.writes.length;
    await another(ledger, { connectionLiveness: answering("gone", "gone") }).retire(p, uid);
    const gate = ledger.writes.slice(writes).filter((key) => key === `auth/gate.${uid}`);
    // Reopened, frozen by the retirement, then retired.
    expect(gate).toHaveLength(3);
    expect(ledger.row("auth", `gate.${uid}`)).toMatchObject({ state: "retired", generation: 2 });
    expect(ledger.row("records", `lifecycle.${OWNER}.alice`)).toMatchObject({ state: "retired", processEpoch: 1 });
  });

  test("W131L.06 cannot verify an executor that was never recorded", async () => {
    const { ledger, uid, stage } = await left();
    ledger.put("auth", stage, { ...(ledger.row("auth", stage) as object), lifecycleUid: "z".repeat(26) });
    const refused = await failure(another(ledger, { connectionLiveness: answering("gone", "gone") }).retire(p, uid));
    expect(String(refused)).toContain("never recorded");
    expect(ledger.row("auth", `gate.${uid}`)).toMatchObject({ state: "frozen" });
  });

  test("W131L.06 detects another process that resumes the takeover during verification", async () => {
    const { ledger, uid, stage } = await left();
    const connectionLiveness = (): Promise<Liveness> => {
      const row = ledger.row("auth", stage) as { readonly executor: typeof EXECUTOR };
      ledger.put("auth", stage, { ...row, executor: { ...EXECUTOR, records: { ...EXECUTOR.records, cid: 9 } } });
      return Promise.resolve(GONE);
    };
    const refused = await failure(another(ledger, { connectionLiveness }).retire(p, uid));
    expect(refused).toMatchObject({ code: "conflict" });
    expect(String(refused)).toContain("another process has resumed");
    expect(ledger.row("auth", `gate.${uid}`)).toMatchObject({ state: "frozen" });
  });

  test("W131L.06 a process is recorded before it resumes a takeover", async () => {
    const { ledger, uid, stage } = await left();
    const executor = { ...EXECUTOR, ledger: { ...EXECUTOR.ledger, cid: 7 } };
    expect(await another(ledger, { executor: () => executor }).takeOver(p, uid, 1)).toBe(2);
    expect(ledger.row("auth", stage)).toMatchObject({ executor });
  });
});
