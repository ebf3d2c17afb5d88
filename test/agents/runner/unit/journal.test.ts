/** The files in which a runner saves its state. */
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { readOptional } from "../../../../services/manager/runner/files.ts";
import { recallThread } from "../../../../services/manager/runner/inbox/threads.ts";
import { applyChanges, findChanges } from "../../../../services/manager/runner/journal/changes.ts";
import { Journal, compactJournal, readJournaled } from "../../../../services/manager/runner/journal/journal.ts";
import { openStore, pushBounded } from "../../../../services/manager/runner/store.ts";
import { runs } from "../../../support/random/seeded.ts";

let dir: string;
let snapshotPath: string;
let journalPath: string;

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  dir = mkdtempSync(join(tmpdir(), "cotal-journal-"));
  [snapshotPath, journalPath] = [join(dir, "turns.json"), join(dir, "turns.journal")];
});
afterEach(() => {
  vi.useRealTimers();
  rmSync(dir, { recursive: true });
});

const copyOf = <T>(value: T): T => JSON.parse(JSON.stringify(value));

function saveAll(...states: Record<string, unknown>[]): Journal {
  const journal = new Journal(dir);
  for (const state of states) journal.save(state);
  return journal;
}

test("the changes between any two states turn the first into the second", async () => {
  const entry = fc.oneof(fc.nat(3), fc.record({ id: fc.nat(2), to: fc.constantFrom("a", null, undefined) }));
  const value = fc.oneof(fc.array(entry), fc.array(fc.array(entry, { maxLength: 2 })), fc.jsonValue({ maxDepth: 2 }));
  const state = fc.dictionary(fc.constantFrom("a", "b"), fc.option(value, { nil: undefined }));
  const property = fc.property(state, state, (before, after) => {
    const changes = copyOf(findChanges(copyOf(before), after));
    expect(applyChanges(copyOf(before), changes)).toEqual(copyOf(after));
    expect(findChanges(copyOf(after), after)).toEqual({});
  });
  await fc.assert(property, { numRuns: runs(3000) });
});

test("a journal that is cut at any byte gives the state of its last whole line, and can be continued", () => {
  const states = [
    { handled: ["a"], paused: "für später 😀" },
    { handled: ["a", "b"], paused: "line\nbreak 😀" },
    { handled: ["b", "c"], parents: [{ key: "p" }] },
    { handled: [], parents: [{ key: "p", hasWaited: true }] },
  ];
  saveAll(...states);
  const [snapshot, journal] = [readFileSync(snapshotPath), readFileSync(journalPath)];
  for (let length = 0; length <= journal.length; length += 1) {
    writeFileSync(snapshotPath, snapshot);
    writeFileSync(journalPath, journal.subarray(0, length));
    // A line is whole without its newline, and the first line is no save.
    const wholeLines = journal.subarray(0, length + 1).filter((byte) => byte === 10).length;
    const expected = states[Math.max(0, wholeLines - 1)];
    expect(readJournaled(dir)).toEqual(expected);
    saveAll(expected, { ...expected, next: length });
    expect(readJournaled(dir)).toEqual({ ...expected, next: length });
  }
});

test("a kill at any step of a compaction applies no change twice, and loses none", () => {
  const [first, second] = [{ handled: ["a", "b", "c"] }, { handled: ["b", "c", "d"] }];
  const journal = saveAll(first, second);
  const lines = readFileSync(journalPath);
  writeFileSync(`${snapshotPath}.tmp`, '{"handled":["b",');
  expect(readJournaled(dir)).toEqual(second);

  journal.compact(second);
  expect(readdirSync(dir)).toEqual(["turns.json"]);
  writeFileSync(journalPath, lines);
  expect(readJournaled(dir)).toEqual(second);
});

test("a journal is ignored beside another snapshot", () => {
  saveAll({ unread: [] }, { unread: ["text that has been erased"] });
  expect(readJournaled(dir)?.["unread"]).toHaveLength(1);

  writeFileSync(snapshotPath, JSON.stringify({ unread: [], paused: "lunch" }));
  expect(readJournaled(dir)).toEqual({ unread: [], paused: "lunch" });
  compactJournal(dir);
  expect(readdirSync(dir)).toEqual(["turns.json"]);
});

test("after a failed append, the next save writes the whole state", () => {
  const journal = saveAll({ handled: ["a"] });
  mkdirSync(journalPath);
  expect(() => journal.save({ handled: ["a", "b"] })).toThrow("EISDIR");
  rmSync(journalPath, { recursive: true });
  writeFileSync(journalPath, "half a li");

  journal.save({ handled: ["a", "b", "c"] });
  expect(readJournaled(dir)).toEqual({ handled: ["a", "b", "c"] });
});

test("text that has left the state stays in the private journal until a compaction", () => {
  const store = openStore(dir);
  for (const reason of [undefined, "annx-text", undefined]) {
    store.state.paused = reason;
    store.save();
  }
  expect(readOptional(journalPath)).toContain("annx-text");
  expect(statSync(journalPath).mode & 0o777).toBe(0o600);

  store.compact();
  expect(readdirSync(dir)).toEqual(["turns.json"]);
  expect(readOptional(snapshotPath)).not.toContain("annx-text");
});

test.each([
  [10, 2000],
  [2_000_000, 600_000],
])("a snapshot of %i characters is current again after %i ms", (length, delayMs) => {
  const filler = "x".repeat(length);
  saveAll({ filler }, { filler, paused: "yes" });
  vi.advanceTimersByTime(delayMs - 1);
  expect(JSON.parse(readOptional(snapshotPath)).paused).toBeUndefined();
  vi.advanceTimersByTime(1);
  expect(JSON.parse(readOptional(snapshotPath)).paused).toBe("yes");
  expect(readdirSync(dir)).toEqual(["turns.json"]);
});

test("a long journal is compacted", () => {
  const journal = new Journal(dir);
  const sizes = Array.from({ length: 100 }, (_, index) => {
    journal.save({ text: String(index).padEnd(10_000) });
    return readOptional(journalPath).length;
  });
  expect(Math.max(...sizes)).toBeGreaterThan(200_000);
  expect(Math.max(...sizes)).toBeLessThan(300_000);
});

test("a change to full lists writes only their changed entries, wherever those are", () => {
  const store = openStore(dir);
  const idOf = (index: number): string => String(index).padStart(32, "0");
  const handle = (index: number): void => {
    recallThread(store, idOf(index)).conversationId = idOf(index);
    pushBounded(store.state.handled, idOf(index), 512);
  };
  const early = recallThread(store, idOf(10));
  for (let index = 0; index < 1000; index += 1) handle(index);
  store.save();
  const snapshot = readOptional(snapshotPath);

  handle(1000);
  handle(300);
  early.cost = 1;
  store.save();
  store.save();

  expect(snapshot.length).toBeGreaterThan(100_000);
  expect(readOptional(snapshotPath)).toBe(snapshot);
  expect(readOptional(journalPath).length).toBeLessThan(700);
  expect(openStore(dir).state).toEqual(store.state);
  expect(openStore(dir).state.threads).toContainEqual({ thread: idOf(10), conversationId: idOf(10), cost: 1 });
});

test("an entry that is not frozen can be changed in place, and a removed thread stays removed", () => {
  const store = openStore(dir);
  const thread = recallThread(store, "erased");
  store.save();
  store.state.exchanges.push({ id: "e", turns: 1, holds: 0, until: 0 });
  store.save();
  store.state.exchanges[0].turns = 2;
  store.state.threads = [];
  thread.cost = 1;
  store.save();

  expect(openStore(dir).state).toMatchObject({ exchanges: [{ turns: 2 }], threads: [] });
});
