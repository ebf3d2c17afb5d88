/** The input of a task that the console runs again. */
import { expect, test } from "vitest";
import { withTaskText } from "../../../../coding/console/server/task-again.ts";

const ADA = { name: "Ada", email: "ada@example.com" };
const OF_TRIGGER = {
  task: "Fix the issue\r\n\r\nIt closes #9",
  commitMessage: "Fix the issue\n\nRefs #3",
  coder: "careful",
  issue: { number: 3 },
  author: { name: "Bob", email: "bob@example.com" },
};

test("the same text keeps the whole input", () => {
  expect(withTaskText(OF_TRIGGER, "Fix the issue\n\nIt closes #9", ADA)).toEqual(OF_TRIGGER);
});

test("other text has no issue, and what a trigger quoted stays out of its commit message", () => {
  const task = "Add a flag\n\nIt closes #9";
  expect(withTaskText(OF_TRIGGER, task, ADA)).toEqual({
    task,
    commitMessage: "Add a flag",
    coder: "careful",
    author: ADA,
  });
});

test("the user's own text is the whole commit message", () => {
  const { commitMessage } = withTaskText({ task: "Old", commitMessage: "Old" }, "New\nFix #2", undefined);
  expect(commitMessage).toBe("New\n\nFix #2");
});
