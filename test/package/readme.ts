/** Runs the README's lines as written, in a user's shell with the machine's Node and an empty home directory. */
import { mkdirSync } from "node:fs";
import { homedir } from "node:os";
import { delimiter, join } from "node:path";
import { execa } from "execa";
import { expect, onTestFinished } from "vitest";
import { writeSavedSettings } from "../../launcher/state/state-folder.ts";
import { scratchDirectory } from "../compat/release.ts";
import { codeBlocks, commandsOf } from "../support/programs/documented.ts";
import { userEnv } from "../support/programs/installed-package.ts";
import { startMirror } from "../support/http/mirror.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { createRepository, git } from "../support/changes/repository.ts";
import { startTerminal } from "../support/programs/terminal.ts";

export function readmeLine(start: string): string {
  const lines = codeBlocks("README.md").flatMap(({ text }) => commandsOf(text));
  const found = lines.filter((line) => line.startsWith(start));
  expect(found).toHaveLength(1);
  return found.join();
}

/** The user can reach only the package registries. */
export async function newUser() {
  const home = scratchDirectory();
  const inherited = Object.entries(userEnv()).filter(([name]) => !name.startsWith("XDG_"));
  const { url } = await startMirror();
  const env = {
    npm_config_cache: join(homedir(), ".npm"),
    npm_config_userconfig: join(homedir(), ".npmrc"),
    ...Object.fromEntries(inherited),
    HOME: home,
    PATH: [join(home, "global", "bin"), userEnv()["PATH"]].join(delimiter),
    npm_config_prefix: join(home, "global"),
    COTAL_BROKER_MIRROR: url,
    NODEJS_ORG_MIRROR: url,
  };
  const shell = async (line: string, cwd = home) =>
    (await execa("bash", ["-ec", line], { cwd, env, extendEnv: false, stdin: "ignore" })).stdout;
  // The default port may be in use.
  const state = join(home, ".local", "state", "cotal");
  mkdirSync(state, { recursive: true, mode: 0o700 });
  writeSavedSettings(state, { v: 1, port: await freePort(), auth: "user" });

  /** Returns what the terminal showed. */
  async function expectTaskLands(): Promise<string> {
    const cwd = join(home, "project");
    createRepository(cwd);
    onTestFinished(async () => void (await shell("cotal down")), 60_000);
    const terminal = startTerminal(["bash", "-ec", readmeLine("cotal do")], { cwd, env }, 300_000);
    onTestFinished(terminal.kill);
    await terminal.answer("y");
    expect([await terminal.exitCode(), terminal.screen()]).toEqual([0, expect.stringContaining("Landed")]);
    expect(git(cwd, "show", "--format=%s", "--name-only")).toBe("[scripted] Add a greeting\n\nSCRIPTED.md");
    return terminal.screen();
  }
  return { home, shell, expectTaskLands };
}
