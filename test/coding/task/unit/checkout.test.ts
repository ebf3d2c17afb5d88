/** The warnings about the user's checkout, before a task starts. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { warnOfCheckout } from "../../../../coding/cli/task/checkout.ts";
import { createRepository, writeFiles } from "../../../support/changes/repository.ts";

test("uncommitted files get a warning, except those that Cotal reads from the checkout", () => {
  const directory = mkdtempSync(join(tmpdir(), "cotal-checkout-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  createRepository(directory, { "a.txt": "" });
  const warnings: string[] = [];
  const out = { notice: ({ message }) => warnings.push(message), style: (_colour, text) => text };

  writeFiles(directory, { ".worktreeinclude": ".env\n", "cotal.yaml": "", ".cotal/agents/coder.md": "", "do.js": "" });
  warnOfCheckout(out, directory);
  expect(warnings).toEqual([]);
  writeFiles(directory, { "a.txt": "edited" });
  warnOfCheckout(out, directory);
  expect(warnings).toEqual(["the agents and the tests do not see your uncommitted changes"]);
});
