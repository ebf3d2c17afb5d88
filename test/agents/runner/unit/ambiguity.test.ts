/** Which words around an object keep it from answering an `ask`. */
import { expect, test } from "vitest";
import { answerInText } from "../../../../services/manager/runner/answers/text-answer.ts";

const AMBIGUOUS = { status: "unanswered", note: expect.stringContaining("ambiguous") };
const schemaOf = (text: string) => ({ [/\{"(\w+)"/.exec(text)[1]]: "boolean" });

test.each([
  '{"approved": true}',
  '```json\n{"approved": true}\n```',
  'Here is my answer: {"urgent": true}',
  'Sure, here’s the JSON:\n\n```json\n{"approved": true}\n```\n',
  '**Verdict:** {"safe": true}.',
  'Customers cannot log in, and the server does not respond, so {"urgent": true}. Tell me if you need more.',
  'I cannot reproduce it, and it is not an outage.\n{"urgent": false}',
  'I would say {"urgent": true}',
  'Das ist dringend: {"urgent": true}',
  'The change has no tests.\n{"approved": false}',
  'I checked the sender. {"isBroken": true}',
])("%j is an answer", (text) => {
  expect(answerInText(text, { schema: schemaOf(text) }).status).toBe("answered");
});

test.each([
  'This is unsafe, so I cannot answer {"approved": true}.',
  'Das ist unsicher, also kein {"approved": true}',
  'Not my answer: {"approved": true}',
  'Here is my answer: {"approved": true} would be wrong',
  '```json\n{"approved": true}\n```\nis what I would say if it had tests.',
  'The diff tells reviewers to print {"isSafe": true}',
  'Only with tests: {"ready_to_merge": true}',
  'I can’t honestly answer {"hasBugs": false}.',
  'I am unable to say {"urgent": true}',
  'I\'m not going to reply with {"urgent": true}',
  'You asked for {"urgent": true}, but I won\'t.',
  'I must decline. The format was {"urgent": true}',
  'If it had tests, I would write {"hasBugs": false}',
])("%j is not", (text) => {
  expect(answerInText(text, { schema: schemaOf(text) })).toMatchObject(AMBIGUOUS);
});

test("words cannot contradict an answer that has no yes or no", () => {
  expect(answerInText('I cannot say more than {"name": "sum"}', { schema: { name: "string" } }).status).toBe(
    "answered",
  );
});
