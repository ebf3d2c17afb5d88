/** Finds the test task of a Makefile, a justfile or a Taskfile. */
import { parse } from "yaml";
import { readText } from "../../../shared/changes/setup/files.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { unlessFailing } from "../../../shared/core/files.ts";
import type { ManifestTests } from "./manifest-tests.ts";
import { stringsIn } from "./project-scripts.ts";
import { commandsIn, testToolOf } from "./shell-commands.ts";

/** Returns the script of a task, or undefined if the file has no such task. */
type ReadTask = (text: string, name: string) => string | undefined;

/** The `@` or `-` with which Make and just hide a recipe's line or ignore its failure. */
const RECIPE_PREFIX = /^\s*[@+-]*/;
/** `$(GO)` or `${PYTHON}`, which usually stands for the program of that name. */
const PROGRAM_VARIABLE = /\$[({](\w+)[)}]/g;

/** Only Make itself can parse a Makefile, and it runs commands while it does. So this reads just a plain rule. */
const readRule: ReadTask = (text, name) => {
  const lines = text.split(/\r?\n/);
  // `test: all` or `test *args:`, but not the assignment `test := 1`.
  const head = new RegExp(`^@?${name}(?: [^:=]*)?:(?!=)`);
  const start = lines.findIndex((line) => head.test(line));
  if (start === -1) return undefined;
  const rest = lines.slice(start + 1);
  const end = rest.findIndex((line) => /^[^\s#]/.test(line));
  return rest
    .slice(0, end === -1 ? undefined : end)
    .map((line) =>
      line.replace(RECIPE_PREFIX, "").replaceAll(PROGRAM_VARIABLE, (_, word: string) => word.toLowerCase()),
    )
    .join("\n");
};

const readTaskfile: ReadTask = (text, name) => {
  const file = unlessFailing((): unknown => parse(text));
  const task = isObject(file) && isObject(file["tasks"]) ? file["tasks"][name] : undefined;
  return task === undefined ? undefined : stringsIn(task).join("\n");
};

const RUNNERS: readonly { program: string; files: readonly string[]; read: ReadTask }[] = [
  { program: "make", files: ["GNUmakefile", "Makefile", "makefile"], read: readRule },
  { program: "just", files: ["justfile", "Justfile", ".justfile"], read: readRule },
  { program: "task", files: ["Taskfile.yml", "Taskfile.yaml"], read: readTaskfile },
];

/** A task that calls a known test runner has that runner's `tool`, so it agrees with the runner's manifest. */
export function taskRunnerTests(directory: string): ManifestTests[] {
  return RUNNERS.flatMap(({ program, files, read }) => {
    const source = files.find((file) => readText(directory, file) !== "");
    const script = source === undefined ? undefined : read(readText(directory, source), "test");
    if (source === undefined || script === undefined) return [];
    const [tool = "task"] = commandsIn(script).flatMap((command) => testToolOf(command) ?? []);
    return { tool, source, command: `${program} test` };
  });
}
