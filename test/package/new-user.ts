/** Follows docs/start/install.md and the tutorials as written, in a user's shell with a new home directory. */
import { cpSync, existsSync, readdirSync, symlinkSync } from "node:fs";
import { homedir } from "node:os";
import { delimiter, join } from "node:path";
import { execa } from "execa";
import { expect, onTestFinished } from "vitest";
import manifest from "../../package.json" with { type: "json" };
import { scratchDirectory } from "../upgrade/release.ts";
import { CODING_TUTORIAL } from "../docs/pages.ts";
import { FIRST_TASK_END, followSteps, prepareHome, tutorialSteps } from "../docs/tutorial.ts";
import { codeBlocks, commandsOf } from "../support/programs/documented.ts";
import { sharedTarball, userEnv } from "../support/programs/installed-package.ts";
import { startMirror } from "../support/http/mirror.ts";
import { git } from "../support/changes/repository.ts";

export function installLine(start: string): string {
  const lines = codeBlocks("docs/start/install.md").flatMap(({ text }) => commandsOf(text));
  const found = lines.filter((line) => line.startsWith(start));
  expect(found).toHaveLength(1);
  return found.join();
}

/** Replaces each directory of `PATH` that has bubblewrap with one that has links to its other programs. */
function withoutBubblewrap(searchPath: string): string {
  const directories = searchPath.split(delimiter).map((directory) => {
    if (!existsSync(join(directory, "bwrap"))) return directory;
    const copy = scratchDirectory();
    for (const name of readdirSync(directory))
      if (name !== "bwrap") symlinkSync(join(directory, name), join(copy, name));
    return copy;
  });
  return directories.join(delimiter);
}

/** The user can reach only the package registries, and has no bubblewrap. */
export async function newUser() {
  const home = scratchDirectory();
  const inherited = Object.entries(userEnv()).filter(([name]) => !name.startsWith("XDG_"));
  const { url } = await startMirror();
  const env = {
    npm_config_cache: join(homedir(), ".npm"),
    npm_config_userconfig: join(homedir(), ".npmrc"),
    ...Object.fromEntries(inherited),
    HOME: home,
    PATH: [join(home, "global", "bin"), withoutBubblewrap(userEnv()["PATH"])].join(delimiter),
    GIT_CONFIG_GLOBAL: join(home, ".gitconfig"),
    npm_config_prefix: join(home, "global"),
    COTAL_BROKER_MIRROR: url,
  };
  const shell = async (line: string, cwd = home) =>
    (await execa("bash", ["-ec", line], { cwd, env, extendEnv: false, stdin: "ignore" })).stdout;
  const brokerPort = await prepareHome(home);
  onTestFinished(async () => {
    await shell("test ! -e global/bin/cotal || cotal down");
  }, 60_000);

  async function installTarball(): Promise<void> {
    cpSync(await sharedTarball(home), join(home, `cotal-${manifest.version}.tgz`));
    await shell(`npm_config_ignore_scripts=true ${installLine("npm install --global ./")}`);
  }

  /** Follows the coding tutorial until its first task has landed. Returns what the terminal showed. */
  async function expectTaskLands(): Promise<string> {
    const shown = await followSteps({ home, env }, tutorialSteps(CODING_TUTORIAL, { endHeading: FIRST_TASK_END }));
    const landed = git(join(home, "cart"), "show", "--format=%s", "--name-only");
    expect(landed).toBe("[scripted] Count quantities in the total\n\ncart.js");
    return shown;
  }
  return { home, env, brokerPort, shell, installTarball, expectTaskLands };
}
