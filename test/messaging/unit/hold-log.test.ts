import { appendFileSync, chmodSync, mkdtempSync, readdirSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { parseAck } from "../../../shared/core/contract/broker-subjects.ts";
import { openHoldLog } from "../../../shared/messaging/client/inbox/hold-log.ts";
import { createHolds } from "../../../shared/messaging/client/inbox/unacknowledged.ts";

function setUp() {
  const directory = mkdtempSync(join(tmpdir(), "hold-log-"));
  const log = openHoldLog("reader", { id: "first", directory });
  const abandoned = (id = "second", reader = "reader"): number[] =>
    openHoldLog(reader, { id, directory })
      .takeAbandoned()
      .map((subject) => parseAck(subject).streamSequence);
  const ignore = (): void => undefined;
  const events = { publish: ignore, publishNow: ignore, onSettled: ignore, onLapsed: ignore };
  const holds = createHolds({ ...events, ackWaitMs: 60_000, isUp: () => true, now: () => 0, log });
  onTestFinished(() => {
    holds.stop();
    log.close();
    rmSync(directory, { recursive: true });
  });
  const receive = async (seq: number, { deliveries = 1, requiresTake = false, storedAt = Date.now() } = {}) => {
    const subject = `$JS.ACK.TASK.role.${deliveries}.${seq}.${seq}.${storedAt}000000.0`;
    const identity = { key: undefined, same: String(seq) };
    return holds.track(identity, { subject, info: parseAck(subject) }, "", { requiresTake });
  };
  return { directory, log, abandoned, receive, file: () => join(directory, readdirSync(directory)[0]) };
}

test("only a later launch of the same reader gets a held message, and only once", async () => {
  const { abandoned, receive } = setUp();
  await receive(1);
  expect([abandoned("first"), abandoned("second", "other"), abandoned(), abandoned()]).toEqual([[], [], [1], []]);
});

test("a message is not returned if another holder may have it", async () => {
  const { log, abandoned, receive } = setUp();
  (await receive(1)).nak(0);
  (await receive(2)).forget();
  await receive(3, { requiresTake: true, storedAt: Date.now() - 60_000 });
  (await receive(4, { requiresTake: true, storedAt: Date.now() - 60_000 })).startRenewing();
  log.add(5, "$JS.ACK.TASK.role.1.5.5.0.0", Date.now() - 1);
  await receive(6, { requiresTake: true });
  expect(abandoned()).toEqual([4, 6]);
});

test("a message that has crashed two processes waits for the ack wait", async () => {
  const { abandoned, receive } = setUp();
  for (const deliveries of [1, 2, 3]) await receive(deliveries, { deliveries });
  expect(abandoned()).toEqual([1, 2]);
});

test("a log stays small, keeps what is held, and ignores a line that was cut short", async () => {
  const { abandoned, receive, file } = setUp();
  await receive(1);
  for (let seq = 2; seq < 5000; seq += 1) (await receive(seq)).ack();
  expect(statSync(file()).size).toBeLessThan(70_000);
  appendFileSync(file(), `9000 ${Date.now() + 60_000} $JS.ACK.TASK.role.1.90`);
  expect(abandoned()[0]).toBe(1);
});

test("a directory that others can write is not used", async () => {
  const { directory, abandoned, receive } = setUp();
  await receive(1);
  chmodSync(directory, 0o777);
  expect(abandoned()).toEqual([]);
  chmodSync(directory, 0o700);
  expect(abandoned()).toEqual([1]);
});
