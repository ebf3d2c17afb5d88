/** Credentials obtained with handles (§13.1): their lineage, crashes, races and cascading revocation. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { activate } from "../../../../shared/identity/server/lifecycle/activation.ts";
import { recordDerivedCredential, revokeHandle } from "../../../../shared/identity/server/credentials/derived.ts";
import { beginRetirement } from "../../../../shared/identity/server/lifecycle/retirement.ts";
import { CotalError } from "../../../../shared/core/contract/errors.ts";
import { CredentialRow } from "../../../../shared/identity/rows/ledger.ts";
import { SimulatedCrash, type MemoryLedger, memoryLedger } from "../../../support/identity/memory-ledger.ts";
import { OWNER, seededBytes } from "../../../support/identity/authority-dependencies.ts";
import { failure } from "../../../support/refusal.ts";
import { stepped } from "../../support/stepped-ledger.ts";

const NOW = 1_900_000_000;
const alice = { owner: OWNER, actor: "alice", uid: "a".repeat(26) };
const bob = { owner: OWNER, actor: "bob", uid: "b".repeat(26) };
const carol = { owner: OWNER, actor: "carol", uid: "c".repeat(26) };
const nothing = (): Promise<void> => Promise.resolve();
const principalOf = ({ owner, actor }: typeof alice) => ({ owner, actor });

/** Three lifecycles, each with its gate open. */
async function born(): Promise<MemoryLedger> {
  const ledger = memoryLedger();
  for (const one of [alice, bob, carol]) {
    const asked = { opId: `birth-${one.actor}`, principal: principalOf(one), requestDigest: "d", uid: one.uid };
    await activate(ledger.store(), { ...asked, managerInstance: "m", now: 1, random: seededBytes }, nothing);
  }
  return ledger;
}

const userKey = (letter: string) => `U${letter.repeat(55)}`;
const handle = (id: string) => ({ issuerKeyId: "key1", id });
const credential = (ledger: MemoryLedger, uid: string, id: string) =>
  CredentialRow.optional().parse(ledger.row("auth", `cred.${uid}.${id}`));
const isActive = (ledger: MemoryLedger, uid: string, id: string) => credential(ledger, uid, id)?.state === "active";

const codeOf = (thrown: unknown): string => (thrown instanceof CotalError ? thrown.code : String(thrown));

function unlessOurs(thrown: unknown): void {
  if (!(thrown instanceof CotalError)) throw thrown;
}

describe("W131L.02 credentials redeemed through handles", () => {
  const entry = (one: typeof alice, key: string, ...ids: string[]) => ({
    principal: principalOf(one),
    uid: one.uid,
    credentialId: userKey(key),
    expires: NOW + 9,
    handles: ids.map(handle),
  });

  /** A parent, two children, a grandchild and an unrelated handle. */
  async function redeemed(): Promise<MemoryLedger> {
    const ledger = await born();
    await recordDerivedCredential(ledger.store(), entry(alice, "A", "parent"));
    await recordDerivedCredential(ledger.store(), entry(bob, "B", "parent", "child"));
    await recordDerivedCredential(ledger.store(), entry(carol, "C", "parent", "child", "grandchild"));
    await recordDerivedCredential(ledger.store(), entry(carol, "D", "stranger"));
    return ledger;
  }
  const standing = (ledger: MemoryLedger) =>
    [alice, bob, carol, carol].flatMap(({ uid }, at) => {
      const key = userKey("ABCD"[at] ?? "");
      return isActive(ledger, uid, key) ? ["ABCD"[at]] : [];
    });

  test("W131L.02 each has one index row for each member of its chain, and the whole chain in its own row", async () => {
    const ledger = await redeemed();
    expect(
      ledger
        .keys("auth")
        .filter((key) => key.startsWith("bysrc."))
        .toSorted(),
    ).toEqual(
      [
        `bysrc.key1.parent.${alice.uid}.${userKey("A")}`,
        `bysrc.key1.parent.${bob.uid}.${userKey("B")}`,
        `bysrc.key1.child.${bob.uid}.${userKey("B")}`,
        `bysrc.key1.parent.${carol.uid}.${userKey("C")}`,
        `bysrc.key1.child.${carol.uid}.${userKey("C")}`,
        `bysrc.key1.grandchild.${carol.uid}.${userKey("C")}`,
        `bysrc.key1.stranger.${carol.uid}.${userKey("D")}`,
      ].toSorted(),
    );
    expect(credential(ledger, carol.uid, userKey("C"))?.sourceChain).toEqual([
      "handle.key1.parent",
      "handle.key1.child",
      "handle.key1.grandchild",
    ]);
  });

  test.each([
    ["parent", ["D"]],
    ["child", ["A", "D"]],
    ["grandchild", ["A", "B", "D"]],
    ["stranger", ["A", "B", "C"]],
  ])("W131L.02 W131L.03 revoking %s revokes exactly its descendants and resumes after any crash", async (id, left) => {
    const gone = 4 - left.length;
    for (const when of ["before", "after"] as const) {
      // The gate, and each credential.
      for (let at = 1; at <= gone + 1; at += 1) {
        const ledger = await redeemed();
        await expect(revokeHandle(ledger.store({ at, when }), handle(id))).rejects.toThrow(SimulatedCrash);
        // New redemptions fail from the first write.
        const late = await recordDerivedCredential(ledger.store(), entry(bob, "E", id)).then(() => "in", codeOf);
        expect(late).toBe(at === 1 && when === "before" ? "in" : "expired");
        const revoked = await revokeHandle(ledger.store(), handle(id));
        expect(standing(ledger)).toEqual(left);
        expect(revoked).toHaveLength(late === "in" ? gone + 1 : gone);
        expect(isActive(ledger, bob.uid, userKey("E"))).toBe(false);
      }
    }
  });

  test("W131L.02 W131.04 a lifecycle that is being retired cannot redeem a handle", async () => {
    const ledger = await redeemed();
    await beginRetirement(ledger.store(), principalOf(alice), "end");
    expect(standing(ledger)).toEqual(["B", "C", "D"]);
    expect(await failure(recordDerivedCredential(ledger.store(), entry(alice, "E", "parent")))).toMatchObject({
      code: "failed-precondition",
    });
  });

  test("W131L.02 an unredeemed handle can be revoked", async () => {
    const ledger = await born();
    expect(await revokeHandle(ledger.store(), handle("fresh"))).toEqual([]);
    expect(await failure(recordDerivedCredential(ledger.store(), entry(alice, "A", "fresh")))).toMatchObject({
      code: "expired",
    });
    expect(credential(ledger, alice.uid, userKey("A"))).toBeUndefined();
  });

  test("W131L.02 W131L.03 a redemption never survives a concurrent revocation of its parent", async () => {
    await fc.assert(
      fc.asyncProperty(fc.scheduler(), async (scheduler) => {
        const ledger = await born();
        const redeeming = recordDerivedCredential(
          stepped(ledger.store(), scheduler),
          entry(alice, "A", "parent", "child"),
        ).catch(unlessOurs);
        const revoking = revokeHandle(stepped(ledger.store(), scheduler), handle("parent"));
        await scheduler.waitFor(Promise.all([redeeming, revoking]));
        expect(isActive(ledger, alice.uid, userKey("A"))).toBe(false);
      }),
      { numRuns: 200 },
    );
  });

  test("W131L.02 a malformed index key stops the revocation and is named", async () => {
    const ledger = await redeemed();
    ledger.put("auth", "bysrc.key1.parent.nobody.x", { v: 1 });
    expect(await failure(revokeHandle(ledger.store(), handle("parent")))).toMatchObject({
      code: "failed-precondition",
      message: expect.stringContaining("bysrc.key1.parent.nobody.x") as string,
    });
  });
});
