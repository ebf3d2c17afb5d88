/** Runs ShellCheck on the deployment's scripts, and on the files that they include. */
import { join } from "node:path";
import { execa } from "execa";
import { expect, test } from "vitest";

const SCRIPTS = [
  "apply",
  "backup",
  "build",
  "connect",
  "desk",
  "rescue",
  "restore",
  "rollback",
  "scale",
  "upgrade",
].map((name) => `deploy/${name}`);

const run = execa({ cwd: join(import.meta.dirname, "../.."), reject: false });
const isInstalled = !(await run`shellcheck --version`).failed;

test.runIf(isInstalled || process.env["CI"] === "true")("ShellCheck finds nothing", async () => {
  const { stdout, exitCode } =
    await run`shellcheck --external-sources --check-sourced --source-path=deploy --format=gcc ${SCRIPTS}`;
  expect({ stdout, exitCode }).toEqual({ stdout: "", exitCode: 0 });
});
