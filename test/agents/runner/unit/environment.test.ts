/** Which of the manager's environment variables an agent program gets. */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { prepareCommand } from "../../../../services/manager/runner/command.ts";
import type { Launch } from "../../../../services/manager/runner/control/protocol.ts";
import { parsePersona } from "../../../../shared/agents/files/persona-file.ts";

type Setup = { readonly env?: Record<string, string>; readonly files?: Record<string, object> };

/** Runs `env` as the agent program, and returns those of `names` that it received. `files` are relative to HOME. */
function received(fields: string, names: readonly string[], { env = {}, files = {} }: Setup = {}): string[] {
  const home = mkdtempSync(join(tmpdir(), "cotal-environment-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const cwd = join(home, "project");
  mkdirSync(cwd);
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(home, name)), { recursive: true });
    writeFileSync(join(home, name), JSON.stringify(content));
  }
  const { persona } = parsePersona(`---\n${fields}\ncommand: /usr/bin/env\n---\n`, "coder.md");
  const launch = { persona, cwd, access: { name: "coder", owner: "u_owner", space: "main" } } as unknown as Launch;
  const own = Object.entries(env).map(([name, value]) => [name, value.replace("~", home)] as const);
  const managerEnv = { ...Object.fromEntries([...names.map((name) => [name, "1"] as const), ...own]), HOME: home };
  const command = prepareCommand(home, launch, managerEnv);
  const lines = execFileSync(command.file, { env: command.env, encoding: "utf8" }).split("\n");
  return names.filter((name) => lines.includes(`${name}=1`));
}

const OPT_OUTS = [
  "DO_NOT_TRACK",
  "DISABLE_TELEMETRY",
  "DISABLE_AUTOUPDATER",
  "DISABLE_ERROR_REPORTING",
  "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC",
  "NEXT_TELEMETRY_DISABLED",
  "DOTNET_CLI_TELEMETRY_OPTOUT",
  "HOMEBREW_NO_ANALYTICS",
];
const TOOLCHAINS = ["JAVA_HOME", "VIRTUAL_ENV", "NVM_DIR", "GOPATH", "CARGO_HOME", "CONDA_PREFIX"];
const SECRETS = ["SSH_AUTH_SOCK", "NPM_TOKEN", "GITHUB_TOKEN", "CARGO_REGISTRY_TOKEN", "GOPROXY", "MAVEN_OPTS"];
const CLOUDS = {
  BEDROCK: ["AWS_REGION", "AWS_SECRET_ACCESS_KEY"],
  VERTEX: ["CLOUD_ML_REGION", "GOOGLE_APPLICATION_CREDENTIALS"],
  FOUNDRY: ["AZURE_CLIENT_SECRET"],
};
const ALL_CLOUDS = Object.values(CLOUDS).flat();

test.each(["claude", "codex", "gemini", "acp", "terminal"])("%s gets opt-outs and toolchains only", (agent) => {
  expect(received(`agent: ${agent}`, [...OPT_OUTS, ...TOOLCHAINS, ...SECRETS])).toEqual([...OPT_OUTS, ...TOOLCHAINS]);
});

test("a persona passes SSH_AUTH_SOCK by listing it in env", () => {
  expect(received("agent: claude\nenv: [SSH_AUTH_SOCK]", SECRETS)).toEqual(["SSH_AUTH_SOCK"]);
});

test("Claude gets its settings, but not those of an enclosing session or those that skip a prompt", () => {
  const settings = ["CLAUDE_CODE_MAX_RETRIES", "API_TIMEOUT_MS", "ANTHROPIC_API_KEY"];
  const others = ["CLAUDECODE", "CLAUDE_CODE_ENTRYPOINT", "CLAUDE_CODE_DISABLE_SUBSTITUTION_RM_PROMPT"];
  expect(received("agent: claude", [...settings, ...others])).toEqual(settings);
  expect(received("agent: codex", settings)).toEqual([]);
});

test.each(Object.entries(CLOUDS))("Claude gets the variables of %s only if the user selected it", (cloud, own) => {
  const on = { [`CLAUDE_CODE_USE_${cloud}`]: "1" };
  const off = { [`CLAUDE_CODE_USE_${cloud}`]: "0" };
  const claude = (setup: Setup): string[] => received("agent: claude", ALL_CLOUDS, setup);
  expect(claude({ env: on })).toEqual(own);
  expect(claude({ files: { ".claude/settings.json": { env: on } } })).toEqual(own);
  expect(claude({ env: { CLAUDE_CONFIG_DIR: "~/own" }, files: { "own/settings.json": { env: on } } })).toEqual(own);

  expect(claude({})).toEqual([]);
  expect(claude({ env: off })).toEqual([]);
  expect(claude({ env: on, files: { ".claude/settings.json": { env: off } } })).toEqual([]);
  expect(claude({ files: { "project/.claude/settings.json": { env: on } } })).toEqual([]);
  expect(received("agent: codex", ALL_CLOUDS, { env: on })).toEqual([]);
});

test.each([
  ["", ""],
  ["command: /usr/bin/env", "/bin/sh"],
])("under another user, an A2A agent with the field %j runs the program %j", (field, file) => {
  const home = mkdtempSync(join(tmpdir(), "cotal-environment-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const { persona } = parsePersona(`---\nagent: a2a\nurl: http://127.0.0.1:9000\n${field}\n---\n`, "billing.md");
  const user = { uid: process.getuid(), gid: process.getgid(), home };
  const launch = { persona, cwd: home, user, access: { name: "billing", owner: "u_owner", space: "main" } };
  expect(prepareCommand(home, launch, { HOME: home }).file).toBe(file);
});
