/** Retirement through both entry points (§13.1), on an in-memory ledger. */
import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { createAuthority } from "../../../../services/auth/authority/authority.ts";
import type { AuthorityDeps } from "../../../../services/auth/authority/dependencies.ts";
import { tryActorRetirement, finishActorRetirement } from "../../../../services/auth/authority/retire.ts";
import { memoryLedger } from "../../../support/identity/memory-ledger.ts";
import { EVERYTHING, OWNER, SIGN_IN, memoryAuthorityDeps } from "../../../support/identity/authority-dependencies.ts";
import { failure } from "../../../support/refusal.ts";
import { until } from "../../../support/until.ts";

const alice = { owner: OWNER, actor: "alice" };

async function enrolled(over: Partial<AuthorityDeps> = {}) {
  const ledger = memoryLedger();
  const parts = memoryAuthorityDeps(ledger.store(), over);
  const authority = createAuthority(parts);
  const { uid } = await authority.enrol(alice, SIGN_IN);
  return { ledger, parts, authority, uid };
}

test("W131.14 concurrent requests through both entry points share one operation, run serially and clean up once", async () => {
  const looks: (() => void)[] = [];
  const { parts, authority, uid } = await enrolled({
    evictAndVerify: async () => {
      await new Promise<void>((resolve) => looks.push(resolve));
      return { kind: "none" };
    },
  });
  const first = authority.retire(alice, uid);
  await until("the connection check begins", () => looks.length === 1);
  // It is waiting for the connection check. One event loop turn lets the others run as far as they can.
  const others = [authority.retire(alice, uid), authority.retireRevoked(alice, uid)];
  await setImmediate();
  expect([looks.length, parts.removed]).toEqual([1, []]);
  looks[0]?.();
  for (const told of await Promise.all([first, ...others])) expect(told).toEqual({ opId: `retire-${uid}` });
  expect([looks.length, parts.removed]).toEqual([1, [`${OWNER}.alice.${uid}`]]);
});

test("W131.14 retireRevoked fails without writing until the grant is revoked", async () => {
  const { ledger, authority, uid } = await enrolled();
  const before = ledger.writes.length;
  expect(await failure(authority.retireRevoked(alice, uid))).toMatchObject({ code: "failed-precondition" });
  expect(ledger.writes.length).toBe(before);
  await authority.retire(alice, uid);
  expect(await authority.retireRevoked(alice, uid)).toEqual({ opId: `retire-${uid}` });
  expect(ledger.row("auth", `gate.${uid}`)).toMatchObject({ state: "retired", op: { opId: `retire-${uid}` } });
});

test("W131.16 a late retirement does not affect the name's next lifecycle", async () => {
  const { ledger, parts, authority, uid } = await enrolled();
  await authority.retire(alice, uid);
  await authority.grant({ ...alice, ...EVERYTHING, name: "again", kind: "interactive" });
  const next = await authority.enrol(alice, SIGN_IN);
  expect(next.uid).not.toBe(uid);
  const before = ledger.writes.length;
  // Resume a retirement that read the first lifecycle's row before these changes.
  await finishActorRetirement(parts, alice, uid);
  expect(await tryActorRetirement(parts, alice, uid)).toEqual({ opId: undefined, connections: { kind: "none" } });
  expect(ledger.writes.length).toBe(before);
  expect(ledger.row("auth", `gate.${next.uid}`)).toMatchObject({ state: "open" });
});
