/** Which hosts may offer a session, for how long it stays open, and how many there can be. */
import { expect, test } from "vitest";
import { readActor } from "../../../services/auth/authority/actor-reads.ts";
import { viewRefusal } from "../../../services/auth/authority/views.ts";
import { offerSession } from "../../../services/auth/delegation/offers.ts";
import { sweepSessions } from "../../../services/auth/delegation/sessions.ts";
import { createSessionKeys } from "../../../services/auth/delegation/signers.ts";
import { dotForm } from "../../../shared/core/contract/principals.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { SessionRow } from "../../../shared/delegation/rows.ts";
import { addDelegation } from "../../../shared/delegation/server/delegations.ts";
import { ECHO } from "../support/handle-grants.ts";
import { memoryDelegation } from "../support/memory-delegation.ts";

const instanceId = "i".repeat(26);

async function setUp() {
  const delegation = await memoryDelegation();
  const { deps, ledger, clock, enrol, bob } = delegation;
  const host = await enrol("host", ["serve"]);
  const setGate = (change: object = {}): void =>
    ledger.put("auth", `epgate.com_example_echo.${instanceId}`, {
      state: "open",
      generation: 1,
      processEpoch: 1,
      registrationRevision: 1,
      nameAuthorityRevision: 1,
      principal: `${host.principal.owner}.svc_${instanceId}`,
      ...change,
    });
  setGate();
  const instance = { endpoint: ECHO, instanceId, epoch: 1 };
  ledger.put("auth", `eplogin.instance.${instanceId}`, {
    v: 1,
    ...instance,
    commands: ["chat"],
    userKey: newKey("user").publicKey,
    inboxNonce: "nonce",
    expires: Math.floor(clock.now / 1000) + 600,
    host: { ...host.principal, uid: host.uid },
    hostCredentialId: "root",
    directExpires: 0,
  });
  const keyFor = createSessionKeys(deps);
  const offer = (by = host, change: object = {}) =>
    offerSession(deps, keyFor, by, {
      ...instance,
      holder: { id: dotForm(bob.principal), lifecycleUid: bob.uid },
      holderKey: newKey("user").publicKey,
      servingKey: newKey("user").publicKey,
      ...change,
    });
  const stateOf = (sessionId: string) => SessionRow.parse(ledger.row("sessions", `session.${sessionId}`)).state;
  return { ...delegation, host, setGate, offer, stateOf };
}
type Setup = Awaited<ReturnType<typeof setUp>>;

test("W136H.07 only the instance's own host can offer a session, and only to a current actor", async () => {
  const { offer, enrol, host, bob, stateOf } = await setUp();
  const denied = { code: "permission-denied" };
  await expect(offer(await enrol("other", ["serve"]))).rejects.toMatchObject(denied);
  for (const change of [{ epoch: 2 }, { endpoint: "com.example.other" }, { endpoint: "manager" }])
    await expect(offer(host, change)).rejects.toMatchObject(denied);
  const holder = { id: dotForm(bob.principal), lifecycleUid: "z".repeat(26) };
  await expect(offer(host, { holder })).rejects.toMatchObject({ code: "failed-precondition" });
  const { publicKey } = newKey("user");
  const sameKeys = { holderKey: publicKey, servingKey: publicKey };
  await expect(offer(host, sameKeys)).rejects.toMatchObject({ code: "bad-request" });
  expect(stateOf((await offer()).grant.sessionId)).toBe("active");
});

test.for<[string, (setup: Setup) => unknown]>([
  ["another process takes the instance over", ({ setGate }) => setGate({ processEpoch: 2 })],
  ["its host stops renewing the instance", ({ clock }) => (clock.now += 600_000)],
  ["its host loses the capability serve", ({ enrol }) => enrol("host", [])],
  ["its gate is a user-owned service's", ({ setGate }) => setGate({ authorityFamily: "service-endpoint" })],
])("W136H.12 a custom endpoint's session is closed, and no other opens, if %s", async ([, change]) => {
  const setup = await setUp();
  const { sessionId } = (await setup.offer()).grant;
  await sweepSessions(setup.deps);
  expect(setup.stateOf(sessionId)).toBe("active");
  await change(setup);
  expect(await sweepSessions(setup.deps)).toEqual([]);
  expect(setup.stateOf(sessionId)).toBe("superseded");
  await expect(setup.offer()).rejects.toMatchObject({ code: "permission-denied" });
});

test("a managed agent may join a custom endpoint's session, but not a manager's", async () => {
  const { offer, deps, bob } = await setUp();
  const { sessionId, epoch, exp } = (await offer()).grant;
  const row = { ...(await readActor(deps.ledger, bob.principal))?.value, kind: "managed" };
  const act = { ...bob.principal, lifecycleUid: bob.uid, view: "session-caller" };
  const refusalAt = (endpoint: string) =>
    viewRefusal(deps, { ...act, session: { endpoint, sessionId, epoch, exp } }, row);
  expect(await refusalAt(ECHO)).toBeUndefined();
  expect((await refusalAt("manager"))?.reason).toContain("is a managed agent");
});

test("one owner's endpoints cannot use up the sessions of other owners, or of attaching", async () => {
  const { deps, offer, bob, host } = await setUp();
  let added = 0;
  const add = (holder: string, endpointOwner?: string) =>
    addDelegation(deps.ledger, "sessions", {
      source: `session.${++added}`,
      holder,
      issuers: [],
      exp: 0,
      ...(endpointOwner && { endpointOwner }),
    });
  const full = { code: "resource-exhausted" };
  const { owner } = host.principal;
  for (let count = 0; count < 16; count += 1) await offer();
  await expect(offer()).rejects.toMatchObject(full);
  for (let count = 16; count < 128; count += 1) await add(`holder${count}`, owner);
  await expect(add("another", owner)).rejects.toMatchObject(full);
  await add(bob.uid, "another_owner");
  for (let count = 0; count < 64; count += 1) await add(bob.uid);
  await expect(add(bob.uid)).rejects.toMatchObject(full);
});
