/** Preset settings that depend on the machine. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { PRESETS, presetWarnings } from "../../../../shared/agents/programs/presets.ts";

function setUp() {
  const cwd = mkdtempSync(join(tmpdir(), "cotal-presets-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const write = (name, text) => {
    writeFileSync(join(cwd, name), text);
    return join(cwd, name);
  };
  const persona = { name: "coder", permissions: "deny" };
  return { cwd, write, persona, file: write("adapter", ""), env: { HOME: cwd, PATH: cwd } };
}

test("Codex gets a warning only if it cannot be started through the proxy", () => {
  const setup = setUp();
  const warnings = (env) =>
    presetWarnings(PRESETS.codex, { ...setup, env: { ...env, ...PRESETS.codex.configure({ ...setup, env }).env } });
  expect(warnings(setup.env)).toEqual([expect.stringContaining("set CODEX_PATH")]);
  expect(warnings({ ...setup.env, CODEX_PATH: "/opt/codex" })).toEqual([]);
});

test("Qwen Code keeps the rules of the machine's system settings", () => {
  const setup = setUp();
  const path = setup.write("machine.json", JSON.stringify({ permissions: { ask: ["Read"], deny: ["WebSearch"] } }));
  const { env } = PRESETS.qwen.configure({ ...setup, env: { ...setup.env, QWEN_CODE_SYSTEM_SETTINGS_PATH: path } });
  expect(JSON.parse(readFileSync(env.QWEN_CODE_SYSTEM_SETTINGS_PATH, "utf8")).permissions).toEqual({
    ask: ["Read", "Bash", "Edit", "Write", "WebFetch"],
    deny: ["WebSearch"],
  });
});
