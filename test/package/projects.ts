/** Runs `cotal do` from the installed package, unconfigured, on projects that were built with the real tools. */
import { mkdirSync, mkdtempSync, realpathSync, rmSync } from "node:fs";
import { homedir } from "node:os";
import { delimiter, join } from "node:path";
import { execa } from "execa";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { TESTS_SANDBOX } from "../agents/support/sandbox.ts";
import { PLANNED_PERSONA, type Plan, plannedTask } from "../support/agents/coding-agent.ts";
import { projectWithTarball } from "../support/programs/installed-package.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { PROJECTS, buildProject, installNpmTools, missingTools } from "../support/changes/projects.ts";
import { git } from "../support/changes/repository.ts";
import { keepFailingTests, startTerminal } from "../support/programs/terminal.ts";
import { longOnly } from "../support/harness/long-only.ts";

const WAIT_MS = 300_000;

export function testProjects(...names: (keyof typeof PROJECTS)[]): void {
  // Not in /tmp, which a sandbox cannot see.
  const parent = join(homedir(), ".cache/cotal");
  let root: string, cotal: string, env: Record<string, string>;

  beforeAll(async () => {
    mkdirSync(parent, { recursive: true });
    root = realpathSync(mkdtempSync(join(parent, "projects-")));
    const installed = await projectWithTarball(root);
    cotal = join(installed.directory, "node_modules/.bin/cotal");
    const tools = names.includes("pnpm") ? [await installNpmTools(join(root, "tools"), "pnpm@10")] : [];
    const PATH = [...tools, installed.env["PATH"]].join(delimiter);
    const own = { COTAL_MANAGER_WORKTREES: join(root, "worktrees"), COTAL_WITHOUT: "serving", PATH };
    env = { ...installed.env, ...own, NODE_EXTRA_CA_CERTS: process.env["NODE_EXTRA_CA_CERTS"] };
  }, 600_000);

  afterAll(() => rmSync(root, { recursive: true, force: true, maxRetries: 3 }));

  describe.each(names)("%s", (name) => {
    const project = PROJECTS[name];
    const options = () => {
      const cwd = join(root, name.replaceAll(" ", "-"));
      return { cwd, env: { ...env, COTAL_STATE: `${cwd}-state` }, extendEnv: false };
    };
    let start: string;

    beforeAll(async () => {
      const missing = missingTools(project, env["PATH"]);
      if (missing.length > 0) throw new Error(`Install ${missing.join(" and ")}`);
      const { cwd } = options();
      await buildProject(cwd, { ...project, files: { ...project.files, ...PLANNED_PERSONA } }, { PATH: env["PATH"] });
      start = git(cwd, "rev-parse", "HEAD");
      await execa(cotal, ["up", "--detach", "--port", String(await freePort())], options());
    }, 600_000);

    afterAll(() => execa(cotal, ["down"], { ...options(), reject: false }));

    const sandboxed = TESTS_SANDBOX ? [[["--sandbox"]]] : [];
    test.each([[[]], ...longOnly(sandboxed)])(
      "with %j, a fix lands in one round as one commit, and a breaking change does not pass",
      async (flags) => {
        const { cwd } = options();
        git(cwd, "reset", "--hard", start);
        const startTask = (plan: Plan) => {
          const terminal = startTerminal([cotal, ...plannedTask(plan), ...flags], options(), WAIT_MS);
          onTestFinished(terminal.kill);
          return terminal;
        };
        const messages = name === "Husky" ? ["Without a type"] : [];
        const fixing = startTask({ turns: [project.fix], messages });
        // The project's tests fail before the fix, so its first task asks whether to keep their command.
        if (flags.length === 0) await keepFailingTests(fixing);
        const question = await fixing.answer("y");
        expect(question).toContain(`Tests: passed (${project.check})`);
        expect(question.match(/(Back to the coder|^ {0,2}Warning).*/m)?.[0]).toBeUndefined();
        expect(await fixing.exitCode()).toBe(0);
        const landed = git(cwd, "log", "--format=%s", "--name-only", `${start}..`);
        expect(landed).toBe(`fix: correct the sum\n\n${Object.keys(project.fix).join("\n")}`);
        // With the fix built in the checkout, only the worktree's own code can make the tests fail.
        await execa("sh", ["-ec", `${project.install}\n${project.check}`], options());
        const status = git(cwd, "status", "--porcelain");

        // The second round changes nothing.
        const breaking = startTask({ turns: [project.breaking] });
        expect(await breaking.answer("s")).toMatch(
          /Tests: FAILED.*\n(?: *Newly failing: .*\n)? *Before the change: passed/,
        );
        expect(await breaking.exitCode()).toBe(1);
        expect(breaking.screen()).not.toContain("Tests: passed");
        expect([git(cwd, "rev-parse", "HEAD~"), git(cwd, "status", "--porcelain")]).toEqual([start, status]);
      },
      900_000,
    );
  });
}
