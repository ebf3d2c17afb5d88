import * as fc from "fast-check";
import { expect, test } from "vitest";
import { parseUserJson } from "../../../cli/core/json-argument.ts";
import { wellFormedJson } from "../../../shared/core/contract/json.ts";
import { refusal } from "../../support/refusal.ts";

test.each([
  ['{"a":1,}', "line 1, column 8", "trailing comma"],
  ['{\r\n  "a": [true, "x",\r\n ]}', "line 3, column 2", "trailing comma"],
  ['{"a":1} // note', "line 1, column 9", "comment"],
  ["{“a”:1}", "line 1, column 2", "straight double quotes"],
  ['{"a":secret}', "line 1, column 6", "correct it"],
  ['{"a":', "line 1, column 6", "correct it"],
  ['{"id":9007199254740993}', "line 1, column 7", "as a string"],
  ["[1e999]", "line 1, column 2", "as a string"],
])("%j is rejected at %s", (text, position, advice) => {
  const { message, next } = refusal(() => parseUserJson(text, "args.json"));
  expect(message).toContain(position);
  expect(message).not.toContain("secret");
  expect(next).toContain(advice);
});

test("accepts whatever JSON.stringify writes", async () => {
  await fc.assert(
    fc.property(fc.json(), (text) => {
      expect(parseUserJson(text, "args.json")).toEqual(JSON.parse(text));
    }),
    { seed: 1, examples: [['["\\"9007199254740993", 1234567890123456800]']] },
  );
});

test("JSON output replaces unpaired surrogates in keys and values, and nothing else", async () => {
  const texts = fc.string({ unit: fc.constantFrom("\ud83d", "\udc4d", "\\", "ud83d", '"') });
  await fc.assert(
    fc.property(texts, (text) => {
      expect(JSON.parse(wellFormedJson({ [text]: text }))).toEqual({ [text.toWellFormed()]: text.toWellFormed() });
    }),
    { seed: 1 },
  );
});
