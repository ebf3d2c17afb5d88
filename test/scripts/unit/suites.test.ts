import { globSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { filesOf, selectProjects } from "../../../scripts/test/suites.ts";

const cwd = join(import.meta.dirname, "..", "..", "..");
const all = globSync("test/**/*.test.ts", { cwd, exclude: ["**/node_modules/**"] }).toSorted();
const selected = (...args: string[]) =>
  selectProjects(args, cwd)
    .flatMap((project) => filesOf(project, cwd))
    .toSorted();

test("every test file belongs to exactly one project", () => {
  expect(selected("--long")).toEqual(all);
});

test("a file's suffix selects its suite", () => {
  expect(selected()).toEqual(all.filter((file) => !/\.(?:slow|long)\.test\.ts$/.test(file)));
  expect(selected("--slow")).toEqual(all.filter((file) => file.endsWith(".slow.test.ts")));
});

test.each([
  [["test/pools"], ["integration"]],
  [
    ["--slow", "test/pools"],
    ["slow", "timed"],
  ],
  [["test/container/rules.slow.test.ts"], ["container"]],
  [["--installed"], ["release", "browser", "container"]],
  [["--container"], ["container"]],
  [
    ["--container", "--long"],
    ["container", "container-long"],
  ],
])("the arguments %j select %j", (args, expected) => {
  expect(selectProjects(args, cwd)).toEqual(expected);
});
