import { globSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { projects, selectProjects } from "../../../scripts/test/suites.ts";

const cwd = join(import.meta.dirname, "..", "..", "..");

test("every test file belongs to exactly one project", () => {
  const assigned = projects.flatMap(({ test: options }) => {
    const excluded = new Set(globSync(options?.exclude ?? [], { cwd }));
    return globSync(options?.include ?? [], { cwd }).filter((file) => !excluded.has(file));
  });
  expect(assigned.toSorted()).toEqual(globSync("test/**/*.test.ts", { cwd }).toSorted());
});

test.each([
  [[], ["integration", "unit"]],
  [["test/broker"], ["integration", "unit"]],
  [["--slow"], ["crash", "cluster", "slow"]],
  [["--container"], ["container"]],
  [
    ["--container", "--long"],
    ["container", "container-long"],
  ],
  [["--long", "--with-container"], projects.map((project) => project.test?.name)],
])("the arguments %j select %j", (args, expected) => {
  expect(selectProjects(args)).toEqual(expected);
});
