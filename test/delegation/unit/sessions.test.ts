/** Redeems and closes session grants, with a crash at every write. */
import { expect, test } from "vitest";
import { closeSession, openSession, sweepSessions } from "../../../services/auth/delegation/sessions.ts";
import { certifyKey } from "../../../services/auth/delegation/signers.ts";
import { readDelegations } from "../../../shared/delegation/server/delegations.ts";
import { readHead } from "../../../shared/identity/server/transitions.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { CredentialRow } from "../../../shared/identity/rows/ledger.ts";
import { SessionRow } from "../../../shared/delegation/rows.ts";
import { refusalReason } from "../../../shared/delegation/contract/refusals.ts";
import type { SessionGrant } from "../../../shared/delegation/contract/sessions.ts";
import { signArtifact } from "../../../shared/delegation/client/artifacts.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { MANAGER_INSTANCE, memoryDelegation } from "../support/memory-delegation.ts";
import { SimulatedCrash } from "../../support/identity/memory-ledger.ts";

const sessionId = "s".repeat(26);
const key = newKey("user");
const keys = { holderKey: newKey("user").publicKey, servingKey: newKey("user").publicKey };

async function setUp() {
  const delegation = await memoryDelegation();
  const { deps, ledger, manager, bob } = delegation;
  const { keyId, validFrom: iat } = await certifyKey(deps, manager, key.publicKey, {
    role: "sessions",
    names: ["manager"],
    artifactSeconds: 3600,
  });
  const epoch = (await readHead(deps.ledger, bob.principal))?.value.processEpoch ?? 0;
  const grant = signArtifact<Omit<SessionGrant, "sig">>(
    {
      v: 1,
      space: "main",
      issuer: { keyId },
      sessionId,
      endpoint: "manager",
      instanceId: MANAGER_INSTANCE,
      epoch: 1,
      holder: { id: dotForm(bob.principal), lifecycleUid: bob.uid, epoch },
      subjects: { in: "in", out: "out" },
      window: 8,
      iat,
      exp: iat + 60,
    },
    key,
  );
  return {
    ...delegation,
    grant,
    open: (presented = grant, using = deps) => openSession(using, manager, { grant: presented, ...keys }),
    row: () => SessionRow.safeParse(ledger.row("sessions", `session.${sessionId}`)).data,
    credentials: () =>
      [`${bob.uid}.${keys.holderKey}`, `${manager.uid}.${keys.servingKey}`].map(
        (id) => CredentialRow.safeParse(ledger.row("auth", `cred.${id}`)).data?.state,
      ),
  };
}
type Setup = Awaited<ReturnType<typeof setUp>>;

test("W136H.07 PG.03 refuses a forged, foreign, expired or replayed grant with the reason", async () => {
  const { open, grant } = await setUp();
  const signed = (change: Partial<SessionGrant>) =>
    open(signArtifact({ ...grant, ...change }, key)).catch(refusalReason);
  expect(await open({ ...grant, window: 9 }).catch(refusalReason)).toBe("forged");
  expect(await signed({ space: "other" })).toBe("foreign-space");
  expect(await signed({ exp: grant.iat })).toBe("expired");
  expect(await signed({ holder: { ...grant.holder, epoch: 99 } })).toBe("expired");
  expect((await Promise.all([signed({}), signed({})])).filter((result) => result === "replayed")).toHaveLength(1);
  expect(await signed({})).toBe("replayed");
});

test.for(["before", "after"] as const)("W136H.08 the sweep cleans up after a crash %s any write", async (when) => {
  let at = 0;
  for (let crashed = true; crashed;) {
    const { open, grant, depsOn, deps, ledger, clock, bob, row, credentials } = await setUp();
    const dying = depsOn(ledger.store({ at: ++at, when }));
    const error = await open(grant, dying)
      .then(() => closeSession(dying, bob, sessionId))
      .catch((thrown: unknown) => thrown);
    crashed = error instanceof SimulatedCrash;
    expect(row()?.state !== "active" || credentials().every((state) => state === "active")).toBe(true);
    clock.now += 60_000;
    expect(await sweepSessions(deps)).toEqual([]);
    expect([undefined, "closed", "expired"]).toContain(row()?.state);
    expect(credentials()).not.toContain("active");
    expect(await readDelegations(deps.ledger, "sessions")).toEqual([]);
  }
  expect(at).toBe(13);
});

test("W136H.08 an opening that races a close releases nothing", async () => {
  const { open, grant, deps, bob, row } = await setUp();
  const writeSession: typeof deps.writeSession = async (next, revision) => {
    if (next.state === "active") await closeSession(deps, bob, sessionId);
    return deps.writeSession(next, revision);
  };
  await expect(open(grant, { ...deps, writeSession })).rejects.toMatchObject({ code: "conflict" });
  expect(row()?.state).toBe("closed");
});

test.for<[string, string, (delegation: Setup) => unknown]>([
  ["its time is up", "expired", ({ clock }) => (clock.now += 60_000)],
  ["its manager restarts", "superseded", ({ startManager }) => startManager(2)],
  [
    "its holder is taken over",
    "superseded",
    ({ authority, bob }) => authority.takeOver(bob.principal, bob.uid, undefined),
  ],
  ["its holder is revoked", "retired", ({ authority, bob }) => authority.revoke(bob.principal)],
])(
  "W136H.09 W136H.12 when %s, a session is %s, and is marked revoked only once it is disconnected",
  async ([, state, change]) => {
    const delegation = await setUp();
    await delegation.open();
    await sweepSessions(delegation.deps);
    expect(delegation.row()?.state).toBe("active");
    await change(delegation);
    expect(await sweepSessions({ ...delegation.deps, endConnections: async () => false })).toHaveLength(1);
    expect(delegation.row()).toMatchObject({ state, revoked: { holder: false, serving: false } });
    await sweepSessions(delegation.deps);
    expect(delegation.row()).toMatchObject({ state, revoked: { holder: true, serving: true } });
    expect(delegation.credentials()).toEqual(["revoked", "revoked"]);
  },
);
