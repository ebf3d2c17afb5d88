import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { formatInput, parseInput } from "../../../console/web/runs/input.ts";

const ECHO = "cotal.output(cotal.input);";

test.each([
  ["  \n", undefined],
  ["Fix the login", "Fix the login"],
  ["[WIP] fix it", "[WIP] fix it"],
  ['{"n": 1.5, "id": "12345678901234567890"}', { n: 1.5, id: "12345678901234567890" }],
  ["[1, 2]", [1, 2]],
  ['"quoted"', "quoted"],
  ["42", 42],
  ["12345678901234567890", "12345678901234567890"],
])("reads %j as %j", (text, input) => expect(parseInput(text, "auto", ECHO)).toEqual(input));

test.each(['{"task": "x",}', "{task: 1}", "[1, 2", '{"id": 12345678901234567890}', "[1e999]"])(
  "refuses %s, unless it is to be read as text",
  (text) => {
    expect(() => parseInput(text, "auto", ECHO)).toThrow(/JSON/);
    expect(parseInput(text, "text", ECHO)).toBe(text);
  },
);

test.each([
  readFileSync("examples/workflows/review.js", "utf8"),
  "const { task }: Input = cotal.input;",
  "log((cotal.input as Input).task);",
])("gives plain text as the task to a program that reads one (%#)", (source) => {
  expect(parseInput("404", "auto", source)).toEqual({ task: "404" });
  expect(parseInput('{"task":"x","pr":true}', "auto", source)).toEqual({ task: "x", pr: true });
});

test("a chosen format wins", () => {
  expect(parseInput("{x}", "task", ECHO)).toEqual({ task: "{x}" });
  expect(() => parseInput("words", "json", ECHO)).toThrow("not valid JSON");
});

test.each([["42"], ["{"], [""], ["a\r\nb"], [0], [false], [{ task: "x" }]])(
  "running again keeps the input %j",
  (input) => {
    const { text, format } = formatInput(input);
    expect(parseInput(text, format, "cotal.input.task")).toEqual(input);
  },
);
