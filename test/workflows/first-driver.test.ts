/** A new run's rows are created without being read first. Each write must still notice a row that exists. */
import { afterAll, expect, test } from "vitest";
import { createJournalAppender } from "../../services/workflow/store/journal-appender.ts";
import { takeOverJournal } from "../../services/workflow/store/journal-writer.ts";
import { openStore } from "../../services/workflow/store/store.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { brokerLedgerStore } from "../../shared/identity/server/broker-store.ts";
import { operationStore } from "../../shared/identity/server/operation-store.ts";
import { startSpace } from "../support/spaces/space.ts";

const space = await startSpace();
afterAll(() => space.stop());
const nc = await space.store();
const writer = createWriter({ nc });

const takeOver = (runId, fencingToken) =>
  takeOverJournal(openStore(nc, "main"), {
    runId,
    driver: { holder: "a".repeat(26), epoch: 1, fencingToken },
    journalHigh: -1,
    needsMark: () => false,
    storeMark: async () => undefined,
    connect: async () => createJournalAppender(nc, "WFJ_main"),
    now: Date.now,
  });

test("the first driver opens a journal with one request", async () => {
  const before = nc.stats().outMsgs;
  expect((await takeOver("new", 1)).stored.high).toBe(0);
  expect(nc.stats().outMsgs - before).toBe(1);
});

test("a first driver that stalled is refused, and its successor can still append", async () => {
  const successor = await takeOver("stalled", 2);
  await expect(takeOver("stalled", 1)).rejects.toMatchObject({ code: "expired" });
  await successor.append({ kind: "sleep" });
  expect((await takeOver("stalled", 3)).stored.entries).toEqual([{ kind: "sleep" }]);
});

test("a ledger row that was expected to be absent is kept, and is read after the conflict", async () => {
  const ledger = brokerLedgerStore(nc, writer, "main");
  await ledger.create("records", "example", { by: "first" });
  const rows = operationStore(ledger);
  rows.expectAbsent("records", "example");
  expect(await rows.read("records", "example")).toEqual({ kind: "absent" });
  await expect(rows.create("records", "example", { by: "second" })).rejects.toMatchObject({ code: "conflict" });
  expect(await rows.read("records", "example")).toMatchObject({ value: { by: "first" } });
});
