/** Preset settings that depend on the machine. */
import { mkdtempSync, readFileSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { PRESETS, presetWarnings } from "../../../../shared/agents/programs/presets.ts";
import { sharedState as claudeSharedState } from "../../../../shared/agents/programs/presets/claude-threads.ts";
import {
  threadPolicy,
  sharedState as geminiSharedState,
} from "../../../../shared/agents/programs/presets/gemini-threads.ts";
import { writeFiles } from "../../../agent-programs/offline-machine.ts";

function setUp() {
  const cwd = mkdtempSync(join(tmpdir(), "cotal-presets-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const write = (name, text) => {
    writeFileSync(join(cwd, name), text);
    return join(cwd, name);
  };
  const persona = { name: "coder", permissions: "deny", conversations: "shared" };
  return { cwd, write, persona, file: write("adapter", ""), env: { HOME: cwd, PATH: cwd } };
}

test("if Codex cannot be started through the proxy, it is refused under deny, and gets a warning under allow", () => {
  const base = setUp();
  const warnings = (permissions, env) => {
    const setup = { ...base, persona: { ...base.persona, permissions }, env };
    return presetWarnings(PRESETS.codex, { ...setup, env: { ...env, ...PRESETS.codex.configure(setup).env } });
  };
  expect(() => warnings("deny", base.env)).toThrow("CODEX_PATH is not set");
  expect(warnings("allow", base.env)).toEqual([expect.stringContaining("set CODEX_PATH")]);
  expect(warnings("deny", { ...base.env, CODEX_PATH: "/opt/codex" })).toEqual([]);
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

function setUpThreads(permissions = "deny") {
  const setup = setUp();
  return { ...setup, persona: { ...setup.persona, permissions, conversations: undefined } };
}

test.each(["claude", "codex", "gemini", "qwen"])("%s keeps its memory if the agent has one conversation", (name) => {
  const configured = (conversations) => {
    const setup = setUpThreads("allow");
    const context = { ...setup, persona: { ...setup.persona, conversations } };
    const { args = [], env } = PRESETS[name].configure(context);
    return JSON.stringify([args, env, PRESETS[name].sessionMeta?.(context)]);
  };
  const restriction = /memor(?:y|ies)(?:_|Enabled|\\?")|admin-policy/i;
  expect(configured(undefined)).toMatch(restriction);
  expect(configured("shared")).not.toMatch(restriction);
});

test("Codex keeps the rest of CODEX_CONFIG, but not its memories", () => {
  const setup = setUpThreads();
  const own = { model: "m", "features.memories": true, features: { apps: false }, memories: { use_memories: true } };
  const given = { ...setup.env, CODEX_PATH: "/opt/codex", CODEX_CONFIG: JSON.stringify(own) };
  const { env } = PRESETS.codex.configure({ ...setup, env: given });
  expect(JSON.parse(env.CODEX_CONFIG)).toEqual({
    model: "m",
    features: { apps: false, memories: false },
    memories: { use_memories: false, generate_memories: false },
  });
});

test("Qwen Code keeps the machine's other settings, but not its memory", () => {
  const setup = setUpThreads("allow");
  const machine = { memory: { enableManagedAutoMemory: true, agentMaxTurns: 3 }, ui: { theme: "dark" } };
  const path = setup.write("machine.json", JSON.stringify(machine));
  const { env } = PRESETS.qwen.configure({ ...setup, env: { ...setup.env, QWEN_CODE_SYSTEM_SETTINGS_PATH: path } });
  expect(JSON.parse(readFileSync(env.QWEN_CODE_SYSTEM_SETTINGS_PATH, "utf8"))).toMatchObject({
    memory: { enableManagedAutoMemory: false, agentMaxTurns: 3 },
    ui: { theme: "dark" },
  });
});

test("Cotal finds the managed settings of Claude Code that turn its memory on again", () => {
  const setup = setUpThreads();
  const warnings = (env) => {
    writeFiles(setup.cwd, { "managed-settings.d/10.json": { env } });
    return claudeSharedState(setup, [setup.cwd]);
  };
  expect(warnings({ CLAUDE_CODE_DISABLE_AUTO_MEMORY: 1, OTHER: "0" })).toEqual([]);
  expect(warnings({ CLAUDE_CODE_DISABLE_AUTO_MEMORY: "0" })).toEqual([
    expect.stringContaining("10.json sets CLAUDE_CODE_DISABLE_AUTO_MEMORY"),
  ]);
});

test("Gemini CLI opens no conversation while its policy cannot keep them apart", () => {
  const setup = setUpThreads();
  const system = join(setup.cwd, "etc");
  expect(geminiSharedState(setup, system)).toEqual([]);
  writeFiles(setup.cwd, {
    "etc/policies/company.toml": "",
    ".gemini/projects.json": { projects: { [realpathSync(setup.cwd)]: "shop" } },
    ".gemini/tmp/shop/memory/MEMORY.md": "An address",
    ".gemini/settings.json": { experimental: { autoMemory: true } },
  });
  expect(geminiSharedState(setup, system)).toEqual([
    expect.stringContaining("ignores Cotal's policy"),
    expect.stringContaining("shop/memory/MEMORY.md"),
    expect.stringContaining("experimental.autoMemory"),
  ]);
  expect(() => PRESETS.gemini.sessionMeta(setup)).toThrow(/could reveal each other's text.*MEMORY.md/);
  expect(PRESETS.gemini.sessionMeta({ ...setup, persona: { conversations: "shared" } })).toEqual({});
});

test("Gemini CLI with permissions: allow keeps the user's admin policies", () => {
  const setup = setUpThreads("allow");
  writeFiles(setup.cwd, { ".gemini/settings.json": { adminPolicyPaths: ["/company"] } });
  expect(PRESETS.gemini.configure(setup).args).toContain(`--admin-policy=${join(setup.cwd, "policy.toml")},/company`);
});

test.each([
  ["write_file", { file_path: "src/gemini.MD" }, true],
  ["replace", { file_path: "RULES (old).md" }, true],
  ["write_file", { file_path: "../.gemini/tmp/shop/./memory/note.md" }, true],
  ["write_file", { content: 'See "GEMINI.md"', file_path: "src/memory/GEMINI.md.ts" }, false],
  ["read_file", { file_path: "GEMINI.md" }, false],
  ["read_file", { file_path: "src/chats/a%20b.ts" }, false],
  ["read_file", { file_path: "/home/u/.gemini/tmp/shop/tool-outputs/1.txt" }, false],
  ["read_file", { file_path: "/home/u/%2Egemini/tmp/shop/chats/1.jsonl" }, true],
  ["glob", { dir_path: "/home/u/.gemini/tmp/shop", pattern: "**" }, true],
  ["grep_search", { dir_path: "src", pattern: ".gemini/tmp" }, false],
])("Gemini CLI's policy for threads decides %s %j: denied is %s", (tool, args, isDenied) => {
  const text = Object.entries(args).map(([name, value]) => `\0"${name}":${JSON.stringify(value)}\0`);
  const patterns = threadPolicy(["GEMINI.md", "RULES (old).md"])
    .split("[[rule]]")
    .filter((rule) => rule.includes(`"${tool}"`))
    .map((rule) => new RegExp(JSON.parse(/^argsPattern = (.*)/m.exec(rule)[1])));
  expect(patterns.some((pattern) => pattern.test(`{${text.join(",")}}`))).toBe(isDenied);
});
