/** The limits of workflows, plans, personas and team files. These need no space, so any copy of the source can be probed. */
import { join } from "node:path";
import { expect } from "vitest";
import { type Files, writeFiles } from "../../support/changes/repository.ts";
import { scratchDirectory } from "../release.ts";
import type { Limit } from "./documented.ts";
import { KIB, doJsOf, justUnder, listOf } from "./inputs.ts";

const MODULES = [
  "cli/changes/plan/program.ts",
  "cli/changes/plan/task-file/read.ts",
  "shared/agents/files/persona-file.ts",
  "shared/agents/files/team-file.ts",
  "shared/changes/language/program.ts",
  "shared/workflows/client/read-workflow.ts",
  "shared/workflows/language/simulation/dry-run.ts",
];

export const loadCode = async (root: string) =>
  Object.assign({}, ...(await Promise.all(MODULES.map((file) => import(join(root, file))))));
type Code = Awaited<ReturnType<typeof loadCode>>;

/** Returns the path of the first file. */
function write(files: Files): string {
  const directory = scratchDirectory();
  writeFiles(directory, files);
  return join(directory, Object.keys(files)[0]);
}

async function expectCompletes({ compile, dryRun }: Code, source: string, input: unknown = null) {
  const { result } = await dryRun(compile(source), { input, defaults: true });
  if (result.state !== "completed") throw new Error(result.error?.message ?? result.state);
}

const runs = (source: string, input?: unknown) => (code: Code) => expectCompletes(code, source, input);
const withAgent = (source: string, input?: unknown) => runs(`const agent = await spawn("helper"); ${source}`, input);
const spawns = (options: object) => runs(`await spawn("helper", ${JSON.stringify(options)});`);
const loadsPersona =
  (fields: object, instructions = "Help.") =>
  ({ parsePersona }: Code) =>
    expect(
      parsePersona(`---\n${JSON.stringify({ agent: "claude", ...fields })}\n---\n${instructions}`, "a.md").warnings,
    ).toEqual([]);

const LANDS = 'cotal.output({ landed: true, commit: "c", partOfPlan: cotal.input.partOfPlan.id });';
const taskOf = (id: string, text = "Do it", after: string[] = []) => ({ id, text, check: "", after });
const plans = (input: object) => (code: Code) =>
  expectCompletes(code, code.planSource(LANDS), { task: "Goal", ...input });

/** The simulated tasks of the built-in workflow land nothing, so this one only imports it. */
async function expectLargestDoJsWorks(code: Code) {
  const read = (text: string) => code.readWorkflow(write({ "do.js": text })).source;
  const doJs = doJsOf(256 * KIB - LANDS.length);
  await expectCompletes(code, read(doJs), { task: "Add a line" });
  const plan = code.planSource(read(doJs.replace("await doTask({});", LANDS)));
  await expectCompletes(code, plan, { task: "Goal", tasks: [taskOf("a")] });
}

function expectMostImportsWork(code: Code) {
  const names = listOf(200, (n) => `f${n}.js`);
  const main = doJsOf(0) + names.map((name) => `import "./${name}";`).join("\n");
  const file = write({ "do.js": main, ...Object.fromEntries(names.map((name) => [name, "export const a = 1;"])) });
  return expectCompletes(code, code.readWorkflow(file).source, { task: "Add a line" });
}

const [STEPS, LANGUAGE] = ["reference/workflow-steps.md", "reference/workflow-language.md"];
const [PLANS, TEAMS] = ["reference/plans.md", "reference/team-files.md"];
const text = (length: number): string => "x".repeat(length);
const channels = (count: number): string[] => listOf(count, (n) => `c${n}`);
const DETAIL = Object.fromEntries(listOf(8, (n) => [text(31) + n, text(128)]));
const TEAM = "apiVersion: cotal/v1\nkind: Mesh\nagents:\n  a: {agent: scripted, instructions: Help.}\n#";
const LARGEST_PLAN = listOf(200, (n) =>
  taskOf(
    `t${n}`,
    text(620),
    listOf(Math.min(n, 10), (back) => `t${n - back - 1}`),
  ),
);
const LARGEST_CHECKLIST = listOf(
  2000,
  (n) => `- [${n === 0 ? " " : "x"}] Task ${n}${`\n  ${text(24)}`.repeat(9)}`,
).join("\n");

const entriesOf = (prefix: string, entry: object) => Object.fromEntries(listOf(100, (n) => [prefix + n, entry]));

function expectLargestApplicationLoads({ readTeamFile }: Code) {
  const team = {
    apiVersion: "cotal/v1",
    kind: "Mesh",
    name: "large",
    agents: { a: { agent: "scripted", role: "triage", instructions: "Help." } },
    roles: { triage: { perCaller: { maxOpenRequests: 10_000 } } },
    actors: entriesOf("a", { capabilities: ["serve"] }),
    services: Object.fromEntries(listOf(100, (n) => [`com.example.s${n}`, `a${n}`])),
    publications: entriesOf("p", { role: "triage", callers: ["a0"] }),
    schedules: entriesOf("s", { workflow: "report.js", cron: "0 9 * * *" }),
  };
  const { application } = readTeamFile(write({ "cotal.yaml": JSON.stringify(team), "report.js": "log(1);" }));
  for (const section of ["services", "publications", "schedules"]) expect(application[section]).toHaveLength(100);
}

export const PROGRAM_LIMITS: readonly Limit<Code>[] = [
  [STEPS, "The program's source | 256 KiB", runs("log(1);".padEnd(256 * KIB))],
  [LANGUAGE, "Together they may have 256 KiB", expectLargestDoJsWorks],
  [LANGUAGE, "200 imported files", expectMostImportsWork],
  [STEPS, "200 levels of nested syntax", runs(`const a = ${"[".repeat(195)}${"]".repeat(195)};`)],
  [STEPS, "A run can have 10,000 steps", runs('for (let n = 0; n < 10000; n += 1) await sleep("1s");')],
  [STEPS, "1,000,000 units", runs("for (let n = 0; n < 495000; n += 1) {}")],
  [STEPS, "Nested function calls | 1,000", runs("const f = (n) => (n === 1 ? 1 : 1 + f(n - 1)); f(999);")],
  [
    STEPS,
    "Nested scopes | 16",
    runs('async function f(n) { if (n > 0) await parallel({ a: () => f(n - 1) }, { name: "p" }); } await f(16);'),
  ],
  [STEPS, "Branches of one scope | 10,000", runs('await fanOut(range(10000), () => 1, { name: "all" });')],
  [STEPS, "4,194,304 characters", runs('log("x".repeat(4194304).length);')],
  [STEPS, "1,000,000 elements", runs("log(range(1000000).length);")],
  [STEPS, "8,192 characters", runs("log(keys({ [cotal.input]: 1 }).length);", text(8192))],
  [STEPS, "One URL | 262,144 characters", runs('log(new URL("https://a.example/".padEnd(262144, "x")).host);')],
  [STEPS, "128 MiB", runs('for (let n = 0; n < 63; n += 1) "x".repeat(1048576);')],
  [
    STEPS,
    "one step's arguments or result | 256 KiB",
    runs('await cotal.call("a.b", "c", cotal.input, { name: "c" });', justUnder(256 * KIB)),
  ],
  [STEPS, "more than 64 levels deep", runs(`cotal.output(${"[".repeat(64)}${"]".repeat(64)});`)],
  [STEPS, "The name is text of up to 4,096 characters", runs('await sleep("1s", { name: cotal.input });', text(4096))],
  [
    LANGUAGE,
    "A branch key or worktree has at most 4,096",
    runs('await fanOut([cotal.input], () => 1, { name: "all" });', text(4096)),
  ],
  [STEPS, "One line of up to 4,096 characters", spawns({ worktree: text(4096) })],
  [STEPS, "`role` | Up to 64 letters", spawns({ role: text(64) })],
  [STEPS, "Array of up to 64 channels", spawns({ join: channels(64) })],
  [STEPS, "Text of up to 48 KiB", runs("await spawn(cotal.input);", { name: text(64), prompt: text(48 * KIB) })],
  [
    STEPS,
    "Array of up to 256 channels",
    runs("await spawn(cotal.input);", { name: "a", prompt: "Help.", subscribe: channels(256) }),
  ],
  [
    STEPS,
    "Text of up to 131,072 characters",
    withAgent('await turn(agent, { name: "t", prompt: cotal.input });', text(131_072)),
  ],
  [
    STEPS,
    "Record with up to 8 fields",
    withAgent('await notify([agent], { decision: "d", outcome: "o", detail: cotal.input });', DETAIL),
  ],
  [
    STEPS,
    "1 to 5 texts, of up to 40 characters",
    runs(
      'await checkpoint("c", "Which?", { choices: cotal.input });',
      listOf(5, (n) => text(39) + n),
    ),
  ],
  [
    STEPS,
    "256 texts, of up to 16,384 characters",
    runs('await cotal.exec("lint", { name: "e", args: cotal.input });', [text(16_384), ...channels(255)]),
  ],
  [
    STEPS,
    "`message` | Text of up to 16,384",
    runs('await cotal.diff("work", { name: "d", message: cotal.input });', text(16_384)),
  ],
  [
    STEPS,
    "`attempts` | 1 to 100",
    withAgent('await ask(agent, { name: "a", prompt: "Ready?", schema: { ready: "boolean" }, attempts: 100 });'),
  ],
  [PLANS, "200 tasks, with 2,000 dependencies and 150 kB", plans({ tasks: LARGEST_PLAN, jobs: 16 })],
  [PLANS, "10,000 characters", plans({ task: text(10_000), tasks: [taskOf("a", text(10_000))] })],
  [PLANS, "A task's id | 40 characters", plans({ tasks: [taskOf(text(40))] })],
  [PLANS, "512 KiB, 20,000 lines, and 2,000 tasks", ({ readTaskFile }) => readTaskFile(LARGEST_CHECKLIST, "tasks.md")],
  [TEAMS, "file can have up to 64 KiB", loadsPersona({}, justUnder(64 * KIB))],
  [
    TEAMS,
    "a team file up to 256 KiB",
    ({ readTeamFile }) => readTeamFile(write({ "cotal.yaml": TEAM.padEnd(256 * KIB) })),
  ],
  [
    TEAMS,
    "up to 32 servers",
    loadsPersona({ mcpServers: Object.fromEntries(listOf(32, (n) => [`s${n}`, { command: "a" }])) }),
  ],
  [TEAMS, "four more sections, each with up to 100 entries", expectLargestApplicationLoads],
  [TEAMS, "a turn at once, up to 64", loadsPersona({ conversations: "per-thread", maxConcurrentTurns: 64 })],
  [
    "reference/agents.md",
    "up to 256 [rules]",
    loadsPersona({ permissionRules: listOf(256, (n) => ({ decision: "deny", command: `c${n}` })) }),
  ],
];
