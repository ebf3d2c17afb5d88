/** Recording the trust program's credentials. A bad entry must not stop a space from being served. */
import { expect, test } from "vitest";
import { createBootstrapRecorder } from "../../../../shared/identity/server/credentials/bootstrap.ts";
import { CotalError, ErrorCode } from "../../../../shared/core/contract/errors.ts";
import { matching } from "../../../support/programs/cli.ts";
import { memoryLedger } from "../../../support/identity/memory-ledger.ts";

const NOW = 1000;
const one = (uid: string, key: string, more: object = {}) => ({
  owner: `u_${"a".repeat(26)}`,
  actor: "operator",
  uid: uid.repeat(26),
  credentialId: `U${key.repeat(55)}`,
  expires: NOW + 60,
  ...more,
});

test("W131L.01 records each unexpired credential once", async () => {
  const ledger = memoryLedger();
  const enter = createBootstrapRecorder(ledger.store(), () => NOW);
  const list = [one("a", "A"), one("b", "B", { expires: NOW, actor: "late" })];
  expect(await enter(() => list)).toEqual([]);
  expect(ledger.keys("auth").filter((key) => key.startsWith("cred."))).toEqual([
    `cred.${"a".repeat(26)}.U${"A".repeat(55)}`,
  ]);
  const writes = ledger.writes.length;
  expect(await enter(() => list)).toEqual([]);
  expect(ledger.writes.length).toBe(writes);
});

test("skips and reports an unreadable list, and retries it next time", async () => {
  const ledger = memoryLedger();
  const enter = createBootstrapRecorder(ledger.store(), () => NOW);
  const unreadable = (): never => {
    throw new CotalError(ErrorCode.FailedPrecondition, "issued.json does not parse");
  };
  expect(await enter(unreadable)).toEqual([{ principal: "all listed principals", why: "issued.json does not parse" }]);
  expect(ledger.writes.length).toBe(0);
  expect(await enter(() => [one("a", "A")])).toEqual([]);
  expect(ledger.writes.length).toBeGreaterThan(0);
});

test("skips a replaced lifecycle and records the rest", async () => {
  const ledger = memoryLedger();
  const enter = createBootstrapRecorder(ledger.store(), () => NOW);
  await enter(() => [one("a", "A")]);
  const passed = await enter(() => [one("c", "C"), one("d", "D", { actor: "other" })]);
  expect(passed).toMatchObject([{ principal: `u_${"a".repeat(26)}.operator`, why: matching(/active/) }]);
  expect(ledger.keys("auth")).toContain(`cred.${"d".repeat(26)}.U${"D".repeat(55)}`);
});

test("W131L.01 skips a revoked credential, even in a new process, and records the rest", async () => {
  const ledger = memoryLedger();
  await createBootstrapRecorder(ledger.store(), () => NOW)(() => [one("a", "A")]);
  const key = `cred.${"a".repeat(26)}.U${"A".repeat(55)}`;
  const found = await ledger.store().read("auth", key);
  if (found.kind !== "value") throw new Error("it has no row");
  await ledger.store().cas("auth", key, { ...(found.value as object), state: "revoked" }, found.revision);
  const passed = await createBootstrapRecorder(
    ledger.store(),
    () => NOW,
  )(() => [one("a", "A"), one("d", "D", { actor: "other" })]);
  expect(passed).toMatchObject([{ principal: `u_${"a".repeat(26)}.operator`, why: matching(/was revoked/) }]);
  expect(ledger.keys("auth")).toContain(`cred.${"d".repeat(26)}.U${"D".repeat(55)}`);
});
