/** A process that pauses mid-operation and resumes after the ledger has changed must not harm its successors. */
import { describe, expect, test } from "vitest";
import { createAuthority } from "../../../services/auth/authority/authority.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import { containedIn } from "../../../shared/core/contract/channels.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { ActorRow } from "../../../shared/identity/rows/actors.ts";
import { AclRow } from "../../../shared/identity/rows/ledger.ts";
import { memoryLedger } from "../../support/identity/memory-ledger.ts";
import {
  EVERYTHING,
  NOW_MS,
  OWNER,
  SIGN_IN,
  memoryAuthorityDeps,
} from "../../support/identity/authority-dependencies.ts";
import { failure } from "../../support/refusal.ts";

const alice = { owner: OWNER, actor: "alice" };
const GRANT = { ...alice, ...EVERYTHING, name: "Alice", kind: "interactive" } as const;

type Step = { readonly kind: "read" | "create" | "cas"; readonly key: string };

/** Wraps the ledger to pause before the first matching step until resumed. */
function pausedBefore(store: LedgerStore, isIt: (step: Step) => boolean) {
  let reach = (): void => undefined;
  let goOn = (): void => undefined;
  const reached = new Promise<void>((resolve) => (reach = resolve));
  const going = new Promise<void>((resolve) => (goOn = resolve));
  let isPast = false;
  const pass = async (step: Step): Promise<void> => {
    if (isPast || !isIt(step)) return;
    isPast = true;
    reach();
    await going;
  };
  const paused: LedgerStore = {
    ...store,
    read: async (bucket, key) => pass({ kind: "read", key }).then(() => store.read(bucket, key)),
    create: async (bucket, key, value) => pass({ kind: "create", key }).then(() => store.create(bucket, key, value)),
    cas: async (bucket, key, value, revision) =>
      pass({ kind: "cas", key }).then(() => store.cas(bucket, key, value, revision)),
  };
  return { store: paused, reached, goOn: () => goOn() };
}

describe("an enrolment that resumes after a revoke and regrant", () => {
  test.each(["stage.", "uid.", "gate.", "lifecycle.", `${OWNER}.alice.`])(
    "W131L.14 W10.08 paused before creating %s: the name stays usable",
    async (lead) => {
      const ledger = memoryLedger();
      const operator = createAuthority(memoryAuthorityDeps(ledger.store()));
      await operator.grant(GRANT);
      const late = pausedBefore(ledger.store(), ({ kind, key }) => kind === "create" && key.startsWith(lead));
      const lost = failure(createAuthority(memoryAuthorityDeps(late.store)).enrol(alice, SIGN_IN));
      await late.reached;
      await operator.revoke(alice);
      const again = await operator.grant(GRANT);
      late.goOn();
      await lost;
      const { uid } = await operator.enrol(alice, SIGN_IN);
      expect(uid).toBe(again.lifecycleUid);
    },
  );
});

describe("a lifecycle that never accepted a connection", () => {
  const nobodyCanTell = { kind: "unknown", code: ErrorCode.Unimplemented, why: "a cluster", next: "wait" } as const;

  test.each([
    ["an activation that never began", undefined],
    ["an activation that stopped before writing its head", "create lifecycle."],
    ["an activation that stopped before opening its gate", "cas gate."],
  ])("§13.1 %s: its name is regranted without a connection check", async (_, lead) => {
    const ledger = memoryLedger();
    const evictAndVerify = () => Promise.resolve(nobodyCanTell);
    const operator = createAuthority(memoryAuthorityDeps(ledger.store(), { evictAndVerify }));
    await operator.grant(GRANT);
    if (lead !== undefined) {
      const late = pausedBefore(ledger.store(), ({ kind, key }) => `${kind} ${key}`.startsWith(lead));
      void createAuthority(memoryAuthorityDeps(late.store)).enrol(alice, SIGN_IN);
      await late.reached;
    }
    await operator.revoke(alice);
    const { lifecycleUid } = await operator.grant(GRANT);
    expect((await operator.enrol(alice, SIGN_IN)).uid).toBe(lifecycleUid);
  });

  test("§13.1 the check is required once it has accepted one", async () => {
    const ledger = memoryLedger();
    const evictAndVerify = () => Promise.resolve(nobodyCanTell);
    const operator = createAuthority(memoryAuthorityDeps(ledger.store(), { evictAndVerify }));
    await operator.enrol(alice, SIGN_IN);
    await operator.revoke(alice);
    expect(await failure(operator.grant(GRANT))).toMatchObject({ code: ErrorCode.Unimplemented });
  });
});

describe("a revocation that resumes after a regrant", () => {
  test("W131L.05 W10.08 retires only its original lifecycle", async () => {
    const ledger = memoryLedger();
    const operator = createAuthority(memoryAuthorityDeps(ledger.store()));
    const { uid: old } = await operator.enrol(alice, SIGN_IN);
    let heads = 0;
    // Between its two reads of the head.
    const late = pausedBefore(
      ledger.store(),
      ({ kind, key }) => kind === "read" && key.startsWith("lifecycle.") && ++heads === 2,
    );
    const revoking = createAuthority(memoryAuthorityDeps(late.store)).revoke(alice);
    await late.reached;
    await operator.grant(GRANT);
    const fresh = await operator.enrol(alice, SIGN_IN);
    expect(fresh.uid).not.toBe(old);
    late.goOn();
    await revoking;
    expect(ledger.row("auth", `gate.${fresh.uid}`)).toMatchObject({ state: "open" });
    const act = { ...alice, lifecycleUid: fresh.uid, credentialId: fresh.credentialId };
    expect(await operator.check(act)).toMatchObject({ ok: true });
  });
});

describe("an enrolment during which the grant is narrowed", () => {
  test.each(["stage.", "gate.", "lifecycle.", `${OWNER}.alice.`])(
    "W9.18 stopped before it creates %s: the first read list is not wider than the row",
    async (lead) => {
      const ledger = memoryLedger();
      const operator = createAuthority(memoryAuthorityDeps(ledger.store()));
      await operator.grant(GRANT);
      const late = pausedBefore(ledger.store(), ({ kind, key }) => kind === "create" && key.startsWith(lead));
      const enrolling = createAuthority(memoryAuthorityDeps(late.store)).enrol(alice, SIGN_IN);
      await late.reached;
      await operator.narrow(alice, { allowSubscribe: ["general"] });
      late.goOn();
      const { uid } = await enrolling;
      const row = ActorRow.parse(ledger.row("auth", `actor.${OWNER}.alice`));
      const acl = AclRow.parse(ledger.row("acl", `${OWNER}.alice.${uid}`));
      expect(acl.allowSubscribe.filter((entry) => containedIn(row.allowSubscribe, entry) === undefined)).toEqual([]);
    },
  );
});

describe("an exchange that loses to an operation which reopens the gate", () => {
  test("W131L.07 issues no token and preserves the shared root", async () => {
    const ledger = memoryLedger();
    let now = NOW_MS;
    const authority = createAuthority(memoryAuthorityDeps(ledger.store()));
    const { uid, credentialId } = await authority.enrol(alice, SIGN_IN);
    // An exchange writes only once the root is a day old.
    now += 2 * 86_400_000;
    const late = pausedBefore(ledger.store(), ({ kind, key }) => kind === "cas" && key.startsWith("gate."));
    const lost = failure(createAuthority(memoryAuthorityDeps(late.store, { now: () => now })).enrol(alice, SIGN_IN));
    await late.reached;
    const op = { opId: "dead", kind: "takeover" } as const;
    ledger.put("auth", `gate.${uid}`, { state: "frozen", generation: 1, op });
    late.goOn();
    // The caller may retry, because the gate will reopen.
    expect(await lost).toMatchObject({ code: ErrorCode.Unavailable, outcome: "not-executed" });
    // Completing a dead operation advances only the generation.
    ledger.put("auth", `gate.${uid}`, { state: "open", generation: 2 });
    expect(await authority.enrol(alice, SIGN_IN)).toMatchObject({ uid, credentialId });
    expect(await authority.check({ ...alice, lifecycleUid: uid, credentialId })).toMatchObject({ ok: true });
  });
});

describe("an owner's actors", () => {
  test("concurrent enrolments cannot exceed the limit", async () => {
    const ledger = memoryLedger();
    const authority = createAuthority(memoryAuthorityDeps(ledger.store(), { actorsPerOwner: 3 }));
    const names = Array.from({ length: 12 }, (_, at) => ({ owner: OWNER, actor: `name_${at}` }));
    const all = await Promise.allSettled(names.map((p) => authority.enrol(p, SIGN_IN)));
    expect(all.filter(({ status }) => status === "fulfilled")).toHaveLength(3);
    expect(ledger.keys("auth").filter((key) => key.startsWith("actor."))).toHaveLength(3);
    expect(await failure(authority.enrol({ owner: OWNER, actor: "more" }, SIGN_IN))).toMatchObject({
      code: ErrorCode.ResourceExhausted,
    });
  });
});

describe("a role that is granted later", () => {
  test("§8 has a queue before it has a holder", async () => {
    const ledger = memoryLedger();
    const parts = memoryAuthorityDeps(ledger.store());
    const authority = createAuthority(parts);
    const { uid } = await authority.enrol(alice, SIGN_IN);
    await authority.grant({ ...GRANT, role: "reviewer" });
    expect(parts.made).toEqual([`${OWNER}.alice.${uid}.-`, "queue reviewer"]);
  });
});
