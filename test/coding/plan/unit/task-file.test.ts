/** The files of `cotal do --plan --file`, as people and other tools write them. */
import { describe, expect, test } from "vitest";
import { fitIntoPlan } from "../../../../coding/cli/plan/task-file/fit.ts";
import { readTaskFile } from "../../../../coding/cli/plan/task-file/read.ts";

const read = (...lines: string[]) => readTaskFile(lines.join("\n"), "f");
/** `b<a` means that b waits for a. */
const orderOf = ({ tasks }: ReturnType<typeof read>): string =>
  tasks.map(({ id, after }) => (after.length === 0 ? id : `${id}<${after.toSorted().join(",")}`)).join(" ");

describe("spec-kit", () => {
  const FILE = [
    "---",
    'description: "Tasks"',
    "---",
    "# Tasks: Wish lists",
    "## Phase 1: Setup",
    "- [X] T001 Create the folder",
    "- [ ] T002 [P] Add the table",
    "- [ ] T003 [P] [US1] Add the type (depends on T001) in types.ts",
    "- [ ] T004 [P] Seed the table (depends on T001, T002)",
    "- [ ] T005 Add the store",
    "## Phase 2: Routes",
    "- [ ] T006 [P] List wishes",
    "- [ ] T007 [P] Add a wish",
    "### Documentation",
    "- [ ] T008 [P] Describe the routes",
    "## Notes",
    "- [P] tasks touch different files",
    "## Before the review",
    "- [ ] Every route has a test",
  ];

  test("tasks follow each other, except for neighbours with [P]", () => {
    const file = read(...FILE);
    expect(orderOf(file)).toBe("T002 T003 T004<T002 T005<T002,T003,T004 T006<T005 T007<T005 T008<T006,T007");
    expect(file.tasks[1]?.text).toBe("[US1] Add the type in types.ts");
    expect(file.doubts).toEqual([]);
  });

  test("front matter is not the title, and notes and criteria are part of the goal", () => {
    const { prose, notes } = read(...FILE);
    expect(prose).toMatch(/^# Tasks: Wish lists[^]*\[P\] tasks touch[^]*Every route has a test$/);
    expect(notes).toContainEqual(expect.stringMatching(/^f:19: boxes without a task's number .*Every route/));
  });

  test.for([
    "- T006 blocks T007",
    "- T007 depends on T002-T006",
    "| T007 | T006 |",
    "T007 は T006 の後",
    "```\nT006\n  ↓\nT007\n```",
  ])("a section about dependencies orders parallel tasks: %s", (line) => {
    const file = read(...FILE, "## Dependencies", line);
    expect([orderOf(file), file.doubts]).toEqual([expect.stringContaining("T007<T005,T006"), []]);
  });

  test.for(["- T006 and T007 follow T005", "- T006 can run in parallel with T007"])("and not with: %s", (line) => {
    expect(orderOf(read(...FILE, "## Dependencies", line))).toContain("T007<T005 ");
  });

  test.for(["- T007 blocks T005", "- T006 depends on T007", "T008 → T002", "- Phase 1 runs after Phase 2"])(
    "a statement against the file's order is a doubt: %s",
    (line) => {
      expect(read(...FILE, "## Dependencies", line).doubts).toEqual([expect.stringMatching(/^f:21: .*contradict/)]);
    },
  );

  test("a task that depends on a later one is moved, and that is a doubt", () => {
    const file = read("- [ ] T001 A (depends on T002)", "- [ ] T002 B", "- [ ] T003 C");
    expect([orderOf(file), file.doubts]).toEqual(["T001<T002 T002 T003<T001", [expect.stringContaining("moved")]]);
  });

  test("a ticked or skipped task does not break the order of the others", () => {
    const source = "- [ ] T001 A\n- [x] T002 B\n- [ ] T003 C\n- [ ] T004 D (depends on T003)";
    expect(orderOf(read(source))).toBe("T001 T003<T001 T004<T003");
    expect(orderOf(readTaskFile(source, "f", ["T003"]))).toBe("T001 T004<T001");
  });
});

describe("Kiro and OpenSpec", () => {
  test.for(["  ", ""])("a task has its subtasks, with the indentation %j", (indent) => {
    const file = read(
      "- [x] 1. Store",
      `${indent}- [x] 1.1 Table`,
      `${indent}- [ ]* 1.2 Property test`,
      "- [-] 2. Routes",
      `${indent}- [x] 2.1 List`,
      `${indent}- [ ] 2.2 Add`,
      `${indent}  - id: a number`,
      `${indent}  - _Requirements: 1.1, 3.2_`,
      "- [ ] 3. Checkpoint",
    );
    expect(orderOf(file)).toBe("1.2 2<1.2 3<2");
    expect(file.tasks.slice(0, 2).map(({ text }) => text)).toEqual([
      "Property test (optional)",
      "Routes\n- [x] 2.1 List\n- [ ] 2.2 Add\n  - id: a number\n  - _Requirements: 1.1, 3.2_",
    ]);
    expect(file.notes).toContain("These tasks are not ticked, so they count as open: 2 [-].");
  });

  test.for([
    ["1.1 1.2<1.1 2.1<1.2", "## 1. Store\n- [ ] 1.1 A\n- [ ] 1.2 B\n## 2. Routes\n- [ ] 2.1 C"],
    ["1 2<1 3<2", "## 1. Store\n- [ ] A\n- [ ] B\n## 2. Routes\n- [ ] C"],
  ])("OpenSpec's tasks follow each other: %s", ([order, source = ""]) => {
    expect(orderOf(read(source))).toBe(order);
  });
});

describe("Kiro's waves", () => {
  const TASKS = [
    "- [ ] 1. Routes",
    "  - [ ] 1.1 List",
    "  - [ ] 1.10 Add",
    "- [ ] 2. Checkpoint",
    "- [ ] 3. Store",
    "  - [x] 3.1 Table",
    "  - [ ] 3.2 Index",
    "- [ ] 4. Manual",
    "## Task Dependency Graph",
  ];
  const withBlock = (...code: string[]) => read(...TASKS, "```json", ...code, "```", "More text.");
  const withWaves = (...waves: string[][]) =>
    withBlock(JSON.stringify({ waves: waves.map((tasks, id) => ({ id, tasks })) }, null, "\t"));
  const [AS_WRITTEN, STORE_FIRST] = ["1 2<1 3<2 4<3", "1<3 2<1 3 4<2"];

  test("put a task after those of earlier waves, and a checkpoint after the tasks above it", () => {
    const file = withWaves(["3.2"], ["1.1"], ["1.10", "3.1"], ["4"]);
    expect([orderOf(file), file.doubts]).toEqual([STORE_FIRST, []]);
    expect(file.notes).toContain("A task also waits for the tasks of earlier waves, even if they are below it.");
  });

  test("keep the file's order within a wave", () => {
    const file = withWaves(["3.2", "1.1", "1.10"], ["4"]);
    expect([orderOf(file), file.doubts]).toEqual([AS_WRITTEN, []]);
  });

  test.for([
    '{ "waves": [["3.2"], [1.10]] }',
    '{ "waves": [\n// first\n{ "wave": 1, "tasks": [3] },\n{ "wave": 2, "tasks": [1], "dependsOn": [1] },\n] }',
    "waves:\n  - tasks: [3.2]\n  - tasks: [1.1]",
  ])("can be written as %j", (code) => {
    const file = withBlock(code);
    expect([orderOf(file), file.doubts]).toEqual([STORE_FIRST, []]);
  });

  test.for([
    ['{ "waves": [["1.1"], ["3.2"], ["1.10"]] }', "part of a task before another (3 before 1)"],
    ['{ "waves": [["1.1"], ["9.9"]] }', "not in the file (9.9)"],
    ['{ "waves": [["1.1"]], "dependencies": { "1": ["3"] } }', "the order in dependencies was not applied"],
    ['{ "waves": [{ "id": 0, "tasks": ["1"], "depends_on": [1] }, { "id": 1, "tasks": ["3"] }] }', "depends_on"],
    ['{ "waves": [{ "id": 1, "tasks": ["3"] }, { "id": 0, "tasks": ["1"] }] }', "not understood"],
    ['{ "waves": [{ "steps": ["3"] }] }', "not understood"],
    ['{ "waves": [["3"], ["1"', "not understood"],
  ])("are a doubt if they are %s", ([code, doubt]) => {
    const file = withBlock(code);
    expect([orderOf(file), file.doubts]).toEqual([AS_WRITTEN, [expect.stringContaining(doubt)]]);
  });

  test("are a doubt if they are not in a code block, or contradict a stated dependency", () => {
    expect(read(...TASKS, '{ "waves": [["3"], ["1"]] }').doubts).toEqual([expect.stringContaining("not understood")]);
    const file = read("- [ ] 1. A", "- [ ] 2. B (depends on 1)", "```", '{ "waves": [["2"], ["1"]] }', "```");
    expect([orderOf(file), file.doubts]).toEqual(["1 2<1", [expect.stringContaining("2 before 1")]]);
  });
});

test("a sequence with too many tasks has one task for each heading", () => {
  const group = (number: number, count: number) => [
    `## ${number}. Part`,
    ...Array.from({ length: count }, (_, index) => `- [ ] ${number}.${index + 1} A`),
  ];
  expect(read(...group(1, 198), ...group(2, 2)).tasks).toHaveLength(200);
  const file = read(...group(1, 199), ...group(2, 2));
  expect([orderOf(file), file.tasks[1]?.text]).toEqual(["1.1 2.1<1.1", "2. Part\n- [ ] 2.1 A\n- [ ] 2.2 A"]);
  expect(file.notes).toContainEqual(expect.stringContaining("more than 200 open tasks"));
});

describe("superpowers", () => {
  const FILE = [
    "# Wish lists",
    "### Task 1: The store",
    "- [x] **Step 1: Write it**",
    "### Task 2: The manual",
    "**Files:** README.md",
    "- [x] **Step 1: Read it**",
    "- [ ] **Step 2: Add this**",
    "```markdown",
    "```sh",
    "# Task 9: not a task",
    "```",
    "## Usage",
    "```",
    "",
    "---",
    "### Task 3: The routes",
    "**Depends on:** Task 1",
    "#### Step 1: Write them",
    "## Self-review",
  ];

  test("a heading is one task, with its steps and its code", () => {
    const file = read(...FILE);
    expect(file.tasks).toEqual([
      { id: "2", text: ["The manual", ...FILE.slice(4, 13)].join("\n"), check: "", after: [] },
      { id: "3", text: "The routes\n#### Step 1: Write them", check: "", after: ["2"] },
    ]);
    expect(file.prose).toBe("# Wish lists\n## Self-review");
  });

  test("a heading can say that its task is done", () => {
    expect(orderOf(read("### Task 1: A ✅", "### Task 2: Show ✅ in the list", "### Task 3: C (done)"))).toBe("2");
  });

  test("a file's title is not a task", () => {
    expect(orderOf(read("# Task 12: Log in", "- [ ] A", "- [ ] B"))).toBe("1 2");
  });

  test("text that does not fit is replaced by its place in the file, which must be committed", () => {
    const file = read("# Goal", ...[1, 2].flatMap((number) => [`## Task ${number}: T`, "x".repeat(6000 * number)]));
    const fit = (isCommitted: boolean) =>
      fitIntoPlan(file, { text: "g".repeat(200), room: 100 }, { name: "f", path: "docs/f", isCommitted });
    const { tasks, goal, shortened } = fit(true);
    expect(shortened).toEqual(["the goal", "task 2"]);
    expect([goal.length, tasks[1]?.text.length]).toEqual([100, 10_000]);
    expect(tasks[1]?.text).toMatch(/Read all of it in lines 4 to 5 of docs\/f.$/);
    expect(() => fit(false)).toThrow("f has more text than a plan can hold");
  });

  test("many long tasks are shortened until the plan fits", () => {
    const file = read(...Array.from({ length: 20 }, (_, index) => `### Task ${index}: T\n${"語".repeat(5000)}`));
    const { tasks } = fitIntoPlan(file, { text: "", room: 100 }, { name: "f", path: "f", isCommitted: true });
    expect(Buffer.byteLength(JSON.stringify(tasks))).toBeLessThanOrEqual(150_000);
  });
});

describe("a checklist", () => {
  test.for(["## Phase %: Work", "**Phase %**", "Step %:", "- Milestone %", "### 阶段 %"])(
    "phases run in order: %s",
    (heading) => {
      const phase = (number: number) => [heading.replace("%", String(number)), "- [ ] A", "- [ ] B"];
      const file = read(...phase(1), ...phase(2));
      expect([orderOf(file), file.doubts]).toEqual(["1 2 3<1,2 4<1,2", []]);
    },
  );

  test.for([
    "1. [x] A\n   - [x] Part\n2. [ ] B\n3. [ ] C (depends on 2)\n4. [ ] D",
    "- [x] 1. A\n  - [x] Part\n- [ ] 2. B\n- [ ] 3. C (depends on 2)\n- [ ] 4. D",
  ])("a numbered list has its own numbers as ids, whatever its subtasks: %j", (source) => {
    const file = read(source);
    expect([orderOf(file), file.doubts]).toEqual(["2 3<2 4", []]);
  });

  test("a dependency on a ticked task includes its open subtasks", () => {
    expect(orderOf(read("1. [x] A", "   - [ ] Part", "2. [ ] B (after 1)"))).toBe("1.1 2<1.1");
  });

  test.for([
    "C (after task 1 and task 2)",
    "C (after tasks 1-2)",
    "C (depends on 1, 2).",
    "C [blocked by #1 (the store) & #2]",
    "C (requires 1) (depends on 2)",
    "C\n  **Dependencies:** Task 1, Task 2",
    "C\n  _Depends: 1, 2_",
  ])("a dependency is read: %j", (task) => {
    const { tasks, doubts } = read("- [ ] A", "- [ ] B", `- [ ] ${task}`);
    expect([tasks[2], doubts]).toEqual([{ id: "3", text: "C", check: "", after: ["1", "2"] }, []]);
  });

  test.for(["B\nDependencies: express, zod", "B\nDependencies: react 18, zod 1", "B (after lunch)"])(
    "this is text: %j",
    (text) => {
      const { tasks, doubts } = read("- [ ] A", `- [ ] ${text}`);
      expect([tasks[1], doubts]).toEqual([{ id: "2", text, check: "", after: [] }, []]);
    },
  );

  test("a misspelt id is kept, for the workflow to refuse", () => {
    expect(orderOf(read("- [ ] A", "  id: store", "- [ ] B", "  after: stroe, 9"))).toBe("store 2<9,stroe");
  });
});

test.for([
  ["f:2: this dependency was not understood", "- [ ] A\n- [ ] B (depends on the store)"],
  ["f:3: this dependency was not understood", "- [ ] A\n- [ ] B\n  Depends on:\n  - A"],
  ["f:2: this seems to give an order", "- [ ] A\n- [ ] B, once task 1 is done"],
  ["f:2: this seems to give an order", "- [ ] A\n- [ ] B, which depends on 1"],
  ["f:2: this seems to give an order", "- [ ] A\n- [ ] Then B"],
  ["f:1: this seems to give an order", "- [ ] A (blocks #2)\n- [ ] B"],
  ["f:1: this seems to give an order", "Do these in order:\n- [ ] A\n- [ ] B"],
  ["f:4: this seems to give an order", "- [ ] A\n- [ ] B\n\nTask 2 needs task 1."],
  ["f:2: a list's numbers give no order", "1. [ ] A\n2. [ ] B"],
  ["f:4: headings without numbers give no order", "## First\n- [ ] A\n## Later\n- [ ] B"],
  ["f:4: the phases run in the file's order", "## Phase 2\n- [ ] A\n## Phase 1\n- [ ] B"],
  ["f:4: 2 is taken to be the box in line 2", "- [x] A\n  - [x] Part\n- [ ] B\n- [ ] C (depends on 2)"],
  ["f:2: front matter is not read", "---\ndepends_on: auth\n---\n- [ ] A"],
  ["f:1: this names a task that is not in the file", "- [ ] T001 A (depends on T009)"],
  ["f:2: this looks like a task", "- [ ] T001 A\n- T002 B"],
  ["f:3: this looks like a task", "### Task 1: A\n```\n### Task 2: B\n```"],
  ["f:3: this step belongs to no task", "### Task 1: A\n### Clean up\n- [ ] **Step 1: Delete it**"],
])("structure that is not understood is a doubt: %s", ([doubt = "", source = ""]) => {
  expect(read(source).doubts).toEqual([expect.stringContaining(doubt)]);
});

test("an empty list of dependencies in front matter is no doubt", () => {
  expect(read("---", "depends_on: []", "---", "- [ ] A").doubts).toEqual([]);
});
