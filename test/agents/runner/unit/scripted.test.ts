/** The scripted agent as a process, driven over its standard input and output. */
import { execa } from "execa";
import { expect, onTestFinished, test } from "vitest";
import { runnerProgram } from "../../../../shared/agents/programs/manager-programs.ts";
import { openPeer } from "../../../../services/manager/runner/scripted/json-rpc.ts";
import { respond } from "../../../../services/manager/runner/scripted/script.ts";
import { matching } from "../../../support/programs/cli.ts";
import { takeTask } from "../../support/scripted-task.ts";

function startAgent() {
  const child = execa(process.execPath, [runnerProgram("scripted/main")], { reject: false, buffer: { stdout: false } });
  onTestFinished(() => void child.kill());
  return child;
}

test("Unicode line separators in a prompt do not split the request", async () => {
  const child = startAgent();
  const updates: unknown[] = [];
  const peer = openPeer(child.stdout, child.stdin, { "session/update": (update) => updates.push(update) });
  const text = "one\u2028two\u2029three";
  const prompt = [{ text: `A workflow gives you a turn:\n${JSON.stringify({ kind: "turn", text })}` }];

  expect(await peer.request("session/prompt", { prompt })).toEqual({ stopReason: "end_turn" });
  expect(updates).toMatchObject([{ update: { content: { text: matching(new RegExp(text)) } } }]);
});

test("the agent exits with an error on a line that is not JSON", async () => {
  const child = startAgent();
  child.stdin.write("{broken\n");
  expect(await child).toMatchObject({ exitCode: 1, stderr: matching(/SyntaxError/) });
});

test("its commit message is the offered one, not the subject of an earlier commit", async () => {
  const text = "Recent commits:\n[scripted] Old\n\nAnswer with this:\n[scripted] New\n\nBody";
  const line = { kind: "ask", text, schema: { commitMessage: "string" } };
  const answers = [];
  await respond({ callTool: (_, { value }) => answers.push(JSON.parse(value)) }, line, false);
  expect(answers).toEqual([{ commitMessage: "[scripted] New\n\nBody" }]);
});

test("it makes the edits that a task dictates, and takes their text literally", async () => {
  expect(await takeTask('Fix it\nIn a.js, replace "one" with "$& "1""\nAppend to b.js: three')).toEqual({
    reply: "I edited a.js as dictated. I edited b.js as dictated.",
    files: { "a.js": '$& "1" two two\n', "b.js": "three\n" },
  });
});

test.each([
  ['In a.js, replace "two" with "2"', true, "not in a.js exactly once"],
  ['In a.js, replace "three" with "3"', true, "not in a.js exactly once"],
  ['In a.js, replace "one" with "1"', false, "not allowed to write a.js"],
])("it says why it did not follow %s", async (text, isAllowed, reason) => {
  expect(await takeTask(text, isAllowed)).toEqual({
    reply: expect.stringContaining(reason),
    files: { "a.js": "one two two\n" },
  });
});
