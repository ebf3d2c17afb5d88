/** Streaming a draft whose characters are split between chunks or updates. */
import * as fc from "fast-check";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { DraftReader, DraftWriter, type TextChange } from "../../../shared/requests/client/drafts.ts";
import { MAX_DRAFT_LENGTH } from "../../../shared/requests/contract/requests.ts";
import { runs } from "../../support/random/seeded.ts";

type Update = Parameters<DraftReader["receive"]>[0];

const [FIRST_HALF, SECOND_HALF] = ["\ud83d", "\ude00"];

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function write(chunks: readonly string[]): Update[] {
  const updates: Update[] = [];
  const writer = new DraftWriter("id", (update) => updates.push(update));
  for (const chunk of chunks) {
    writer.write(chunk);
    vi.runAllTimers();
  }
  return updates;
}

/** As other clients do: one update for each chunk, wherever it ends. */
const writeUnchanged = (chunks: readonly string[]): Update[] =>
  chunks.map((text, index) => ({
    kind: "text",
    id: "id",
    draft: "d",
    offset: chunks.slice(0, index).join("").length,
    text,
  }));

function read(updates: readonly Update[], answer: string): TextChange[] {
  const reader = new DraftReader();
  const changes = updates.map((update) => {
    expect(reader.receive(update)).toBe(true);
    return reader.take();
  });
  reader.finish(answer);
  return [...changes, reader.take()].filter((change) => change !== undefined);
}

function expectIntact(chunks: readonly string[]): void {
  const answer = chunks.join("");
  for (const updates of [write(chunks), writeUnchanged(chunks)]) {
    const changes = read(updates, answer);
    expect(changes.map(({ added }) => added).join("")).toBe(answer.toWellFormed());
    expect(changes.filter(({ added, isRestart }) => isRestart || !added.isWellFormed())).toEqual([]);
  }
  // Another client may replace every half that an update has.
  expect(write(chunks).filter(({ text }) => !text.isWellFormed())).toEqual([]);
}

test.each([
  ["an emoji whose halves are in two chunks", [`Hi ${FIRST_HALF}`, `${SECOND_HALF} there`]],
  ["16,383 letters and then an emoji", [`${"a".repeat(16_383)}😀 and more`]],
  ["a half that is never completed", [`a${FIRST_HALF}`, "b", SECOND_HALF, `c${FIRST_HALF}`]],
])("%s is streamed without a restart", (_, chunks) => {
  expectIntact(chunks);
});

test("the first text is sent at once only to a reader that has asked, and not after the work has ended", () => {
  const sentBy = (asks: boolean, stops: boolean) => {
    const texts: string[] = [];
    const writer = new DraftWriter("id", ({ text }) => texts.push(text));
    if (asks) writer.resend();
    writer.write("quick");
    const atOnce = texts.join("");
    if (stops) writer.stop();
    vi.runAllTimers();
    return [atOnce, texts.join("")];
  };
  expect([sentBy(true, true), sentBy(false, false), sentBy(false, true)]).toEqual([
    ["quick", "quick"],
    ["", "quick"],
    ["", ""],
  ]);
});

test("any division of any text is streamed without a restart", async () => {
  const chunk = fc.string({ unit: fc.constantFrom("a", FIRST_HALF, SECOND_HALF), maxLength: 4 });
  await fc.assert(fc.property(fc.array(chunk), expectIntact), { numRuns: runs(300) });
});

test("an emoji that crosses the draft's limit appears with the stored answer", () => {
  const start = "a".repeat(MAX_DRAFT_LENGTH - 1);
  const changes = read(write([`${start}😀`]), `${start}😀`);
  expect(changes.at(-1)).toMatchObject({ added: "😀", isRestart: false });
});
