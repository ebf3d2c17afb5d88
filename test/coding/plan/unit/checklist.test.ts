import { expect, test } from "vitest";
import { editBetween } from "../../../../coding/cli/plan/checklist/edit.ts";
import { formatChecklist } from "../../../../coding/cli/plan/checklist/format.ts";
import { parseChecklist } from "../../../../coding/cli/plan/checklist/parse.ts";
import { readTaskFile } from "../../../../coding/cli/plan/task-file/read.ts";

const task = (id: string, text: string, ...after: string[]) => ({ id, text, check: "", after });

test("a checklist has ids, dependencies, details and ticked tasks", () => {
  const text = [
    "# Goal",
    "```",
    "- [ ] An example",
    "```",
    "<!-- - [ ] Later -->",
    "- [X] Done",
    "* [] fix: the store",
    "wrapped",
    "\t- [ ] A part",
    "  **Check:** It works",
    "  id: store",
    "",
    "3. [ ] The API (depends on #1 and store)",
    "## Notes",
    "[x](link)",
  ].join("\r\n");
  const { tasks, prose } = readTaskFile(text, "tasks.md");
  expect(tasks).toEqual([
    { id: "store", text: "fix: the store\nwrapped\n  - [ ] A part", check: "It works", after: [] },
    task("3", "The API", "store"),
  ]);
  expect(prose).toMatch(/^# Goal[^]*An example[^]*link\)$/);
  expect(() => parseChecklist("- [ ] a\n```\n- [ ] b", "f")).toThrow("f:2: this block never ends");
  expect(() => parseChecklist("- [-] a", "f")).toThrow("f:1: [-] is neither");
});

test("any text survives the editor, and only differences are sent", () => {
  const tasks = [
    task("1", "Odd (after: x)\nid: no\n```\n\n<!-- open\n- [ ] part\n\\n"),
    task("b", "B", "1"),
    task("c", "C"),
    task("d", "Odd too (depends on 1)."),
  ];
  const before = formatChecklist(tasks);
  expect(parseChecklist(before, "f").entries).toMatchObject(tasks);
  expect(readTaskFile(before, "f").tasks).toEqual(tasks);
  const after = `- [ ] New\n${before.replace("] B", "] Better").replace("[ ] C", "[x] C")}`;
  expect(editBetween(before, after, ["1", "2"])).toEqual({
    add: [task("3", "New")],
    change: [task("b", "Better", "1")],
    drop: ["c"],
  });
  expect(() => editBetween(before, `${before}- No box`, [])).toThrow("belongs to no task: - No box");
});

test.for(["(after task 1)", "(depends on 1)."])("the editor reads %s", (ending) => {
  expect(editBetween("", `- [ ] New ${ending}`, ["1"]).add).toEqual([task("2", "New", "1")]);
});

test.for<[string, string, string[]]>([
  ["loose bullets and boxes", "• [ ] A\n-[] B\n[ ] C\n10) [  ] D", ["A", "B", "C", "D"]],
  ["an indented list", "Goal\n\n    - [ ] A\n    - [ ] B", ["A", "B"]],
  ["tasks in an HTML element", "<details>\n- [ ] A\n<!--\n- [ ] B\n-->\n- [ ] C", ["A", "C"]],
  ["an open task in a ticked one", "- [x] A\n  - [ ] B", ["B"]],
  ["code that is not indented", "- [ ] A\n  ~~~\n- [ ] B\nid: b\n  ~~~", ["A\n~~~\n- [ ] B\nid: b\n~~~"]],
  ["a fence in a longer fence", "````\n```\n- [ ] A\n````\n- [ ] B", ["B"]],
  ["a fence in a comment", "<!--\n```\n-->\n- [ ] A", ["A"]],
  ["inline code at the start of a line", "```a``` b\n- [ ] A", ["A"]],
])("a checklist can have %s", ([, source, texts]) => {
  expect(readTaskFile(source, "f").tasks.map(({ text }) => text)).toEqual(texts);
});

test.for<[string, string]>([
  ["f:2: this block never ends", "- [ ] a\n<!-- b\n- [ ] c"],
  ["f:2: this block never ends", "- [ ] a\n~~~"],
  ["f:1: the task has no text", "- [ ]"],
  ["f: two tasks have the id a", "- [ ] a\n  id: a\n- [x] b\n  id: `a`"],
  ["f has 201 tasks, but the limit is 200", "- [ ] a\n".repeat(201)],
  ["f has more than 2000 tasks", "- [x] a\n".repeat(2001)],
  ["f has more than 20000 lines", "\n".repeat(20_000)],
])("a checklist is refused: %s", ([message, source]) => {
  expect(() => parseChecklist(source, "f")).toThrow(message);
  expect(() => readTaskFile(source, "f")).toThrow(message);
});
