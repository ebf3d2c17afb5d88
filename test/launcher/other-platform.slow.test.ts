/** Runs the code paths of macOS on Linux: every process of the space is told that its platform is `darwin`. */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { execa } from "execa";
import { expect, onTestFinished, test } from "vitest";
import { scratchDirectory } from "../upgrade/release.ts";
import { processesUsing } from "../support/programs/cli.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { programFile } from "../support/programs/programs.ts";
import { createRepository, git, writeFiles } from "../support/changes/repository.ts";
import { startTerminal } from "../support/programs/terminal.ts";

test(
  "as on macOS, two simultaneous cotal up start one space, which lands a task and stops",
  { timeout: 300_000 },
  async () => {
    const root = scratchDirectory();
    const [node, cwd, state] = [join(root, "node"), join(root, "project"), join(root, "state")];
    // The launcher drops NODE_OPTIONS, but starts its children with process.execPath.
    writeFiles(root, {
      node: `#!/bin/sh\necho "$@" >> "$0.log"\nexec "${process.execPath}" --require "$0.cjs" "$@"\n`,
      "node.cjs": [
        // The addon for file locks chooses its binary by the platform, so it is loaded first.
        `require(${JSON.stringify(createRequire(import.meta.url).resolve("fs-native-extensions"))});`,
        'Object.defineProperty(process, "platform", { value: "darwin" });',
        `process.execPath = "${node}";`,
      ].join("\n"),
    });
    createRepository(cwd);
    const env = { ...process.env, HOME: root, COTAL_STATE: state, COTAL_NOTIFY_DESKTOP: "off" };
    const cotal = (...args: string[]) => execa(node, [programFile("cli/main"), ...args], { cwd, env, all: true });
    onTestFinished(async () => {
      await Promise.allSettled([cotal("down")]);
    });

    const up = ["up", "--detach", "--port", String(await freePort())];
    const started = await Promise.all([cotal(...up), cotal(...up)]);
    expect(started.filter(({ all }) => all.includes("is already running"))).toHaveLength(1);
    expect((await cotal("status")).all).toContain("provisioner");
    const space = String(/Space (\S+) is/.exec(started[0].all)?.[1]);
    await expect(cotal("space", "add", space.toUpperCase())).rejects.toThrow(/case/);

    const task = ["do", "Add a greeting", "--coder", "scripted", "--check", "test -s SCRIPTED.md"];
    const terminal = startTerminal([node, programFile("cli/main"), ...task], { cwd, env });
    onTestFinished(terminal.kill);
    expect(await terminal.answer("y")).toContain("Tests: passed");
    expect([await terminal.exitCode(), git(cwd, "log", "-1", "--format=%s")]).toEqual([0, "[scripted] Add a greeting"]);
    expect(readFileSync(`${node}.log`, "utf8")).toMatch(/background-main.*manager\/main.*runner\/main/s);

    await cotal("down");
    await expect.poll(() => processesUsing(state)).toEqual([]);
  },
);
