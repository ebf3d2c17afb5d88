/** The flow of docs/operate/team.md on a local space, with a real Gitea. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { TESTS_SANDBOX } from "../agents/support/sandbox.ts";
import { cli } from "../support/programs/cli.ts";
import { TESTS_GITEA, startGitea } from "../support/changes/gitea.ts";
import { DECOY, coderPlan, createTeam, takeIssueToMerge } from "../support/changes/issue-flow.ts";
import { createLocalSpace } from "../support/spaces/local-space.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { git, writeFiles } from "../support/changes/repository.ts";

test.runIf(TESTS_GITEA && TESTS_SANDBOX)(
  "a labelled issue becomes one merged pull request",
  { timeout: 600_000 },
  async () => {
    const gitea = await startGitea();
    onTestFinished(gitea.stop);
    const team = await createTeam(gitea);
    const space = await createLocalSpace();
    onTestFinished(space.stop);
    const [cwd, personas, secret] = [join(space.root, "shop"), join(space.root, "personas"), "a secret of the webhook"];
    // The sandbox shows the repository, so only its rule for the token hides that.
    const tokens = join(cwd, "tokens");
    const command = [
      process.execPath,
      join(import.meta.dirname, "../support/agents/coding-agent.mjs"),
      coderPlan([tokens, space.state]),
    ];
    writeFiles(personas, { "planned.md": `---\n${JSON.stringify({ command })}\n---\n` });
    mkdirSync(cwd);
    git(cwd, "init", "--quiet");
    writeFiles(tokens, { token: team.bot.token, decoy: DECOY });
    await space.up(["--without=serving", "--personas", personas], {
      COTAL_MANAGER_WORKSPACE: cwd,
      COTAL_MANAGER_REPOSITORY: team.cloneUrl,
      COTAL_MANAGER_FORGE_TOKEN_FILE: join(tokens, "token"),
      COTAL_MANAGER_FORGE_POLL_MS: "2000",
    });
    await expect.poll(() => git(cwd, "ls-tree", "HEAD"), { timeout: 60_000, interval: 500 }).toContain("package.json");

    // With nobody signed in, the trigger gets an identity of its own.
    await space.json("logout");
    const options =
      "--follow --sandbox --coder planned --reviewer planned --event issues.labeled --label agent --sender alice";
    const words = [
      "run",
      "trigger",
      "do",
      "Fix this issue",
      ...options.split(" "),
      "--check",
      "grep -q Hello greeting.txt",
    ];
    const set = () =>
      cli([...words, "--secret-file", "-", "--state", space.state, "--space", "main"], { cwd, input: secret });
    const saved = await set();
    expect(saved.out + saved.err).toContain("Saved the trigger");
    const port = await freePort();
    await space.start("run", "trigger", "serve", "--port", String(port)).waitForOutput("Ready");
    await space.json("login");
    await space.json("actor", "grant", "cli", "--add", "--capability", "review");

    await takeIssueToMerge(team, {
      webhook: `http://127.0.0.1:${port}/do`,
      secret,
      json: space.json,
      approve: (runId) => space.json("run", "answer", runId),
      killManager: () => process.kill(space.pid("manager"), "SIGKILL"),
    });

    const [{ startedBy }] = await space.json("run", "list", "--as", "trigger");
    await space.run("actor", "revoke", startedBy);
    expect((await space.run("run", "list", "--as", "trigger")).err).toContain("revoked");
    expect((await set()).err).toContain("the actor trigger is revoked");
  },
);
