/** What a new user does in each of several repositories: runs a coder and a reviewer, and approves their requests. */
import { join } from "node:path";
import { execa } from "execa";
import { until } from "../support/until.ts";
import type { OfflineMachine } from "./offline-machine.ts";

const BROKEN = "export const combine = (a, b) => a - b;";
const WORKFLOW = `
const [coder, reviewer] = [await spawn("coder"), await spawn("reviewer")];
const work = await turn(coder, { name: "fix", prompt: cotal.input.fix });
assert(work.status === "done", work.note);
const schema = { approved: "boolean", feedback: "string" };
cotal.output(await ask(reviewer, { name: "review", prompt: cotal.input.review, schema }));
`;
const TIMEOUT_MS = 300_000;

/** `operators` gives each project's name, and the operator that makes its test pass. */
export async function fixFailingTest(
  machine: OfflineMachine,
  cotal: readonly string[],
  operators: Record<string, string>,
) {
  const [enter, ...flags] = machine.enter;
  const inProject = (cwd: string) => {
    const options = { cwd, env: machine.env, extendEnv: false };
    const run = (...words: string[]) => execa(enter, [...flags, ...words], options);
    const rows = async (...words: string[]) =>
      (await run(...cotal, ...words, "--json")).stdout.split("\n").flatMap((line) => (line ? [JSON.parse(line)] : []));
    const runTest = async () => (await run("node", "combine.test.js").catch((error) => error)).exitCode;
    return { cwd, run, rows, runTest };
  };
  const projects = Object.entries(operators).map(([name, operator]) => {
    const cwd = machine.repository(name, {
      "package.json": { type: "module" },
      "combine.js": `${BROKEN}\n`,
      "combine.test.js": `import assert from "node:assert";
        import { combine } from "./combine.js";
        assert.equal(combine(2, 3), 2 ${operator} 3);
        console.log("1 test passed");`,
      "docs/index.md": "",
      "fix.js": WORKFLOW,
      ".cotal/agents/coder.md": "---\nagent: claude\npermissions: ask\n---\nWrite code.\n",
      ".cotal/agents/reviewer.md": "---\nagent: codex\npermissions: ask\n---\nReview code.\n",
    });
    return { name, operator, ...inProject(cwd) };
  });

  /** The projects whose coders have made their first request. None is approved before all have. */
  const waiting = new Set<string>();
  const work = async ({ name, operator, cwd, run, rows, runTest }: (typeof projects)[number]) => {
    const file = join(cwd, "combine.js");
    const fix = machine.model.script(
      { read: file },
      { edit: file, from: BROKEN, to: BROKEN.replace("-", operator) },
      { shell: "node combine.test.js" },
      { shell: `git commit -qam 'Fix ${name}'` },
      { say: "Fixed." },
    );
    const review = machine.model.script({ shell: "node combine.test.js" }, ({ results: [feedback] }) => ({
      tool: "cotal_answer",
      args: { value: JSON.stringify({ approved: feedback.includes("1 test passed"), feedback }) },
    }));
    const before = await runTest();
    const below = inProject(join(cwd, "docs"));
    const input = JSON.stringify({ fix, review });
    const { runId } = (await below.rows("run", "start", "../fix.js", "--input", input, "--detach")).at(-1);
    const approvals: string[] = [];
    let agents;
    let shown;
    const approveNext = async () => {
      const [request] = await rows("approvals");
      if (request === undefined) {
        shown = (await rows("run", "show", runId)).at(-1);
        return ["completed", "failed"].includes(shown.state) || JSON.stringify(shown);
      }
      if (waiting.add(name).size < projects.length) return false;
      agents ??= (await rows("ps")).flatMap((row) => (row.kind === "agent" ? `${row.persona} ${row.agent}` : []));
      approvals.push(request.prompt);
      await rows("approve", request.id);
      return false;
    };
    await until(`the run in ${name} has ended`, approveNext, TIMEOUT_MS);
    const commits = (await run("git", "log", "--format=%s")).stdout;
    return {
      test: { before, after: await runTest() },
      output: shown.output ?? shown.error,
      approvals,
      commits,
      agents,
    };
  };
  try {
    for (const { rows } of projects) await rows("up", "--detach");
    return await Promise.all(projects.map(work));
  } finally {
    await projects[0].rows("down");
  }
}
