/** How the scripted agent reads a task's prompt for a revision. */
import { expect, test } from "vitest";
import { revisionPrompt } from "../../../../coding/workflows/do/prompts.ts";
import { takeTask } from "../../../agents/support/scripted-task.ts";

test("it follows the user's note, but not an edit that the prompt only quotes", async () => {
  const task = { options: {} };
  const quoted = "Append to b.js: quoted";
  const revised = await takeTask(revisionPrompt(task, "the tests fail", quoted, "Append to b.js: noted"));
  expect(revised.files["b.js"]).toBe("noted\n");
  for (const prompt of [revisionPrompt(task, "the tests fail", quoted), `Go on\n\nAn earlier task: ${quoted}`]) {
    expect(Object.keys((await takeTask(prompt)).files)).toEqual(["a.js", "SCRIPTED.md"]);
  }
});
