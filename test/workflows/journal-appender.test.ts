/** The group commit of journal records, on a real broker. */
import { afterAll, expect, onTestFinished, test } from "vitest";
import { createJournalAppender } from "../../services/workflow/store/journal-appender.ts";
import { readJournal } from "../../services/workflow/store/journal-reader.ts";
import { takeOverJournal } from "../../services/workflow/store/journal-writer.ts";
import { openStore } from "../../services/workflow/store/store.ts";
import { apiRequest } from "../../shared/core/broker/api.ts";
import { streamState } from "../../shared/core/broker/streams/ensure.ts";
import { CotalError, ErrorCode, Outcome } from "../../shared/core/contract/errors.ts";
import { startSpace } from "../support/spaces/space.ts";

const space = await startSpace();
afterAll(() => space.stop());
const nc = await space.store();
const store = openStore(nc, "main");
const appender = createJournalAppender(nc, "WFJ_main");

const takeOver = (runId, { fencingToken = 1, append = appender } = {}) =>
  takeOverJournal(store, {
    runId,
    driver: { holder: "a".repeat(26), epoch: 1, fencingToken },
    journalHigh: -1,
    needsMark: () => false,
    storeMark: async () => undefined,
    connect: async () => append,
    now: Date.now,
  });

const idsOf = (prefix: string, count = 20) => Array.from({ length: count }, (_, index) => `${prefix}${index}`);
const entriesOf = (count: number) => Array.from({ length: count }, (_, seq) => ({ seq }));
const appendAll = (journal, entries) => Promise.all(entries.map(journal.append));
const storedIn = (ids: string[]) => Promise.all(ids.map(async (id) => (await readJournal(store, id)).entries));

/** Counts the writes that wait for an acknowledgement, and so for the disk. */
async function countCommits(work: () => Promise<unknown>): Promise<number> {
  const replies = [];
  const subscription = nc.subscribe("cotal.main.wfj.*", { callback: (_, { reply }) => void replies.push(reply) });
  await work();
  await nc.flush();
  subscription.unsubscribe();
  return replies.filter(Boolean).length;
}

test("twenty runs that each end a step and begin the next share one commit, and a single run uses no batch", async () => {
  const ids = idsOf("busy");
  const journals = await Promise.all(ids.map((id) => takeOver(id)));
  const entries = entriesOf(4);
  // The second pair expects the sequences that the first batch has returned.
  for (const pair of [entries.slice(0, 2), entries.slice(2)])
    expect(await countCommits(() => Promise.all(journals.map((each) => appendAll(each, pair))))).toBe(1);
  expect(await storedIn(ids)).toEqual(ids.map(() => entries));
  expect(await countCommits(() => appendAll(journals[0], entriesOf(2)))).toBe(2);
});

test("more records than fit in one batch are stored in order", async () => {
  const ids = idsOf("long", 13);
  const journals = await Promise.all(ids.map((id) => takeOver(id)));
  const entries = entriesOf(90);
  expect(await countCommits(() => Promise.all(journals.map((each) => appendAll(each, entries))))).toBe(2);
  expect(await storedIn(ids)).toEqual(ids.map(() => entries));
});

test("F1.04 F1.05 a replaced driver stores nothing with a batch, and fails no other run's append", async () => {
  const ids = idsOf("fenced");
  const journals = await Promise.all(ids.map((id) => takeOver(id)));
  await takeOver(ids[7], { fencingToken: 2 });
  const results = await Promise.allSettled(journals.map((each) => appendAll(each, entriesOf(2))));
  expect(results).toMatchObject(
    ids.map((_, at) => (at === 7 ? { reason: { code: "conflict" } } : { value: [undefined, undefined] })),
  );
  expect(await storedIn(ids)).toEqual(ids.map((_, at) => (at === 7 ? [] : entriesOf(2))));
  await expect(journals[7].append({ seq: 2 })).rejects.toMatchObject({ code: "conflict" });
});

test("a batch whose acknowledgement is lost is stored once", async () => {
  let isLosing = false;
  const append = async (request) => {
    const isLost = isLosing;
    const appended = await appender(request);
    if (!isLost) return appended;
    isLosing = false;
    throw new CotalError(ErrorCode.Unavailable, "no acknowledgement", { outcome: Outcome.Unknown });
  };
  const ids = idsOf("lost");
  const journals = await Promise.all(ids.map((id) => takeOver(id, { append })));
  isLosing = true;
  await Promise.all(journals.map((each) => appendAll(each, entriesOf(2))));
  await Promise.all(journals.map((each) => each.append({ seq: 2 })));
  expect(await storedIn(ids)).toEqual(ids.map(() => entriesOf(3)));
});

test("records are written singly if the stream allows no batches", async () => {
  const { config } = await streamState(nc, "WFJ_main");
  const update = (more) => apiRequest(nc, "$JS.API.STREAM.UPDATE.WFJ_main", "update", { ...config, ...more });
  await update({ allow_atomic: false });
  onTestFinished(() => update({}).then(() => undefined));
  const ids = idsOf("single");
  const journals = await Promise.all(ids.map((id) => takeOver(id)));
  await Promise.all(journals.map((each) => appendAll(each, entriesOf(2))));
  expect(await storedIn(ids)).toEqual(ids.map(() => entriesOf(2)));
});
