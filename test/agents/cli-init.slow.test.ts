/** `cotal init` and `cotal team check` on a machine that has an agent, but not its adapter. */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { spawn } from "@lydell/node-pty";
import { execa } from "execa";
import { expect, onTestFinished, test } from "vitest";
import { cli } from "../support/programs/cli.ts";
import { programFile } from "../support/programs/programs.ts";
import { until } from "../support/until.ts";

const CLAUDE = "install -g @agentclientprotocol/claude-agent-acp@0.101.0";

/** Its `npm` only records its arguments, because tests have no registry. */
function machineWith(program: string, npmExit = 0) {
  const home = mkdtempSync(join(tmpdir(), "cotal-init-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const [bin, project, log] = [join(home, "bin"), join(home, "project"), join(home, "npm.log")];
  mkdirSync(bin);
  writeFileSync(join(bin, program), "", { mode: 0o755 });
  writeFileSync(join(bin, "npm"), `#!/bin/sh\necho "$@" > ${log}\nexit ${npmExit}\n`, { mode: 0o755 });
  symlinkSync(programFile("cli/main"), join(bin, "cotal"));
  const npmArguments = (): string | undefined => (existsSync(log) ? readFileSync(log, "utf8").trim() : undefined);
  return { project, env: { PATH: bin, HOME: home }, npmArguments };
}

test.each([
  ["claude", CLAUDE],
  ["codex", "install -g @agentclientprotocol/codex-acp@2.13.0"],
])("without a terminal, init chooses %s and only prints how to install its adapter", async (agent, install) => {
  const { project, env, npmArguments } = machineWith(agent);
  const { code, out } = await cli(["init", project], { env, input: "y\n" });
  expect([code, npmArguments()]).toEqual([0, undefined]);
  expect(out).toContain(`\n  npm ${install}\n  cotal up --detach\n`);
  expect(readFileSync(join(project, ".cotal/agents/coder.md"), "utf8")).toContain(`agent: ${agent}\n`);

  const cwd = join(project, "src", "deep");
  mkdirSync(cwd, { recursive: true });
  const check = await execa(process.execPath, [programFile("cli/main"), "team", "check"], {
    cwd,
    env,
    extendEnv: false,
  });
  expect(check.stdout).toContain("../../cotal.yaml is valid, but some agents cannot start");
  expect(check.stderr).toContain(`npm ${install}`);
});

test.each([
  { typed: "y\r", npmExit: 0, installs: CLAUDE, code: 0 },
  { typed: "y\r", npmExit: 243, installs: CLAUDE, code: 1 },
  { typed: "\r", npmExit: 0, installs: undefined, code: 0 },
  { typed: "\u0004", npmExit: 0, installs: undefined, code: 0 },
])("on a terminal, init asks before it installs: %j", async ({ typed, npmExit, installs, code }) => {
  const { project, env, npmArguments } = machineWith("claude", npmExit);
  const pty = spawn(process.execPath, [programFile("cli/main"), "init", project], { env });
  let screen = "";
  let exitCode: number | undefined;
  pty.onData((data) => (screen += data));
  pty.onExit((exit) => ({ exitCode } = exit));
  onTestFinished(() => {
    if (exitCode === undefined) pty.kill("SIGKILL");
  });
  await until("init asks", () => screen.includes("[y/N]") || screen);
  expect(npmArguments()).toBeUndefined();
  pty.write(typed);
  await until("init exits", () => exitCode !== undefined || screen);
  expect([exitCode, npmArguments()]).toEqual([code, installs]);
});
