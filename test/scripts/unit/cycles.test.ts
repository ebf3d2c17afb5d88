import { expect, test } from "vitest";
import { checkCycles } from "../../../scripts/check/cycles.ts";
import { memoryTree } from "../../../scripts/check/tree.ts";

const files = { "cli/a.ts": `import "./b.ts"; import "./c.ts";`, "cli/b.ts": `import "./c.ts";` };

test("two paths to one file are not a cycle", () => {
  expect(checkCycles(memoryTree({ ...files, "cli/c.ts": `import "zod";` })).problems).toEqual([]);
});

test.each([
  `import "./b.ts";`,
  `import type { B } from "./b.ts";`,
  `export * from "./b.ts";`,
  `await import("./b.ts");`,
])("reports a cycle closed by %s", (text) => {
  expect(checkCycles(memoryTree({ ...files, "cli/c.ts": text })).problems).toEqual([
    "import cycle: cli/b.ts -> cli/c.ts -> cli/b.ts",
  ]);
});

test("folders of a daemon may import each other in one direction only, even through different files", () => {
  const oneWay = { "services/auth/a/one.ts": `import "../b/one.ts";`, "services/auth/b/one.ts": "" };
  expect(checkCycles(memoryTree(oneWay)).problems).toEqual([]);
  const back = { ...oneWay, "services/auth/b/two.ts": `import "../a/two.ts";`, "services/auth/a/two.ts": "" };
  expect(checkCycles(memoryTree(back)).problems).toEqual([
    "cycle between folders: services/auth/a -> services/auth/b -> services/auth/a",
  ]);
});
