/** A takeover waits for every JWT that bypasses the auth callout, such as one that an earlier version issued. */
import { expect, test } from "vitest";
import { expiryBarrier } from "../../../../shared/identity/server/instances/barrier.ts";
import { recordLogin } from "../../../../shared/identity/server/instances/login.ts";
import { registrationLedger } from "../../../../shared/identity/server/instances/registration.ts";
import { RETRY_AFTER } from "../../../../shared/core/contract/errors.ts";
import { ledgerKey } from "../../../../shared/identity/rows/ledger.ts";
import { newKey } from "../../../../shared/core/keys/keys.ts";
import { memoryLedger } from "../../../support/identity/memory-ledger.ts";
import { NOW_MS, OWNER, memoryAuthorityDeps } from "../../../support/identity/authority-dependencies.ts";

const name = { endpoint: "com.example.clock", owner: OWNER };
const host = { owner: OWNER, actor: "clock", uid: "h".repeat(26) };

/** Issues one credential of each kind, expiring after 100 s, 200 s and so on, and then takes the instance over. */
async function takeOverAfter(kinds: readonly ("callout" | "direct" | "earlier version")[]) {
  const deps = memoryAuthorityDeps(memoryLedger().store());
  const gatePage = () => Promise.resolve({ rows: [] });
  const serving = registrationLedger({
    ...deps,
    accountKey: deps.frontAccount,
    barrier: expiryBarrier(deps),
    gatePage,
  });
  await deps.ledger.create("auth", ledgerKey.gate(host.uid), { state: "open", generation: 1 });
  await serving.assign({ ...name, by: host });
  const userKey = newKey("user").publicKey;
  const { opId, ...instance } = await serving.begin({ ...name, userKey });
  await serving.open({ ...name, ...instance, opId, registrationRevision: 1 });
  for (const [at, kind] of kinds.entries()) {
    const credential = { ...instance, endpoint: name.endpoint, userKey, expires: NOW_MS / 1000 + 100 * (at + 1) };
    const login = { ...credential, host, commands: ["now"], inboxNonce: "n".repeat(26) };
    if (kind !== "earlier version") await recordLogin(deps.ledger, login, kind);
    await serving.enter({ ...name, ...credential });
  }
  return serving.begin({ ...name, instanceId: instance.instanceId, userKey: newKey("user").publicKey });
}

test("W131.07 does not wait for credentials that the callout checks", async () => {
  expect(await takeOverAfter(["callout", "callout"])).toMatchObject({ epoch: 2 });
});

test.each([
  [["direct", "direct"], 205_000],
  [["earlier version", "callout", "callout"], 105_000],
  [["callout", "earlier version"], 205_000],
  [["callout", "earlier version", "callout"], 205_000],
] as const)("W131.07 after %j, waits %i ms", async (kinds, ms) => {
  await expect(takeOverAfter(kinds)).rejects.toMatchObject({ details: [{ kind: RETRY_AFTER, ms }] });
});
