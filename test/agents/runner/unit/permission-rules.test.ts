/** Which tool calls a persona's rules allow, deny or leave to a person, and how a call is shown. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { colourDiff } from "../../../../cli/core/output/diff.ts";
import { parseDefinedPersona } from "../../../../services/manager/personas/defined.ts";
import { createRedactor } from "../../../../services/manager/runner/secrets/redact.ts";
import { applyRules } from "../../../../services/manager/runner/turns/rules.ts";
import { describeToolCall, headingOf } from "../../../../services/manager/runner/turns/tool-call-text.ts";
import { readToolCall } from "../../../../services/manager/runner/turns/tool-call.ts";
import { formatPersona, parsePersona } from "../../../../shared/agents/files/persona-file.ts";

const root = realpathSync(mkdtempSync(join(tmpdir(), "cotal-rules-")));
const cwd = join(root, ".cotal", "work");
for (const directory of ["src", "secrets", ".git"]) mkdirSync(join(cwd, directory), { recursive: true });
const LINKS = { out: root, git: ".git", dangling: "../new", source: "src", hidden: "secrets", loop: "loop" };
for (const [name, target] of Object.entries(LINKS)) symlinkSync(target, join(cwd, name));
afterAll(() => rmSync(root, { recursive: true }));

const file = (rules: string) => `---\npermissionRules: [${rules}]\n---\n`;
function decide(rules: string, call, preset: Parameters<typeof readToolCall>[1] = "acp") {
  const { permissionRules } = parsePersona(file(rules), "a.md").persona;
  return applyRules(permissionRules, readToolCall({ toolCallId: "1", ...call }, preset, cwd), cwd);
}
const diff = (path: string, more = {}) => ({ type: "diff", path, oldText: "a\n", newText: "b\n", ...more });
const edit = (...paths: string[]) => ({ kind: "edit", content: paths.map((path) => diff(path)) });
const run = (command: unknown, more = {}) => ({ kind: "execute", title: "npm test", rawInput: { command, ...more } });
const text = (value: string) => [{ type: "content", content: { type: "text", text: value } }];
const EDITS = '{decision: allow, tool: edit, path: "**"}';
const TESTS = "{decision: allow, command: npm test}";

test.each(["a.txt", `${cwd}/src/new/a.ts`, "src/../a", "source/a", ".github/ci.yml"])("** allows %s", (path) => {
  expect(decide(EDITS, edit(path))).toBe("allow");
});

test.each(
  "../a /etc/a ~/a out/a out/../a dangling loop git/config .git .GIT/config src/.git/hooks/a .cotal/agents/a.md cotal.yaml .claude/settings.json .mcp.json .codex/a .gemini/a .qwen/a opencode.json".split(
    " ",
  ),
)("** does not allow %s, wherever the call names it", (path) => {
  expect(decide(EDITS, edit("a", path))).toBeUndefined();
  expect(decide(EDITS, { ...edit("a"), locations: [{ path }] })).toBeUndefined();
  expect(decide(EDITS, { ...edit("a"), rawInput: { move_path: path } })).toBeUndefined();
  const patch = { filepath: "a", patchText: "", files: [{ filePath: "a", movePath: path }] };
  expect(decide(EDITS, { kind: "edit", rawInput: patch }, "opencode")).toBeUndefined();
  expect(decide("{decision: allow, tool: edit}", edit(path))).toBeUndefined();
});

test("a path allows only files that are known and match it", () => {
  const rule = '{decision: allow, path: "src/*.t?"}';
  expect(decide(rule, edit("src/a.ts"))).toBe("allow");
  for (const call of [edit("src/a/b.ts"), edit("src/a.js"), edit(), { ...run("a"), locations: [{ path: "src/a.ts" }] }])
    expect(decide(rule, call)).toBeUndefined();
  expect(decide("{decision: allow, path: .claude/*.md}", edit(".claude/a.md"))).toBe("allow");
  const patch = { filepath: "a, b", patchText: "" };
  expect(decide(EDITS, { kind: "edit", rawInput: { ...patch, files: [{ filePath: "a" }] } }, "opencode")).toBe("allow");
  expect(decide(EDITS, { kind: "edit", rawInput: patch }, "opencode")).toBeUndefined();
  const moved = { kind: "edit", locations: [{ path: "a" }] };
  expect(decide(EDITS, { ...moved, content: [diff("b")] }, "codex")).toBe("allow");
  expect(decide(EDITS, moved, "codex")).toBeUndefined();
});

test("a command is allowed only as it is written, in the agent's directory", () => {
  for (const more of [{}, { cwd }, { workdir: "." }, { description: "Test", dangerouslyDisableSandbox: false }])
    expect(decide(TESTS, run("npm test", more))).toBe("allow");
  for (const call of [
    ...["npm test; rm -rf .", "npm test\nrm a", "npm test --x", "A=1 npm test", undefined].map((given) => run(given)),
    ...[{ cwd: root }, { directory: "src" }, { workdir: "out" }, { env: { A: "1" } }].map((more) =>
      run("npm test", more),
    ),
    { ...run("npm test"), kind: "other" },
  ])
    expect(decide(TESTS, call)).toBeUndefined();
  expect(decide(TESTS, { ...run("npm test"), content: text("tcp access to a") }, "codex")).toBeUndefined();
  expect(decide("{decision: allow, tool: read}", { ...run("cat a"), kind: "read" }, "codex")).toBeUndefined();
});

test("only Gemini's shell tool has its command in the title", () => {
  const content = text(`[current working directory ${cwd}]`);
  const call = { toolCallId: "run_shell_command_1", kind: "execute", title: "npm test", content };
  expect(decide(TESTS, call, "gemini")).toBe("allow");
  expect(decide(TESTS, call, "qwen")).toBeUndefined();
  expect(decide(TESTS, { ...call, content: text(`[in ${cwd}] (a)/../b]`) }, "gemini")).toBeUndefined();
});

test("deny beats ask beats allow, and a call that cannot be read is not allowed", () => {
  const commands =
    "{decision: allow, tool: execute}, {decision: ask, command: git}, {decision: deny, command: git push}";
  const given = ["ls", "git log", "git push", "a&&/bin/git -C b 'push' c", ["git", "push"]];
  expect(given.map((command) => decide(commands, run(command)))).toEqual(["allow", "ask", "deny", "deny", "unclear"]);
  const files = `${EDITS}, {decision: deny, path: secrets}`;
  const calls = [edit("a"), edit("a", "secrets/a"), edit("hidden/a"), edit()];
  expect(calls.map((call) => decide(files, call))).toEqual(["allow", "deny", "deny", "unclear"]);
  const removal = { kind: "edit", content: [diff("a", { _meta: { kind: "delete" } })] };
  expect(decide(`${EDITS}, {decision: deny, tool: delete}`, removal)).toBe("deny");
});

test.each([
  "{decision: allow}",
  "{decision: yes, tool: edit}",
  "{decision: allow, tool: Bash}",
  "{decision: allow, tool: edit, paths: src}",
  "{decision: allow, tool: edit, path: }",
  "{decision: allow, tool: edit, command: a}",
  "{decision: deny, command: a, path: b}",
  "{decision: deny, path: ../a}",
  '{decision: deny, path: "*.{a,b}"}',
])("%s is refused", (rule) => {
  expect(() => parsePersona(file(rule), "a.md")).toThrow(/a\.md:2: permissionRules/);
});

test("a stored persona may have rules that deny, but none that allow", () => {
  const { persona } = parseDefinedPersona(file("{decision: deny, tool: fetch}"), "a.md");
  expect(parsePersona(formatPersona(persona), "a.md").persona).toEqual(persona);
  expect(() => parseDefinedPersona(file(TESTS), "a.md")).toThrow("permissionRules that allow");
});

test("no text of a call can pose as another part of its approval", () => {
  const call = {
    ...run('ls\nFile "a"\n+b\u001b[2J', { cwd: "/a\n$ b" }),
    toolCallId: "1",
    title: "$ ls\n+a",
    content: [diff("a\n$ b", { newText: "++ b\n$ c\n" }), ...text("a\n$ d")],
  } as Parameters<typeof readToolCall>[0];
  const facts = readToolCall(call, "acp", cwd);
  const heading = headingOf(call, facts, call.title);
  const shown = `${heading}\n${describeToolCall(call, facts, heading, createRedactor([]))}`;
  expect(colourDiff({ style: (style, line) => `${style}|${line}` }, shown).split("\n")).toEqual([
    '"$ ls\\n+a"',
    "yellow|$ ls",
    'yellow|> File "a"',
    "yellow|> +b\\u{1b}[2J",
    'Title: "$ ls\\n+a"',
    'Input: {"cwd":"/a\\n$ b"}',
    'Text: "a\\n$ d"',
    'bold|File "a\\n$ b"',
    "cyan|@@ -1,1 +1,2 @@",
    "red|-a",
    "green|+++ b",
    "green|+$ c",
  ]);
});
