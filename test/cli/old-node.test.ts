/** What a user of an unsupported Node sees. A preload makes this Node report the version before the oldest supported one. */
import { join } from "node:path";
import { execa } from "execa";
import { expect, test } from "vitest";
import manifest from "../../package.json" with { type: "json" };

const REQUIRED = Number(manifest.engines.node.replace(">=", ""));
const OLD = `${REQUIRED - 1}.9.0`;
const PRELOAD = `data:text/javascript,Object.defineProperty(process.versions, "node", { value: "${OLD}" })`;

const runOnOldNode = (...args: string[]) =>
  execa(process.execPath, ["--import", PRELOAD, ...args], { cwd: join(import.meta.dirname, "../.."), reject: false });

test.each(["cli/bin.js", "scripts/prepare.js"])("%s prints one line that names the Node to install", async (file) => {
  expect(await runOnOldNode(file)).toMatchObject({
    exitCode: 1,
    stdout: "",
    stderr: `cotal: this is Node ${OLD}, which is too old; install Node ${REQUIRED} or newer`,
  });
});

test("with --json, the error is an object on standard output", async () => {
  const { exitCode, stdout, stderr } = await runOnOldNode("cli/bin.js", "status", "--json");
  expect([exitCode, stderr]).toEqual([1, ""]);
  const next = `install Node ${REQUIRED} or newer`;
  expect(JSON.parse(stdout)).toMatchObject({ kind: "error", code: "failed-precondition", next });
});
