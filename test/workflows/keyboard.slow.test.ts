/** Answers a run's question in a real terminal. */
import { expect, onTestFinished, test } from "vitest";
import { sourceFile } from "../support/programs/programs.ts";
import { startTerminal } from "../support/programs/terminal.ts";

const PROGRAM = `
  import { createOutput } from ${JSON.stringify(sourceFile("cli/core/output/output"))};
  import { readAnswer } from ${JSON.stringify(sourceFile("cli/workflows/run/questions"))};
  const question = { lines: [], noteLabel: "Note: ", choices: ["Red", "Green", "Blue"], mayRemember: false };
  for (;;) console.log("<" + JSON.stringify(await readAnswer(createOutput(false), question, new AbortController().signal)) + ">");`;

test("a digit picks a choice, and every line of a pasted note arrives", async () => {
  const terminal = startTerminal([process.execPath, "--input-type=module", "-e", PROGRAM], {});
  onTestFinished(terminal.kill);
  const answer = async () => {
    await terminal.next("<");
    return JSON.parse((await terminal.next(">")).slice(0, -1));
  };

  await terminal.answer("3");
  expect(await answer()).toEqual({ value: { choice: "Blue" } });

  await terminal.answer("n");
  await terminal.next("Note: ");
  terminal.type("one\r  two\r\rthree\r");
  expect(await answer()).toEqual({ deny: true, note: "one\n  two\n\nthree" });

  await terminal.answer("n");
  await terminal.next("Note: ");
  terminal.type("one\rtwo");
  await terminal.next("two");
  terminal.type(" more\r");
  expect(await answer()).toEqual({ deny: true, note: "one\ntwo more" });
});
