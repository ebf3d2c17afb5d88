/** A restriction that the program would not obey keeps its agent from starting. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { applyRules } from "../../../services/manager/runner/permissions/rules.ts";
import { formatPersona, parsePersona } from "../../../shared/agents/files/persona-file.ts";
import { checkRestrictions } from "../../../shared/agents/programs/find.ts";
import { cli } from "../../support/programs/cli.ts";

const home = mkdtempSync(join(tmpdir(), "cotal-restrictions-"));
afterAll(() => rmSync(home, { recursive: true }));

const read = (fields: string) => parsePersona(`---\n${fields}\n---`, "lead.md").persona;
const check = (fields: string) => checkRestrictions(read(fields), home, { HOME: home });
const own = (agent: string) => `agent: ${agent}\ncommand: [node, lead.mts]`;
const rule = (fields: string) => `permissionRules: [{decision: ask, ${fields}}]`;
const SERVERS = "mcpServers: {accounts: {command: node}}";

test.each([
  ...["gemini", "qwen", "opencode", "codex"].map((agent) => [`agent: ${agent}`, "disallowedTools: Bash", "not obey"]),
  ["agent: gemini", "tools: []", "would not obey its tools"],
  ["agent: claude", "tools: Read, Bash(git diff:*)", "more than Bash(git diff:*)"],
  ["agent: claude", "tools: All tools except Edit", "not a list of tools"],
  ["agent: claude", rule("server: acounts"), "names no server"],
  ["agent: claude", rule("tool: reset_password"), "{server: NAME, tool: NAME}"],
  ["agent: claude", rule('command: "^git (push|pull)"'), "would not match"],
  ["agent: codex", rule("tool: read"), "without asking"],
  ...[own("acp"), own("terminal"), own("program"), "command: [node]", "agent: a2a\nurl: http://127.0.0.1:9"].flatMap(
    (agent) =>
      ["permissions: ask", "permissions: deny", rule("command: git push")].map((field) => [
        agent,
        field,
        "cannot make",
      ]),
  ),
])("%j starts, but not with %s", (agent, restriction, problem) => {
  expect(() => check(`${agent}\n${SERVERS}`)).not.toThrow();
  expect(() => check(`${agent}\n${SERVERS}\n${restriction}`)).toThrow(problem);
});

test.each([
  "agent: claude\ntools: Read\ndisallowedTools: Bash",
  `${own("acp")}\nprogramAsks: true\npermissions: ask\n${rule("command: git push")}`,
  `${own("terminal")}\n${SERVERS}\n${rule("server: accounts, tool: reset_password")}`,
])("%j starts", (fields) => {
  expect(() => check(fields)).not.toThrow();
});

test("Codex does not start with a restriction that its own rules override", () => {
  mkdirSync(join(home, ".codex/rules"), { recursive: true });
  writeFileSync(join(home, ".codex/rules/own.rules"), 'prefix_rule(pattern = ["git"], decision = "allow")');
  expect(() => check("agent: codex")).not.toThrow();
  expect(() => check(`agent: codex\n${rule("command: git push")}`)).toThrow("own.rules allows");
});

test("the file that team up stores for a program loads, although it has the default permissions", () => {
  const stored = formatPersona(read(own("program")));

  expect(stored).toContain("permissions: ask");
  expect(parsePersona(stored, "lead.md")).toEqual({ persona: read(own("program")), warnings: [] });
});

test.each([
  ...["", "accounts.", "accounts/", "mcp__accounts__"].map((prefix) => `command: "${prefix}reset_password"`),
  'command: "reset_password(*)"',
  'command: "reset_*"',
  "command: Reset-Password",
  "server: accounts, tool: reset_password",
  'server: "*", tool: "reset_*"',
])("a rule with %s holds that MCP tool, and no other", (fields) => {
  const { permissionRules } = read(rule(fields));
  const decide = (tool: string) =>
    applyRules(permissionRules, { kind: "other", paths: [], mcp: { server: "accounts", tool } }, home);
  expect([decide("reset_password"), decide("list_devices")]).toEqual(["ask", undefined]);
});

test("team check refuses such a restriction", async () => {
  const file = join(home, "cotal.yaml");
  writeFileSync(
    file,
    "apiVersion: cotal/v1\nkind: Mesh\nname: desk\nagents: {it: {agent: qwen, disallowedTools: Bash}}",
  );
  expect(await cli(["team", "check", file])).toMatchObject({
    code: 1,
    out: expect.not.stringContaining("is valid"),
    err: expect.stringContaining("would not obey its disallowedTools"),
  });
});
