import { join } from "node:path";
import { execa } from "execa";
import { expect, test } from "vitest";

test("without coding, the core passes the type checker and runs the README's demo", async () => {
  const { stdout } = await execa(process.execPath, [join(import.meta.dirname, "../../scripts/core-only.ts")]);

  expect(stdout).toContain("orders says: Order 17 was shipped on Monday.");
}, 900_000);
