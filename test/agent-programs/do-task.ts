/** What a new user does: runs `cotal do` on a terminal, in a repository whose test fails, and accepts the change. */
import { globSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { keepFailingTests, startTerminal } from "../support/programs/terminal.ts";
import { messageStep } from "./coding-model.ts";
import type { OfflineMachine } from "./offline-machine.ts";
import { worktreesOf } from "../support/changes/repository.ts";

const BROKEN = "export const add = (a, b) => a - b;";
/** The repository's two rules, and the sign that they are those of the base commit. */
const INSTRUCTIONS = /RULE_[A-Z]+|as they are in the commit/g;
const PIXEL = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==";

export async function doTask(machine: OfflineMachine, cotal: readonly string[]) {
  const cwd = machine.repository("calculator", {
    "package.json": { type: "module", scripts: { test: "node add.test.js" } },
    "AGENTS.md": "RULE_AGENTS\n",
    "CLAUDE.md": "RULE_CLAUDE\n",
    "add.js": `${BROKEN}\n`,
    "add.test.js": 'import { add } from "./add.js";\nprocess.exit(add(2, 3) === 5 ? 0 : 1);\n',
  });
  const [enter, ...flags] = machine.enter;
  const run = (...words: string[]) =>
    execa(enter, [...flags, ...words], { cwd, env: machine.env, extendEnv: false, reject: false });
  const file = (): string => String(globSync(join(worktreesOf(cwd, machine.home), "*/add.js"))[0]);
  // Both agents are given the task, and so follow the same script.
  const isReview = (request: string): boolean => request.includes("Review a change for this task");
  const answer = { tool: "cotal_answer", args: { value: JSON.stringify({ approved: true, feedback: "It adds." }) } };
  let sawImage = false;
  const script = machine.model.script(
    (seen) => messageStep(seen, "Fix add") ?? (isReview(seen.request) ? answer : { read: file() }),
    (seen) =>
      isReview(seen.request) || messageStep(seen, "")
        ? { say: "Done." }
        : { edit: file(), from: BROKEN, to: BROKEN.replace("-", "+") },
    ({ request }) => {
      sawImage = request.includes(PIXEL);
      return { shell: "node add.test.js" };
    },
    { say: "Fixed." },
  );
  const rulesIn = (isWanted: (request: string) => boolean) =>
    machine.model.requests
      .findLast(({ body }) => isWanted(body))
      ?.body.match(INSTRUCTIONS)
      ?.toSorted();
  const before = (await run("node", "add.test.js")).exitCode;
  const command = [...cotal, "do", `Make the test pass ${script}`, "--coder", "claude", "--reviewer", "codex"];
  writeFileSync(join(machine.home, "shot.png"), PIXEL, "base64");
  command.push("--attach", join(machine.home, "shot.png"));
  const terminal = startTerminal([...machine.enter, ...command], { cwd, env: machine.env });
  try {
    await keepFailingTests(terminal);
    const questions = [await terminal.answer("y"), await terminal.answer("y")];
    return {
      questions,
      sawImage,
      rules: {
        coder: rulesIn((body) => body.includes(PIXEL)),
        reviewer: rulesIn(isReview),
      },
      exitCode: await terminal.exitCode(),
      test: { before, after: (await run("node", "add.test.js")).exitCode },
      commits: (await run("git", "log", "--format=%s", "main")).stdout,
      uncommitted: (await run("git", "status", "--porcelain")).stdout,
    };
  } finally {
    terminal.kill();
    await run(...cotal, "down");
  }
}
