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
