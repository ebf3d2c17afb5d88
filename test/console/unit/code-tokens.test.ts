/** Syntax colours never change the text. */
import { expect, test } from "vitest";
import { tokenise } from "../../../console/web/ui/code-tokens.ts";

test("a token that spans lines is coloured on each of them", () => {
  const text = '/* a\r\n\n<b> */ const c = "&amp;";\n';
  const lines = tokenise(text, "ts") ?? [];
  expect(lines.map((line) => line.map((token) => token.text).join(""))).toEqual(text.split("\n"));
  expect(lines[2]).toEqual(
    expect.arrayContaining([
      { text: "<b> */", kind: "hljs-comment" },
      { text: "const", kind: "hljs-keyword" },
    ]),
  );
});

test("unknown languages and long texts are not coloured", () => {
  for (const language of ["", "nonsense", "constructor", "__proto__"]) expect(tokenise("a", language)).toBeUndefined();
  expect(tokenise("a".repeat(1001), "js")).toBeUndefined();
  expect(tokenise("a\n".repeat(25_001), "js")).toBeUndefined();
});
