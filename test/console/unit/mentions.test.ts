import { expect, test } from "vitest";
import { complete, completionsOf, typedMention } from "../../../console/web/conversations/mentions.ts";

test.each([
  ["@", ""],
  ["ask (@code-r", "code-r"],
  ["mail a@b", undefined],
  ["@alice ", undefined],
])("%j ends in the mention %j", (text, typed) => {
  expect(typedMention(text, text.length)).toBe(typed);
});

test("names that start with the typed text come first, each once", () => {
  const names = ["code_reviewer", "Reviewer", "alice", "reviewer"].map((name) => ({ name, label: name }));
  expect(completionsOf("REV", names).map(({ name }) => name)).toEqual(["reviewer", "code_reviewer"]);
  expect(completionsOf("code-r", names).map(({ name }) => name)).toEqual(["code_reviewer"]);
});

test("a completion replaces the whole mention at the caret", () => {
  expect(complete("hi @alx, and @b", 6, "alice")).toEqual({ text: "hi @alice , and @b", caret: 10 });
  expect(complete("@al there", 3, "alice")).toEqual({ text: "@alice there", caret: 7 });
});
