/** Editing `cotal.yaml` keeps the digits of its numbers. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { addCommands } from "../../../../coding/cli/setup/team-file.ts";
import { withTests } from "../../../../coding/cli/deployment/personas.ts";

const ID = "1234567890123456789";

test("adding a command to a YAML file leaves its numbers as they are", () => {
  const yaml = `x-id: ${ID}\nx-code: 007\n`;
  const directory = mkdtempSync(join(tmpdir(), "cotal-numbers-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, "cotal.yaml");
  writeFileSync(file, yaml);
  addCommands(file, { test: "make" });
  for (const edited of [readFileSync(file, "utf8"), withTests(file, yaml, "make")]) {
    expect(edited).toContain(yaml);
    expect(edited).toContain("repeatable: true");
  }
});
