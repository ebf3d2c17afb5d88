/** Matching a query, and the bounds of one search request. */
import { expect, test } from "vitest";
import { POSTS } from "../../../console/server/api/posts.ts";
import { createMatcher } from "../../../console/server/search-terms.ts";

test.each([
  ["deploy FAILED", "The Deploy\nfailed", ["The ", "Deploy", " ", "failed", ""]],
  ['"deploy failed"', "deploy \n failed", ["", "deploy failed", ""]],
  ['"deploy failed"', "failed deploy", undefined],
  ['"deploy failed', "deploy failed", ["", "deploy failed", ""]],
  ["deploy failed", "deploy", undefined],
  ["a.*(b", "x a.*(b", ["x ", "a.*(b", ""]],
  ["a.c", "abc", undefined],
  ["CAFÉ", "cafe\u0301", ["", "café", ""]],
  ['""', "anything", undefined],
])("the query %j in %j gives %j", (query, text, snippet) => {
  expect(createMatcher(query)(text)).toEqual(snippet);
});

test("a snippet shows the match in a long text", () => {
  const snippet = createMatcher("needle")(`${"😀".repeat(999)} needle ${"x".repeat(999)}`);
  expect(snippet).toEqual([`…${"😀".repeat(29)} `, "needle", expect.stringMatching(/^ x+…$/)]);
});

/** A signed-in user whose delivery service has these posts. */
function loginWith(texts: string[]) {
  const stored = texts.map((text, index) => ({
    seq: index + 1,
    storedAt: index + 1,
    subject: "cotal.main.chat.local.alice.ops",
    data:
      text &&
      JSON.stringify({
        id: `${index}`,
        ts: 1,
        space: "main",
        channel: "ops",
        from: { id: "local.alice", name: "alice" },
        parts: [{ kind: "text", text }],
      }),
  }));
  const call = async (_endpoint, _command, { last, upToSeq }) => ({
    data: { messages: stored.slice(0, upToSeq).slice(-last) },
  });
  return { session: { call, me: { principal: { owner: "local" } } } };
}

test("a search stops at its limits, says how far it came, and continues with no gap or repeat", async () => {
  const login = loginWith(["needle", "", ...Array(5100).fill("hay"), ...Array(60).fill("needle")]);
  const pages = [];
  for (let upToSeq; pages.length === 0 || upToSeq !== undefined; upToSeq = pages.at(-1).olderUpToSeq)
    pages.push(await POSTS.searchPosts(login, { query: "needle", upToSeq }));
  expect(pages.map(({ hits, searched, backTo, unreadable }) => [hits.length, searched, backTo, unreadable])).toEqual([
    [50, 50, 5113, 0],
    [10, 5000, 113, 0],
    [1, 111, 1, 1],
  ]);
});

test.each(["", ' "" ', "x".repeat(201)])("the query %j is refused", (query) => {
  expect(() => POSTS.searchPosts(loginWith([]), { query })).toThrow(/type a word|200/);
});
