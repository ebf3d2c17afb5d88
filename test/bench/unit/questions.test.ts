/** The questions and the scoring of the benchmark `answers`. */
import { expect, test } from "vitest";
import { QUESTIONS, isRight } from "../answers/questions.ts";

test("there are 40 different questions, and repeating one does not answer it", () => {
  expect(new Set(QUESTIONS.map(({ text }) => text)).size).toBe(40);
  expect(QUESTIONS.filter((question) => isRight(question, question.text))).toEqual([]);
});

test.each([
  ["It is 7.", true],
  ["Seven days", true],
  ["17 or seventy", false],
  ["", false],
])("only whole words count: %j", (answer, expected) => {
  expect(isRight({ text: "How many?", accepted: ["7", "seven"] }, answer)).toBe(expected);
});
