/** A program just inside each limit that the manual states for workflows and plans completes. */
import { expect, test } from "vitest";
import { planSource } from "../../coding/cli/plan/program.ts";
import { readTaskFile } from "../../coding/cli/plan/task-file/read.ts";
import { readWorkflow } from "../../shared/workflows/client/read-workflow.ts";
import { KIB, doJsOf, justUnder, listOf } from "../support/sized-inputs.ts";
import { expectCompletes, writeScratch } from "../support/workflows/dry-run.ts";

const runs = (source: string, input?: unknown) => () => expectCompletes(source, input);
const withAgent = (source: string, input?: unknown) => runs(`const agent = await spawn("helper"); ${source}`, input);
const spawns = (options: object) => runs(`await spawn("helper", ${JSON.stringify(options)});`);

const LANDS = 'cotal.output({ landed: true, commit: "c", partOfPlan: cotal.input.partOfPlan.id });';
const taskOf = (id: string, text = "Do it", after: string[] = []) => ({ id, text, check: "", after });
const plans = (input: object) => () => expectCompletes(planSource(LANDS), { task: "Goal", ...input });

/** The simulated tasks of the built-in workflow land nothing, so this one only imports it. */
async function expectLargestDoJsWorks() {
  const read = (text: string) => readWorkflow(writeScratch({ "do.js": text })).source;
  const doJs = doJsOf(256 * KIB - LANDS.length);
  await expectCompletes(read(doJs), { task: "Add a line" });
  const plan = planSource(read(doJs.replace("await doTask({});", LANDS)));
  await expectCompletes(plan, { task: "Goal", tasks: [taskOf("a")] });
}

function expectMostImportsWork() {
  const names = listOf(200, (n) => `f${n}.js`);
  const main = doJsOf(0) + names.map((name) => `import "./${name}";`).join("\n");
  const file = writeScratch({
    "do.js": main,
    ...Object.fromEntries(names.map((name) => [name, "export const a = 1;"])),
  });
  return expectCompletes(readWorkflow(file).source, { task: "Add a line" });
}

const text = (length: number): string => "x".repeat(length);
const channels = (count: number): string[] => listOf(count, (n) => `c${n}`);
const DETAIL = Object.fromEntries(listOf(8, (n) => [text(31) + n, text(128)]));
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

const LIMITS = [
  ["The program's source: 256 KiB", runs("log(1);".padEnd(256 * KIB))],
  ["A program and its imports can have 256 KiB", expectLargestDoJsWorks],
  ["200 imported files", expectMostImportsWork],
  ["200 levels of nested syntax", runs(`const a = ${"[".repeat(195)}${"]".repeat(195)};`)],
  ["A run can have 10,000 steps", runs('for (let n = 0; n < 10000; n += 1) await sleep("1s");')],
  ["1,000,000 units", runs("for (let n = 0; n < 495000; n += 1) {}")],
  ["Nested function calls: 1,000", runs("const f = (n) => (n === 1 ? 1 : 1 + f(n - 1)); f(999);")],
  [
    "Nested scopes: 16",
    runs('async function f(n) { if (n > 0) await parallel({ a: () => f(n - 1) }, { name: "p" }); } await f(16);'),
  ],
  ["Branches of one scope: 10,000", runs('await fanOut(range(10000), () => 1, { name: "all" });')],
  ["4,194,304 characters", runs('log("x".repeat(4194304).length);')],
  ["1,000,000 elements", runs("log(range(1000000).length);")],
  ["8,192 characters", runs("log(keys({ [cotal.input]: 1 }).length);", text(8192))],
  ["One URL: 262,144 characters", runs('log(new URL("https://a.example/".padEnd(262144, "x")).host);')],
  ["128 MiB", runs('for (let n = 0; n < 63; n += 1) "x".repeat(1048576);')],
  [
    "one step's arguments or result: 256 KiB",
    runs('await cotal.call("a.b", "c", cotal.input, { name: "c" });', justUnder(256 * KIB)),
  ],
  ["more than 64 levels deep", runs(`cotal.output(${"[".repeat(64)}${"]".repeat(64)});`)],
  ["The name is text of up to 4,096 characters", runs('await sleep("1s", { name: cotal.input });', text(4096))],
  [
    "A branch key or worktree has at most 4,096",
    runs('await fanOut([cotal.input], () => 1, { name: "all" });', text(4096)),
  ],
  ["One line of up to 4,096 characters", spawns({ worktree: text(4096) })],
  ["`role`: Up to 64 letters", spawns({ role: text(64) })],
  ["Array of up to 64 channels", spawns({ join: channels(64) })],
  ["Text of up to 48 KiB", runs("await spawn(cotal.input);", { name: text(64), prompt: text(48 * KIB) })],
  [
    "Array of up to 256 channels",
    runs("await spawn(cotal.input);", { name: "a", prompt: "Help.", subscribe: channels(256) }),
  ],
  [
    "Text of up to 131,072 characters",
    withAgent('await turn(agent, { name: "t", prompt: cotal.input });', text(131_072)),
  ],
  [
    "Record with up to 8 fields",
    withAgent('await notify([agent], { decision: "d", outcome: "o", detail: cotal.input });', DETAIL),
  ],
  [
    "1 to 5 texts, of up to 40 characters",
    runs(
      'await checkpoint("c", "Which?", { choices: cotal.input });',
      listOf(5, (n) => text(39) + n),
    ),
  ],
  [
    "256 texts, of up to 16,384 characters",
    runs('await cotal.exec("lint", { name: "e", args: cotal.input });', [text(16_384), ...channels(255)]),
  ],
  [
    "`message`: Text of up to 16,384",
    runs('await cotal.diff("work", { name: "d", message: cotal.input });', text(16_384)),
  ],
  [
    "`attempts`: 1 to 100",
    withAgent('await ask(agent, { name: "a", prompt: "Ready?", schema: { ready: "boolean" }, attempts: 100 });'),
  ],
  ["200 tasks, with 2,000 dependencies and 150 kB", plans({ tasks: LARGEST_PLAN, jobs: 16 })],
  ["10,000 characters", plans({ task: text(10_000), tasks: [taskOf("a", text(10_000))] })],
  ["A task's id: 40 characters", plans({ tasks: [taskOf(text(40))] })],
  ["512 KiB, 20,000 lines, and 2,000 tasks", () => readTaskFile(LARGEST_CHECKLIST, "tasks.md")],
] as const;

test.each(LIMITS)("%s", async (_limit, useLargestInput) => {
  await expect(Promise.try(useLargestInput)).resolves.not.toThrow();
});
