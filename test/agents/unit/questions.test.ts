/** The questions of an agent, as Claude Code's and Codex's adapters send them. */
import { expect, test } from "vitest";
import { questionsInForm } from "../../../services/manager/runner/drivers/acp/elicitation.ts";
import { withQuestions } from "../../../services/manager/runner/answers/questions.ts";

const oneOf = [{ const: "Red", title: "Red", description: "Warm" }, { const: "Blue" }];
const choices = [{ label: "Red", description: "Warm" }, { label: "Blue" }];
const form = (properties: object, more = {}) => ({ message: "Answer.", requestedSchema: { properties }, ...more });

test("Claude Code's questions are read without their fields for other answers", () => {
  const properties = {
    question_0: { title: "Colour", description: "Which colour?", oneOf },
    question_0_custom: { title: "Other" },
    question_1: { description: "Which others?", items: { anyOf: oneOf } },
  };
  expect(questionsInForm(form(properties, { toolCallId: "1" }))).toEqual([
    { text: "Which colour?", choices },
    { text: "Which others?\nSeveral choices can apply.", choices },
  ]);
  // An MCP server's form belongs to no tool call.
  expect(questionsInForm(form(properties))).toEqual([]);
});

test("Codex's questions are read, unless one asks for a secret", () => {
  const fromCodex = (isSecret: boolean) => {
    const colour = { title: "Which colour?", description: "Colour", oneOf, _meta: { codex: { isSecret } } };
    return form({ colour, note: { _meta: { codex: { role: "user_note" } } } }, { _meta: { codex: {} } });
  };
  expect(questionsInForm(fromCodex(false))).toEqual([{ text: "Which colour?", choices }]);
  expect(questionsInForm(fromCodex(true))).toEqual([]);
});

test("a turn collects up to ten questions, and a turn that must itself answer takes none", () => {
  const turn = { id: "1", from: "me" };
  const question = { text: "Which?", choices };
  const first = withQuestions(turn, undefined, [question]);
  expect(first).toEqual({ status: "blocked", note: "Which?\n- Red\n- Blue", questions: [question] });
  expect(withQuestions(turn, first, Array(9).fill(question))).toMatchObject({ questions: { length: 10 } });
  expect(() => withQuestions(turn, first, Array(10).fill(question))).toThrow("at most 10");
  expect(() => withQuestions({ ...turn, schema: {} }, undefined, [question])).toThrow("nobody can be asked");
});
