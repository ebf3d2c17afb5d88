/**
 * Ordinary operations reject a UID reserved for service custody (§13.1) and write nothing. The lifecycle is otherwise
 * valid, so the reservation is the only possible cause.
 */
import { randomBytes } from "node:crypto";
import { describe, expect, test } from "vitest";
import { listFrozenGates } from "../../../../services/auth/authority/operations.ts";
import { createAuthority } from "../../../../services/auth/authority/authority.ts";
import { activate } from "../../../../shared/identity/server/lifecycle/activation.ts";
import { recordRootCredential } from "../../../../shared/identity/server/credentials/record.ts";
import { beginNextEpoch } from "../../../../shared/identity/server/lifecycle/epoch.ts";
import { admit } from "../../../../shared/identity/server/lifecycle/obligations.ts";
import { SERVICE_CUSTODY, readReservation } from "../../../../shared/identity/server/lifecycle/reservation.ts";
import { restoredOp, adoptRestored } from "../../../../shared/identity/server/lifecycle/restored.ts";
import { beginRetirement } from "../../../../shared/identity/server/lifecycle/retirement.ts";
import { registrationLedger } from "../../../../shared/identity/server/instances/registration.ts";
import type { LedgerStore } from "../../../../shared/identity/server/store.ts";
import { takeOver } from "../../../../services/auth/ledger/takeover.ts";
import { canonicalDigest } from "../../../../shared/core/contract/canonical.ts";
import { type NativeServiceUid, ReservationRow, serviceActor } from "../../../../shared/identity/rows/reservations.ts";
import type { AclRow } from "../../../../shared/identity/rows/ledger.ts";
import { type MemoryLedger, memoryLedger } from "../../../support/identity/memory-ledger.ts";
import {
  EVERYTHING,
  OWNER,
  SIGN_IN,
  SYSTEM,
  memoryAuthorityDeps,
  seededBytes,
} from "../../../support/identity/authority-dependencies.ts";
import { failure } from "../../../support/refusal.ts";

const alice = { owner: OWNER, actor: "alice" };
const INSTANCE = "i".repeat(26);
const ACCOUNT = `A${"F".repeat(55)}`;

function marked(lifecycleUid: string): NativeServiceUid {
  const native = { accountPublicKey: ACCOUNT, space: "main", lifecycleUid };
  const assigned = { owner: OWNER, endpoint: "com.example.echo", instanceId: INSTANCE };
  return {
    v: 1,
    kind: "native-service-uid",
    native,
    assignment: { ...assigned, actor: serviceActor({ ...native, ...assigned }), duty: "serve" },
    creation: { operationId: "op1", requestDigest: canonicalDigest("request") },
  };
}

type Setup = {
  readonly ledger: MemoryLedger;
  readonly store: LedgerStore;
  readonly uid: string;
  readonly root: string;
};

/** Alice's lifecycle after sign-in, with its reservation marked for custody. */
async function taken(): Promise<Setup> {
  const ledger = memoryLedger();
  const { uid, credentialId } = await createAuthority(memoryAuthorityDeps(ledger.store())).enrol(alice, SIGN_IN);
  ledger.put("records", `uid.${uid}`, marked(uid));
  return { ledger, store: ledger.store(), uid, root: credentialId };
}

const primary = ({ store }: Setup) => createAuthority(memoryAuthorityDeps(store));
const acl: AclRow = {
  v: 1,
  name: "a",
  allowSubscribe: [],
  durables: true,
  at: 1,
  credential: `U${"A".repeat(55)}`,
};

const OPERATIONS: Readonly<Record<string, (setup: Setup) => Promise<unknown>>> = {
  "an activation": ({ store, uid }) => {
    const request = { opId: "op9", principal: { owner: OWNER, actor: "bob" }, requestDigest: "d", uid };
    return activate(store, { ...request, managerInstance: "m", now: 1, random: seededBytes }, () => Promise.resolve());
  },
  "a repeated activation": ({ store, uid }) => {
    const request = { opId: `enrol-${uid}`, principal: alice, uid };
    const requestDigest = canonicalDigest({ principal: `${OWNER}.alice`, uid });
    return activate(store, { ...request, requestDigest, managerInstance: "m", now: 1, random: seededBytes }, () =>
      Promise.resolve(),
    );
  },
  "recording a credential": ({ store, uid, root }) =>
    recordRootCredential(store, { principal: alice, uid, credentialId: root, expires: 9 }),
  "an exchange": (setup) => primary(setup).enrol(alice, SIGN_IN),
  "a takeover": ({ store, uid }) =>
    takeOver(store, { principal: alice, uid, opId: "t", fromEpoch: 1 }, () => Promise.resolve()),
  "a takeover through the primary": (setup) => primary(setup).takeOver(alice, setup.uid, 1),
  "a process start": ({ store, uid }) => beginNextEpoch(store, alice, uid),
  "a retirement": ({ store, uid }) => beginRetirement(store, alice, "r", uid),
  "a retirement through the primary": (setup) => primary(setup).retire(alice, setup.uid),
  "a revocation": (setup) => primary(setup).revoke(alice),
  "narrowing a grant": (setup) => primary(setup).narrow(alice, { allowPublish: [] }),
  "a grant": (setup) => primary(setup).grant({ ...alice, ...EVERYTHING, name: "A", kind: "interactive" }),
  "a mint that adopts a restored lifecycle": async ({ ledger, store, uid }) => {
    const stage = { v: 1, opId: restoredOp("static", uid), ...alice, lifecycleUid: uid, inboxNonce: "n" } as const;
    ledger.put("auth", `stage.${stage.opId}.activation`, { ...stage, requestDigest: "d" });
    return adoptRestored(store, alice, acl);
  },
  "admitting work": ({ store, uid }) => {
    const name = {
      target: uid,
      endpoint: "com.example.echo",
      owner: OWNER,
      actor: "bob",
      uid: "b".repeat(26),
      id: "x",
    };
    const bound = { decision: "self", opId: "o", commitKey: "k", commitBaseRevision: 0, commitValue: {} } as const;
    return admit(store, name, alice, { ...bound, commitDigest: canonicalDigest({}) });
  },
  "registering a daemon": (setup) =>
    primary(setup).recordDaemonCredentials(
      { principal: { owner: SYSTEM, actor: "delivery" }, uid: setup.uid },
      {
        begin: true,
        credentials: [],
      },
    ),
};

describe("W131S.02 a UID that is reserved for service custody", () => {
  test.each(Object.entries(OPERATIONS))("W131S.02 %s refuses it before anything is written", async (_, run) => {
    const setup = await taken();
    const before = setup.ledger.writes.length;
    expect(await failure(run(setup))).toMatchObject({
      code: "failed-precondition",
      outcome: "not-executed",
      details: [{ kind: SERVICE_CUSTODY }],
    });
    expect(setup.ledger.writes.slice(before)).toEqual([]);
  });

  test("W131S.02 fails both a connect and the check before issuing a token", async () => {
    const setup = await taken();
    const act = { ...alice, lifecycleUid: setup.uid, credentialId: setup.root };
    expect(await primary(setup).check(act)).toEqual({
      ok: false,
      code: "failed-precondition",
      reason: `the lifecycle UID ${setup.uid} is reserved for service custody`,
    });
  });

  test("W131S.02 cannot be taken over as an ordinary endpoint instance", async () => {
    const ledger = memoryLedger();
    const barrier = () => Promise.resolve();
    const gatePage = () => Promise.resolve({ rows: [] });
    const parts = { space: "main", accountKey: ACCOUNT, barrier, gatePage, now: () => 1, random: randomBytes };
    const serving = registrationLedger({ ...parts, ledger: ledger.store() });
    await serving.assign({ endpoint: "com.example.echo", owner: OWNER, by: alice });
    const asked = { endpoint: "com.example.echo", owner: OWNER, userKey: `U${"A".repeat(55)}` };
    const { instanceId } = await serving.begin(asked);
    ledger.put("records", `uid.${instanceId}`, marked(instanceId));
    const before = ledger.writes.length;
    for (const again of [asked, { ...asked, instanceId }]) {
      expect(await failure(serving.begin(again))).toMatchObject({ details: [{ kind: SERVICE_CUSTODY }] });
    }
    expect(ledger.writes.slice(before)).toEqual([]);
  });

  test("W131S.02 appears in the list of held gates by key only, without an operation", async () => {
    const setup = await taken();
    setup.ledger.put("auth", `gate.${setup.uid}`, {
      state: "frozen",
      generation: 1,
      op: { opId: `retire-${setup.uid}`, kind: "retirement" },
    });
    expect(await listFrozenGates(memoryAuthorityDeps(setup.store))).toEqual({
      held: [],
      unreadable: [`gate.${setup.uid}`],
    });
  });

  test("W131S.01 an assignment's actor matches an independently computed value", () => {
    const assigned = { accountPublicKey: ACCOUNT, space: "main", owner: OWNER, endpoint: "com.example.echo" };
    const told = [INSTANCE, "iiiiiiiiiiiiiiiiiiii000034"].map((instanceId) =>
      serviceActor({ ...assigned, instanceId }),
    );
    expect(told).toEqual([
      "svc_50d5cgc5augle9u43dauqwgf3grt6rldilvympe9b7rtzn3d84",
      "svc_006v81vmtr7h8dp38lbtd5u2iiae0a5n1o9n8smyogk81owype",
    ]);
  });

  test("W131S.01 W131S.02 a custody reservation has a strict schema, its key's UID and a derived actor", async () => {
    const whole = marked("q".repeat(26));
    expect(ReservationRow.safeParse(whole).success).toBe(true);
    expect(whole.assignment.actor).toMatch(/^svc_[0-9a-z]{50}$/);
    const damaged = [
      { ...whole, more: 1 },
      { ...whole, assignment: { ...whole.assignment, instanceId: "j".repeat(26) } },
      { ...whole, assignment: { ...whole.assignment, duty: "watch" } },
      { ...whole, native: { ...whole.native, space: "lab" } },
      { ...whole, creation: { operationId: "op1" } },
    ];
    for (const one of damaged) expect(ReservationRow.safeParse(one).success).toBe(false);
    const ledger = memoryLedger();
    ledger.put("records", `uid.${"z".repeat(26)}`, whole);
    expect(await failure(readReservation(ledger.store(), "z".repeat(26)))).toMatchObject({
      code: "failed-precondition",
      message: expect.stringContaining("names another UID") as string,
    });
  });
});
