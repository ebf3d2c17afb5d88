/** What a manager reports about a persona's program, version, model and sign-in. */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { type LaunchHost, checkPersona } from "../../../shared/agents/programs/launch-check.ts";
import { PROGRAMS } from "../../../shared/agents/programs/programs.ts";
import { parsePersona } from "../../../shared/agents/files/persona-file.ts";
import type { PresetName } from "../../../shared/agents/files/persona.ts";
import { present } from "../../support/named.ts";

type Machine = Partial<LaunchHost> & {
  readonly installed?: readonly PresetName[];
  readonly version?: string;
  /** Relative to HOME. */
  readonly files?: Readonly<Record<string, string>>;
};

function check(fields: string, { installed = [], version, files = {}, env, ...host }: Machine = {}) {
  const home = mkdtempSync(join(tmpdir(), "cotal-launch-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const write = (name: string, text: string): void => {
    mkdirSync(dirname(join(home, name)), { recursive: true });
    writeFileSync(join(home, name), text, { mode: 0o755 });
  };
  for (const [name, text] of Object.entries(files)) write(name, text);
  for (const preset of installed) {
    const known = present(PROGRAMS[preset]);
    write(`lib/${preset}/package.json`, JSON.stringify({ name: known.package, version: version ?? known.version }));
    write(`lib/${preset}/dist/main.js`, "");
    symlinkSync(`lib/${preset}/dist/main.js`, join(home, known.program));
  }
  const { persona } = parsePersona(`---\n${fields}\n---\n`, "coder.md");
  return checkPersona(persona, () => home, { platform: "linux", ...host, env: { ...env, HOME: home, PATH: home } });
}

test.each([
  ["claude", "@agentclientprotocol/claude-agent-acp@0.101.0"],
  ["codex", "@agentclientprotocol/codex-acp@2.13.0"],
  ["gemini", "@google/gemini-cli@0.72.0"],
  ["qwen", "@qwen-code/qwen-code@0.24.4"],
  ["opencode", "opencode-ai@1.19.5"],
])("a missing %s is an error that names the tested version", (agent, pinned) => {
  const [finding] = check(`agent: ${agent}`).findings;
  expect(finding?.level).toBe("error");
  expect(finding?.next).toContain(`npm install -g ${pinned}`);
});

test("an older version is a warning, and a newer or unknown one is a note", () => {
  const levels = (machine: Machine) =>
    check("agent: claude", { env: { ANTHROPIC_API_KEY: "key" }, ...machine }).findings.map(({ level }) => level);
  expect(levels({ installed: ["claude"] })).toEqual([]);
  expect(levels({ installed: ["claude"], version: "0.49.0" })).toEqual(["warning"]);
  expect(levels({ installed: ["claude"], version: "0.102.0" })).toEqual(["note"]);
  expect(levels({ files: { "claude-agent-acp": "" } })).toEqual(["note"]);
});

const CLAUDE_LOGIN = { ".claude/.credentials.json": '{"claudeAiOauth":{"accessToken":"token"}}' };

test.each<[PresetName, Machine, string | undefined]>([
  ["claude", {}, "warning"],
  ["claude", { env: { ANTHROPIC_API_KEY: "" } }, "warning"],
  ["claude", { env: { CLAUDE_CODE_OAUTH_TOKEN: "token" } }, undefined],
  ["claude", { files: CLAUDE_LOGIN }, undefined],
  ["claude", { files: CLAUDE_LOGIN, hasOwnHome: true }, "warning"],
  ["claude", { files: { ".claude/.credentials.json": '{"mcpOAuth":{}}' } }, "warning"],
  ["claude", { files: { ".claude/settings.json": '{"env":{"ANTHROPIC_API_KEY":"key"}}' } }, undefined],
  ["claude", { files: { ".claude/settings.json": '{"apiKeyHelper":"pass show key"}' } }, "note"],
  ["claude", { env: { CLAUDE_CODE_USE_BEDROCK: "1" } }, "note"],
  ["claude", { platform: "darwin" }, "note"],
  ["codex", { env: { ANTHROPIC_API_KEY: "key" } }, "warning"],
  ["codex", { env: { OPENAI_API_KEY: "key" } }, undefined],
  ["codex", { env: { CODEX_API_KEY: "key" } }, undefined],
  ["codex", { files: { ".codex/auth.json": '{"tokens":{}}' } }, undefined],
  ["codex", { files: { ".codex/config.toml": 'cli_auth_credentials_store = "keyring"' } }, "note"],
  ["gemini", {}, "warning"],
  ["gemini", { env: { GEMINI_API_KEY: "key" } }, undefined],
  ["gemini", { files: { ".gemini/oauth_creds.json": '{"access_token":"token"}' } }, undefined],
  ["qwen", {}, "warning"],
  ["qwen", { env: { DASHSCOPE_API_KEY: "key" } }, undefined],
  ["opencode", {}, "note"],
  ["opencode", { env: { OPENROUTER_API_KEY: "key" } }, undefined],
])("the sign-in of %s with %j gives %s", (agent, machine, level) => {
  const { findings } = check(`agent: ${agent}`, { installed: [agent], ...machine });
  expect(findings).toMatchObject(level === undefined ? [] : [{ level, about: "sign-in" }]);
  expect(JSON.stringify(findings).includes("not checked")).toBe(level === "note");
});

test("Claude's model aliases choose Claude, and reach another vendor only on request and with a warning", () => {
  const env = { GEMINI_API_KEY: "key" };
  expect(check("model: inherit", { installed: ["gemini", "claude"] }).agent).toBe("gemini");
  expect(check("model: sonnet", { installed: ["gemini", "claude"] }).agent).toBe("claude");
  expect(check("model: opus", { installed: ["gemini"], env }).findings).toMatchObject([{ level: "error" }]);
  expect(check("model: haiku\nagent: gemini", { installed: ["gemini"], env })).toMatchObject({
    agent: "gemini",
    findings: [{ level: "warning", about: "model" }],
  });
});
