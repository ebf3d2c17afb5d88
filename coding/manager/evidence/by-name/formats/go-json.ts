/** Parses the output of `go test -json`, which `go doc test2json` describes. */
import { z } from "zod";
import { printable } from "../../../../contract/printable.ts";
import { parseJson } from "../../../../../shared/core/contract/json.ts";
import { NAME_SEPARATOR, type TestOutcome } from "../report.ts";
import type { ReportListener, TestParser } from "./parser.ts";

const GoEvent = z.object({
  Action: z.string(),
  Package: z.string().optional(),
  Test: z.string().optional(),
  Output: z.string().optional(),
});
type GoEvent = z.infer<typeof GoEvent>;

const ENDINGS: ReadonlyMap<string, TestOutcome> = new Map([
  ["pass", "passed"],
  ["fail", "failed"],
  ["skip", "skipped"],
]);
/** How Go reports a package that does not build, before version 1.24. */
const BUILD_FAILURE = /^FAIL\t(?<name>\S+) \[(?:build|setup) failed\]$/;
/** Either ends the test program, so the package's later tests never start. */
const CRASH = /^(?:panic|fatal error): /;
/** Such as `=== RUN   TestSum`, which Go prints only with `-v` or `-json`. */
const PROGRESS = /^=== [A-Z]+ /;

type RunningTest = { readonly output: string[]; hasSubtests: boolean; hasFailedSubtest: boolean };
type RunningPackage = { readonly tests: Map<string, RunningTest>; hasFailedTest: boolean; mayHaveCrashed: boolean };

const readEvent = (line: string): GoEvent | undefined =>
  line.startsWith("{") ? GoEvent.safeParse(parseJson(line)).data : undefined;

export const isGoEvent = (line: string): boolean => readEvent(line) !== undefined;

export function goJsonParser(listener: ReportListener): TestParser {
  const packages = new Map<string, RunningPackage>();
  return {
    write(line) {
      const event = readEvent(line);
      if (event === undefined) return readPlainLine(line, listener);
      const { Package: name, Test: test, Action: action, Output: output } = event;
      if (test === undefined && output !== undefined) listener.onOutput(output);
      if (name === undefined) return;

      const running = packages.get(name) ?? { tests: new Map(), hasFailedTest: false, mayHaveCrashed: false };
      packages.set(name, running);
      if (CRASH.test(output ?? "")) running.mayHaveCrashed = true;
      if (test !== undefined) return readTestEvent(running, { ...event, Package: name, Test: test }, listener);
      if (!ENDINGS.has(action)) return;
      packages.delete(name);
      endPackage(name, running, action === "fail", listener);
    },
    end() {
      for (const name of packages.keys()) listener.onGap(`the tests of ${printable(name)} did not finish`);
    },
  };
}

function readPlainLine(line: string, { onTest, onGap, onOutput }: ReportListener): void {
  if (line.startsWith('{"')) return onGap("the report of go test has a line that is not a valid event");
  const name = BUILD_FAILURE.exec(line)?.groups?.["name"];
  if (name !== undefined) onTest(name, "failed");
  onOutput(`${line}\n`);
}

function readTestEvent(
  running: RunningPackage,
  event: GoEvent & { readonly Package: string; readonly Test: string },
  { onTest, onOutput }: ReportListener,
): void {
  const { Package: name, Test: test, Action: action, Output: output } = event;
  if (action === "run") running.tests.set(test, { output: [], hasSubtests: false, hasFailedSubtest: false });
  const own = running.tests.get(test);
  if (output !== undefined && !PROGRESS.test(output)) own?.output.push(output);
  const ending = ENDINGS.get(action);
  if (ending === undefined) return;

  running.tests.delete(test);
  for (const parent of parentsOf(test).flatMap((each) => running.tests.get(each) ?? [])) {
    parent.hasSubtests = true;
    parent.hasFailedSubtest ||= ending === "failed";
  }
  if (ending === "failed") {
    running.hasFailedTest = true;
    onOutput(own?.output.join("") ?? "");
  }
  const isGroup = ending === "failed" ? own?.hasFailedSubtest : own?.hasSubtests;
  onTest(`${name}${NAME_SEPARATOR}${test}`, isGroup === true ? "group" : ending);
}

/** Returns `TestA` and `TestA/b` for `TestA/b/c`. */
function parentsOf(test: string): string[] {
  const parts = test.split("/");
  return parts.slice(1).map((_part, index) => parts.slice(0, index + 1).join("/"));
}

function endPackage(name: string, running: RunningPackage, hasFailed: boolean, listener: ReportListener): void {
  // A benchmark has no event for its end.
  const unfinished = hasFailed ? [...running.tests] : [];
  for (const [test, { output }] of unfinished) {
    listener.onTest(`${name}${NAME_SEPARATOR}${test}`, "failed");
    listener.onOutput(output.join(""));
  }
  if (unfinished.length > 0 || (hasFailed && running.mayHaveCrashed))
    listener.onGap(`a panic, a timeout or an exit ended the tests of ${printable(name)} early`);
  // The package does not build, or its `TestMain` failed.
  if (hasFailed && !running.hasFailedTest && unfinished.length === 0) listener.onTest(name, "failed");
}
