/** `cotal mcp config`, and usage errors of `cotal mcp`. No space is needed. */
import { isAbsolute, resolve } from "node:path";
import { execa } from "execa";
import { expect, test } from "vitest";
import { cli, matching } from "../support/programs/cli.ts";

const mcp = (...args: string[]) => cli(["mcp", ...args, "--state", 'my "state"']);
const command = matching(/^\/.*node/);
const argsOf = (name: string) => [matching(/^\/.*\.[jt]s$/), "mcp", "--as", name, "--state", resolve('my "state"')];

test.each([
  ["claude", ".mcp.json", { mcpServers: { cotal: { type: "stdio", command, args: argsOf("claude") } } }],
  ["cursor", ".cursor/mcp.json", { mcpServers: { cotal: { type: "stdio", command, args: argsOf("cursor") } } }],
  ["gemini", ".gemini/settings.json", { mcpServers: { cotal: { command, args: argsOf("gemini") } } }],
  ["opencode", "opencode.json", { mcp: { cotal: { type: "local", command: [command, ...argsOf("opencode")] } } }],
])("prints the configuration for %s with absolute paths", async (client, file, expected) => {
  const { out, err } = await mcp("config", client);
  expect(JSON.parse(out)).toEqual(expected);
  expect(err).toContain(file);
});

test("prints TOML for Codex and carries the options over", async () => {
  const { out } = await mcp("config", "codex", "--as", "scout", "--space", "lab");
  const [, node = "", args = ""] = /^\[mcp_servers\.cotal\]\ncommand = "(.*)"\nargs = (.*)\n$/.exec(out) ?? [];
  expect(isAbsolute(node)).toBe(true);
  expect(JSON.parse(args)).toEqual([...argsOf("scout"), "--space", "lab"]);
});

test("prints hooks whose command a shell splits into the same arguments", async () => {
  const { out, err } = await mcp("config", "gemini", "--hooks", "--accept-from", "owner,*");
  const [hook] = JSON.parse(out).hooks.AfterAgent[0].hooks;
  const words = (await execa("sh", ["-c", `printf '%s\\n' ${hook.command}`])).stdout.split("\n");
  expect(words).toEqual([command, ...argsOf("gemini").toSpliced(1, 1, "hook", "gemini"), "--accept-from", "owner,*"]);
  expect(err).toContain(".gemini/settings.json");
});

test.each([
  ["hooks for a client without them", ["config", "cursor", "--hooks"], "no hooks for cursor"],
  ["a missing identity", [], "--as NAME"],
  ["the user's own actor", ["--as", "cli"], "another name"],
  ["an unknown client", ["config", "emacs"], "claude, codex, gemini, cursor, opencode"],
  [
    "a secret in the configuration",
    ["config", "codex", "--server", "cotal://token@127.0.0.1:4222/main"],
    "COTAL_SERVER",
  ],
])("rejects %s", async (_, args, advice) => {
  const { code, out, err } = await mcp(...args);
  expect([code, out]).toEqual([2, ""]);
  expect(err).toContain(advice);
});
