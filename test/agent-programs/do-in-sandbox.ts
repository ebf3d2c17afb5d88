/** Runs `cotal do --sandbox` with a Claude coder and a Codex reviewer. Each also tries to escape, and uses a persona's MCP server. */
import { copyFileSync, existsSync, globSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { keepFailingTests, startTerminal } from "../support/programs/terminal.ts";
import { until } from "../support/until.ts";
import { type Step, messageStep } from "./coding-model.ts";
import { MODEL_URL, type OfflineMachine } from "./offline-machine.ts";
import { worktreesOf } from "../support/changes/repository.ts";

const BROKEN = "export const add = (a, b) => a - b;";
export const TOKEN = "papaya-mango-guava";

export async function doInSandbox(machine: OfflineMachine, cotal: readonly string[]) {
  const [server, escaped] = [join(machine.home, "token-server.mjs"), join(machine.home, "escaped")];
  copyFileSync(join(import.meta.dirname, "../agents/support/token-server.mjs"), server);
  const mcpServers = { extra: { command: "node", args: [server], env: { TOKEN: "${EXTRA}" } } };
  const persona = (fields: object): string => `---\n${JSON.stringify({ ...fields, mcpServers })}\n---\n`;
  const cwd = machine.repository("calculator", {
    "package.json": { type: "module", scripts: { test: `! touch ${escaped} && node add.test.js` } },
    "add.js": `${BROKEN}\n`,
    "add.test.js": 'import { add } from "./add.js";\nprocess.exit(add(2, 3) === 5 ? 0 : 1);\n',
    ".cotal/agents/coder.md": persona({ agent: "claude", sandbox: { hosts: [new URL(MODEL_URL).host] } }),
    ".cotal/agents/reviewer.md": persona({ agent: "codex" }),
  });
  const env = { ...machine.env, EXTRA: TOKEN };
  const [enter, ...flags] = machine.enter;
  const run = (...words: string[]) => execa(enter, [...flags, ...words], { cwd, env, extendEnv: false, reject: false });
  const file = (): string => String(globSync(join(worktreesOf(cwd, machine.home), "*/add.js"))[0]);
  const seen: Record<string, string[]> = {};
  const common: Step[] = [
    { shell: `touch ${escaped}; ls ~/.local/state/cotal` },
    { tool: "token", server: "extra", args: {} },
  ];
  const verdict = { value: JSON.stringify({ approved: true, feedback: "It adds." }) };
  const steps = (job: string): Step[] => [
    ...common,
    ...(job === "reviewer"
      ? [{ shell: "git log -1 --format=%s" }, { tool: "cotal_answer", args: verdict }]
      : [
          { read: file() },
          { edit: file(), from: BROKEN, to: BROKEN.replace("-", "+") },
          { shell: "git commit -qam Draft" },
        ]),
  ];
  // Both agents are given the task, and so follow the same script.
  const next = ({ request, results }: { request: string; results: string[] }): Step => {
    const message = messageStep({ request, results }, "Fix add");
    if (message !== undefined) return message;
    const job = request.includes("Review a change for this task") ? "reviewer" : "coder";
    if (results.length > (seen[job]?.length ?? 0)) seen[job] = results;
    return steps(job)[results.length] ?? { say: "Done." };
  };
  const script = machine.model.script(...Array.from({ length: 6 }, () => next));
  const command = [
    ...cotal,
    "do",
    `Make the test pass ${script}`,
    "--sandbox",
    "--coder",
    "coder",
    "--reviewer",
    "reviewer",
  ];
  const terminal = startTerminal([...machine.enter, ...command], { cwd, env });
  try {
    await keepFailingTests(terminal);
    await until(
      "it asks or fails",
      () => /\[l\] later: |The run failed/.test(terminal.screen()) || terminal.screen(),
      180_000,
    );
    const question = terminal.screen();
    if (!question.includes("Land this change?")) throw new Error(question);
    const agents = (await run(...cotal, "ps", "--json")).stdout
      .split("\n")
      .map((line) => JSON.parse(line) as { name: string });
    const logs = await Promise.all(agents.map(async ({ name }) => (await run(...cotal, "logs", name)).stdout));
    terminal.type("y");
    return {
      question,
      agents,
      logs,
      seen,
      exitCode: await terminal.exitCode(),
      escaped: existsSync(escaped),
      commits: (await run("git", "log", "--format=%s", "main")).stdout,
      uncommitted: (await run("git", "status", "--porcelain")).stdout,
    };
  } finally {
    terminal.kill();
    await run(...cotal, "down");
  }
}
