/** Reads the tasks of a Makefile, a justfile or a Taskfile. */
import { parse } from "yaml";
import { readText } from "./files.ts";
import { isObject } from "../../shared/core/contract/json.ts";
import { unlessFailing } from "../../shared/core/files.ts";
import { commandsIn, testToolOf } from "./shell-commands.ts";

/** `needs` are the tasks that it also runs. Each of `scripts` gets a shell of its own. */
export type Task = { readonly needs: readonly string[]; readonly scripts: readonly string[] };
/** Returns undefined if the file has no such task. */
type ReadTask = (text: string, name: string) => Task | undefined;
type TaskRunner = { readonly program: string; readonly files: readonly string[]; readonly read: ReadTask };

/** The `@` or `-` with which Make and just hide a recipe's line or ignore its failure. */
const RECIPE_PREFIX = /^\s*[@+-]*/;
/** `$(GO)` or `${PYTHON}`, which usually stands for the program of that name. */
const PROGRAM_VARIABLE = /\$[({](\w+)[)}]/g;

/** `test: all` or `test *args:`, but not the assignment `test := 1`. */
const RULE_HEAD = /^@?(?<names>[^\s:=#][^:=]*):(?!=)(?<needs>[^#]*)/;
const CONTINUED_LINE = /\\\r?\n\s*/g;

/** Only Make itself can parse a Makefile, and it runs commands while it does. So this reads just a plain rule. */
const readRule: ReadTask = (text, name) => {
  const lines = text.replaceAll(CONTINUED_LINE, " ").split(/\r?\n/);
  const partOf = (line: string, part: string): string[] => RULE_HEAD.exec(line)?.groups?.[part]?.match(/\S+/g) ?? [];
  const start = lines.findIndex((line) => partOf(line, "names")[0] === name);
  if (start === -1) return undefined;
  const rest = lines.slice(start + 1);
  const end = rest.findIndex((line) => /^[^\s#]/.test(line));
  const scripts = rest
    .slice(0, end === -1 ? undefined : end)
    .map((line) =>
      line.replace(RECIPE_PREFIX, "").replaceAll(PROGRAM_VARIABLE, (_, word: string) => word.toLowerCase()),
    );
  return { needs: partOf(lines[start] ?? "", "needs"), scripts };
};

const readTaskfile: ReadTask = (text, name) => {
  const file = unlessFailing((): unknown => parse(text));
  const task = isObject(file) && isObject(file["tasks"]) ? file["tasks"][name] : undefined;
  if (task === undefined) return undefined;
  const steps = [isObject(task) ? (task["cmds"] ?? task["cmd"]) : task].flat();
  const dependencies = isObject(task) ? [task["deps"]].flat() : [];
  // A step or a dependency is a text, or a record such as `{ task: unit }` or `{ cmd: pytest }`.
  const textsOf = (items: readonly unknown[], field: string): string[] =>
    items.map((item) => (isObject(item) ? item[field] : item)).filter((item) => typeof item === "string");
  return { needs: textsOf([...dependencies, ...steps.filter(isObject)], "task"), scripts: textsOf(steps, "cmd") };
};

export const TASK_RUNNERS: readonly TaskRunner[] = [
  { program: "make", files: ["GNUmakefile", "Makefile", "makefile"], read: readRule },
  { program: "just", files: ["justfile", "Justfile", ".justfile"], read: readRule },
  { program: "task", files: ["Taskfile.yml", "Taskfile.yaml"], read: readTaskfile },
];

/** A task that calls a known test runner has that runner's `tool`, so it agrees with the runner's manifest. */
export function taskRunnerTests(directory: string): { tool: string; source: string; command: string }[] {
  return TASK_RUNNERS.flatMap(({ program, files, read }) => {
    const source = files.find((file) => readText(directory, file) !== "");
    const task = source === undefined ? undefined : read(readText(directory, source), "test");
    if (source === undefined || task === undefined) return [];
    const [tool = "task"] = commandsIn(task.scripts.join("\n")).flatMap((command) => testToolOf(command) ?? []);
    return { tool, source, command: `${program} test` };
  });
}
