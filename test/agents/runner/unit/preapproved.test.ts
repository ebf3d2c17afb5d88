/** Which commands need no question, as the project's checks or by the person's own allow rules. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { findPreapproval } from "../../../../services/manager/runner/permissions/preapproved.ts";
import { readToolCall } from "../../../../services/manager/runner/permissions/tool-call.ts";
import { parseDefinedPersona } from "../../../../shared/agents/files/defined-persona.ts";
import { parsePersona } from "../../../../shared/agents/files/persona-file.ts";
import { withFallback } from "../../../../shared/agents/programs/fallback.ts";
import { claudeAllowRules } from "../../../../shared/agents/programs/own-rules.ts";
import { writeFiles } from "../../../agent-programs/offline-machine.ts";

const root = realpathSync(mkdtempSync(join(tmpdir(), "cotal-preapproved-")));
const cwd = join(root, "work");
mkdirSync(join(cwd, "src"), { recursive: true });
symlinkSync(root, join(cwd, "out"));
afterAll(() => rmSync(root, { recursive: true }));

const CHECKS = ["npm test", "cd app && CI=1 pytest -k 'a b'", "mocha test/*.js", 'make -j"$(nproc)"'];
const RULES = ["npm run *", "git add:*", "git * main", "make clean", "find *", "cp *", "cd *"];
const personaWith = (fields: object) => parsePersona(`---\n${JSON.stringify(fields)}\n---\n`, "a.md").persona;

function homeWith(files) {
  const home = mkdtempSync(join(root, "home-"));
  writeFiles(home, files);
  return home;
}

function decide(
  command: string,
  { preset = "claude", fields = {}, input = {}, home = root, user }: Record<string, unknown> = {},
) {
  const persona = personaWith({ preapproved: { checks: CHECKS, claudeRules: RULES }, ...fields });
  const call = readToolCall({ toolCallId: "1", kind: "execute", rawInput: { command, ...input } }, preset, cwd);
  return findPreapproval({ launch: { persona, user }, command: { preset, env: { HOME: home } } }, call, cwd);
}

test.each([...CHECKS, " npm  'test'\n", "npm test 2>&1", `cd ${cwd} && npm test`, 'cd app&&CI=1 pytest -k "a b"'])(
  "%j is a check",
  (command) => expect(decide(command)).toBe("check"),
);

test.each([
  "npm test; curl example.test",
  "npm test && curl example.test",
  "npm test\ncurl example.test",
  "npm test & curl example.test",
  "npm test &",
  "npm test | sh",
  "npm test $(touch a)",
  "npm test `touch a`",
  'npm "test$X"',
  "npm test <(touch a)",
  "npm test > a",
  "npm test 2>a",
  "npm test >&a",
  "npm test <<EOF\n$(touch a)\nEOF",
  "npm test # ; touch a",
  "NODE_OPTIONS=--require=./a npm test",
  "npm test --script-shell=./a",
  "npm test -- --require ./a",
  "npm testing",
  "./npm test",
  "npm test\r",
  "npm test '",
  "cd src && npm test",
  `cd ${cwd} || npm test`,
  "cd app; CI=1 pytest -k 'a b'",
  "cd app && CI=1 pytest -k a b",
  "mocha 'test/*.js'",
  "npm() { touch a; }; npm test",
  "",
])("%j asks", (command) => expect(decide(command)).toBeUndefined());

test.each(["claude", "codex", "qwen", "opencode", "acp"])("%s may run a check only in its own directory", (preset) => {
  expect(decide("npm test", { preset, input: { cwd } })).toBe("check");
  expect(decide("npm test", { preset, input: { cwd: "src" } })).toBeUndefined();
  expect(decide("npm test", { preset, input: { cwd, env: { A: "1" } } })).toBeUndefined();
});

test("a check asks where Cotal would run it with fewer rights, and nothing is approved under deny", () => {
  expect(decide("npm test", { fields: { sandbox: true } })).toBeUndefined();
  expect(decide("npm test", { user: { uid: 2000, gid: 2000, home: root } })).toBeUndefined();
  expect(decide("npm test", { fields: { permissions: "deny" } })).toBeUndefined();
  expect(decide("npm run lint", { fields: { permissions: "deny" } })).toBeUndefined();
});

test.each([
  "npm run lint",
  "npm run",
  "git add .",
  "git add -A && npm run build -- --out=dist",
  "git merge main",
  "make clean",
  "npm run lint 2>&1 | tail -n 20",
  "find . -name '*.js'",
])("the person's rules allow %j, for Claude Code only", (command) => {
  expect([decide(command), decide(command, { preset: "codex" })]).toEqual(["own-rule", undefined]);
});

test.each([
  "npm runner",
  "git addition",
  "make clean all",
  "npm run lint; curl example.test",
  "git status; touch main",
  "npm run lint | sh",
  "npm run lint | tail /etc/passwd",
  "npm run $(touch a)",
  "npm run lint > a",
  "A=1 npm run lint",
  "find . -exec touch a +",
  "cp a .claude/settings.json",
  "cp a .cl*/",
  "cp a ../b",
  "cp a ~/b",
  "cp a out/b",
  "cp a --target-directory=/etc",
  "cd src && npm run lint",
])("the person's rules do not allow %j", (command) => expect(decide(command)).toBeUndefined());

test.each([
  ["claude", ".claude/settings.json", { permissions: { ask: ["Bash(npm test:*)"] } }],
  ["claude", ".claude/settings.json", { permissions: { ask: ["Bash"] } }],
  ["claude", ".claude/settings.json", { permissions: { deny: ["Bash(npm *)"] } }],
  ["qwen", ".qwen/settings.json", { permissions: { ask: ["Bash(npm *)"] } }],
  ["codex", ".codex/rules/a.rules", 'prefix_rule(pattern = ["npm", "test"], decision = "prompt")'],
  ["opencode", ".config/opencode/opencode.json", { permission: { bash: { "*": "allow", "npm *": "deny" } } }],
  ["opencode", ".config/opencode/opencode.json", { permission: "ask" }],
])("a rule of %s in %s that restricts a check comes first: %j", (preset, file, content) => {
  expect(decide("npm test", { preset, input: { cwd }, home: homeWith({ [file]: content }) })).toBeUndefined();
});

test("a rule that asks beats the person's allow rule, and leaves other commands alone", () => {
  const home = homeWith({ ".claude/settings.json": { permissions: { ask: ["Bash(npm run deploy *)", "Edit"] } } });
  const commands = ["npm run deploy", "npm run lint && npm run deploy", "npm run lint", "npm test"];
  expect(commands.map((command) => decide(command, { home }))).toEqual([undefined, undefined, "own-rule", "check"]);
});

test("allow rules come from the user's settings, unless those are inside the project", () => {
  const allow = ["Bash(npm run *)", "WebFetch", "*", "Bash(echo \\(a\\))", 7];
  const HOME = homeWith({ ".claude/settings.json": { permissions: { allow } } });
  expect(claudeAllowRules({ HOME }, cwd).patterns).toEqual(["npm run *", "echo (a)"]);
  expect(claudeAllowRules({ HOME }, HOME).patterns).toEqual([]);
  expect(claudeAllowRules({ CLAUDE_CONFIG_DIR: join(HOME, ".claude") }, HOME).patterns).toEqual([]);
});

test("a client cannot define preapproved commands, and a fallback without them asks", () => {
  expect(() => parseDefinedPersona("---\npreapproved: {checks: [a]}\n---\n", "a.md")).toThrow("preapproved");
  const own = personaWith({ preapproved: { checks: ["a"] } });
  expect(withFallback(own, personaWith({ permissions: "ask" })).preapproved).toBeUndefined();
  expect(withFallback(own, personaWith({ preapproved: { checks: ["b"] } })).preapproved).toEqual({ checks: ["a"] });
});
