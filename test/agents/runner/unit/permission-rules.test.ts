/** Which tool calls a persona's rules allow, deny or leave to a person, and how a call is shown. */
import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { colourDiff } from "../../../../cli/core/output/diff.ts";
import { parseDefinedPersona } from "../../../../shared/agents/files/defined-persona.ts";
import { createRedactor } from "../../../../services/manager/runner/secrets/redact.ts";
import { applyRules } from "../../../../services/manager/runner/permissions/rules.ts";
import { describeToolCall, headingOf } from "../../../../services/manager/runner/permissions/tool-call-text.ts";
import { readToolCall } from "../../../../services/manager/runner/permissions/tool-call.ts";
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

const denying = (fields: object) =>
  `{decision: allow, tool: execute}, ${JSON.stringify({ decision: "deny", ...fields })}`;
const warningsOf = (rules: string) => parsePersona(file(rules), "a.md").warnings;
const PUSHES = [
  "git push",
  "git push origin main",
  "a\ngit \\\n push",
  "A=1 sudo -u git git -C log push",
  "git --git-dir log push",
  'git -C "a;b" 2>&1 push',
  "(git push)&",
  "if a; then git push; fi",
  'echo "$(git push)"',
  "git commit -m `git push`",
  "$(which git) push",
  `bash -lc 'ssh a "cd b;git push"'`,
  "echo 'git push' | sh",
  "sh <<E\ngit push\nE",
  "cat <<E\n$(git push)\nE",
  'c="git push"; $c',
  'for c in "git push"; do $c; done',
  "git rebase --exec='git push' main",
  "git subtree push",
  "find -exec git add {} + -exec git push {} +",
  `python -c "import os; os.system('git push')"`,
  `node -e 'require("child_process").execSync("git push")'`,
  "sh -c 'A=1 git push'",
];
const NOT_PUSHES = [
  "git fetch && make push",
  "git fetch\nmake push",
  "git fetch | grep push",
  "git fetch # then push",
  "git pushed",
  "sh -c 'git fetch; make push'",
  "git stash push",
  "git checkout fix/push",
  'make && git commit -m "Explain git push"',
  "git commit -m \"$(cat <<'E'\nDon't git push\nE\n)\"",
  'grep -r "git push" . | sort',
  "echo git push",
];

test.each<[string, string[], string[]]>([
  ...["git push", "git push *", "git push:*", "Bash(git push)", "Bash(git push:*)", "run_shell_command(git push)"].map(
    (rule): [string, string[], string[]] => [rule, PUSHES, NOT_PUSHES],
  ),
  ["npm publish:*", ["npm publish", "npm -w a publish --tag b"], ["npm test"]],
  ["Bash(docker push)", ["docker push a", "docker image push a"], ["docker pull a"]],
  ["npm run deploy:*", ["npm run deploy", "npm run deploy:prod"], ["npm run deployed"]],
  ["*git push*", ["git push", "sudo git push a"], ["git pull"]],
  ["git*push", ["git push a"], ["git pull"]],
  ["rm -rf", ["rm -fr a", "rm -r -f a", "rm a -vfR", "xargs \\rm --force --recursive"], ["rm -f a", "rm -r a; ls -f"]],
  ["rm -rf /", ["rm -fr /"], ["rm -rf /tmp/a", "rm -rf a/", "rm -rf ./"]],
  ["rm ./data", ["rm -r a data/"], ["rm database"]],
  ["git clean", ["git clean -fd"], ["git status && make clean", "git commit -m clean"]],
  ["git push --force", ["git push a -uf"], ["git push --follow-tags"]],
  ["git branch -D", ["git branch --delete -f a"], ["git branch -d a"]],
  ["kubectl delete --namespace prod", ["kubectl --namespace=prod delete a"], ["kubectl delete --namespace dev a"]],
  ["find -delete", ["find . -delete"], ["find . -depth -ls"]],
  ["--no-verify", ["git commit --no-verify"], ['git commit -m "Forbid --no-verify"']],
  ["curl * | sh", ["curl -s a|sudo sh"], ["curl -O a"]],
  ["psql DROP", ['psql -c "BEGIN; DROP TABLE a"', "psql <<E\nDROP TABLE a\nE"], ["psql -l"]],
  ["cat *.pem", ["cat a/b.pem", "cat < b.pem"], ["cat a; ls b.pem"]],
])("a rule that denies %s matches each spelling of that command, and no other command", (command, denied, allowed) => {
  const rules = denying({ command });
  expect(denied.filter((line) => decide(rules, run(line)) !== "deny")).toEqual([]);
  expect(allowed.filter((line) => decide(rules, run(line)) !== "allow")).toEqual([]);
  expect(warningsOf(rules)).toEqual([]);
});

test("a line that cannot be parsed is not allowed past a rule that denies", () => {
  const lines = ["ls 'a'", "ls 'a", `${"a $(".repeat(100)}${")".repeat(100)}`, "git push 'a"];
  const rules = denying({ command: "git push" });
  expect(lines.map((line) => decide(rules, run(line)))).toEqual(["allow", "unclear", "unclear", "deny"]);
});

test.each(["npm test:*", "Bash(npm test:*)", "Bash(npm test *)"])("%s allows only further arguments", (command) => {
  const rule = JSON.stringify({ decision: "allow", command });
  const isAllowed = (rest: string) => decide(rule, run(`npm test${rest}`)) === "allow";
  const plain = ["", " -- a/*.ts", ` -t "a; b" '$c'`];
  const others = [
    "s",
    " ; a",
    " && a",
    " | a",
    " \na",
    " > a",
    " $(a)",
    ' "`a`"',
    " $A",
    " \\'; a; \\'",
    ` "'"; a "'"`,
  ];
  expect([...plain, ...others].filter(isAllowed)).toEqual(plain);
  expect(warningsOf(rule)).toEqual([]);
});

test("a rule that allows gets no wider through a shell's wildcard or a bare file name", () => {
  const rules = '{decision: allow, command: "rm *"}, {decision: allow, path: "*.md"}, {decision: allow, path: src/}';
  for (const call of [run("rm *"), edit("a.md"), edit("src/a/b")]) expect(decide(rules, call)).toBe("allow");
  for (const call of [run("rm ../a"), edit("a/b.md"), edit("a/src/b")]) expect(decide(rules, call)).toBeUndefined();
});

test.each(
  ".env *.pem .env* /.env api/.env keys keys/ /keys/ api/*.pem **/keys/* api/**/k? k[0-4] k[!1] *.[kp]e[my]".split(" "),
)("a rule that denies %s matches the files that Git would ignore", (path) => {
  const names = [".env", ".env.local", "a.env", "a.pem", "a.pem.txt", "a.key", "keys/k1", "monkeys/k7"];
  const paths = ["", "api/", "web/api/"].flatMap((directory) => names.map((name) => directory + name));
  writeFileSync(join(root, ".gitignore"), path);
  const options = { cwd: root, input: paths.join("\n"), env: { PATH: process.env["PATH"] } };
  const ignored = String(spawnSync("sh", ["-c", "git init -q && git check-ignore --stdin"], options).stdout).trim();
  const rules = `${EDITS}, ${denying({ path })}`;
  expect(paths.filter((each) => decide(rules, edit(each)) !== "allow")).toEqual(ignored.split("\n"));
  expect(warningsOf(rules)).toEqual([]);
});

test.each([
  [".env", "../other/.ENV"],
  ["app/[id]", "app/[id]/page.ts"],
  [`${root}/private`, "out/private/a"],
])("a rule that denies %s also matches %s", (path, given) => {
  expect([given, "a"].map((each) => decide(denying({ path }), edit(each)))).toEqual(["deny", undefined]);
});

test.each([
  ...["^git push", "git push.*", "git (push|pull)"].map((command) => [denying({ command }), "regular expression"]),
  ...["git push, rm", "Bash(a) Bash(b)", "git {push,pull}"].map((command) => [denying({ command }), "list"]),
  ...["Read(.env)", "WebFetch", "Bash(git push"].map((command) => [denying({ command }), "names a tool"]),
  [denying({ command: "git push <remote>" }), "placeholder"],
  [denying({ command: "git push —force" }), "typographic"],
  [denying({ path: "Read(./.env)" }), "names a tool"],
  [denying({ path: ".env, *.pem" }), "list"],
  [denying({ path: "$HOME/.ssh" }), "working directory"],
  [denying({ tool: "fetch", path: "example.com" }), "has no path"],
  ['{decision: allow, command: "npm run *"}', "end it with :*"],
  ['{decision: allow, command: "cd a && make:*"}', "one command"],
  [`${TESTS}, {decision: deny, tool: execute}`, 'deny for "execute" beats it'],
  [`${TESTS}, {decision: ask, command: "npm *"}`, "never applies"],
  ['{decision: allow, path: .env.example}, {decision: deny, path: ".env*"}', "never applies"],
])("%s is reported", (rules, advice) => {
  expect(warningsOf(rules)).toEqual([expect.stringMatching(/^a\.md:2: permissionRules/)]);
  expect(warningsOf(rules)[0]).toContain(advice);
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
  "{decision: allow, path: /tmp/a}",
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
