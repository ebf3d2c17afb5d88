/** Scripts on which 0.5.0 and 0.6.0 differ. Each runs with its own release first, and then with this checkout. */
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { daemonEnv } from "../../launcher/stack/settings.ts";
import { readStackRecord } from "../../shared/local/stack-record.ts";
import { startGitHub } from "../changes/support/github.ts";
import { PLANNED_PERSONA, plannedReview } from "../support/agents/coding-agent.ts";
import { createRepository, git, writeFiles } from "../support/changes/repository.ts";
import { matching } from "../support/programs/cli.ts";
import { spawnDaemon } from "../support/spaces/daemon-process.ts";
import { doJsOf } from "./limits/inputs.ts";
import { expectPlanCompletes, leavePlanWaiting } from "./plan.ts";
import {
  CHECKOUT,
  type Cli,
  FIFTH_RELEASE,
  POLL,
  SIXTH_RELEASE,
  type Version,
  cliAt,
  hasRelease,
  last,
  scratchDirectory,
} from "./release.ts";
import { SCRIPTED, startProject } from "./task-project.ts";

function addFeatureBranch({ project }: Cli): void {
  git(project, "switch", "--create", "feature");
  writeFiles(project, { "feature.txt": "done\n" });
  git(project, "add", "feature.txt");
  git(project, "commit", "--message", "Add a feature");
  git(project, "switch", "main");
}

/** The reviewer refuses without findings. Only if it is asked again does it say whether it has read the change. */
function review(cli: Cli, reviewed: boolean) {
  const refusal = { approved: false, feedback: reviewed ? "Too clever." : "Kein Zugriff.", findings: [] };
  const command = plannedReview({ reviews: [refusal, { reviewed }] });
  return cli.run(...command, "feature", "--base", "main", "--check", "grep done feature.txt");
}

async function followGroupsAdvice(cli: Cli) {
  await expect.poll(async () => (await cli.run("groups", "show")).stderr, POLL).toContain("cotal groups set 1");
  await cli.json("groups", "set", "1");
}

describe.runIf(hasRelease).each([
  { name: "0.5.0", commit: FIFTH_RELEASE, isFifth: true },
  { name: "0.6.0", commit: SIXTH_RELEASE, isFifth: false },
])("written for $name", { timeout: 600_000 }, ({ commit, isFifth }) => {
  test("a plan with a large do.js completes, and a review without findings keeps its exit code", async () => {
    const files = { ...PLANNED_PERSONA, "do.js": doJsOf(isFifth ? 50_000 : 15_000) };
    const { released, upgrade } = await startProject(commit, files);
    addFeatureBranch(released);
    // A script of 0.5.0 relies on an opinion passing, and one of 0.6.0 on a review that did not happen failing.
    const [hasRead, exitCode] = isFifth ? [true, 0] : [false, 1];
    expect(await review(released, hasRead)).toMatchObject({ exitCode });
    const agents = ["--planner", "scripted", ...SCRIPTED];
    const started = await last(released, "do", "--plan", "Add a line", ...agents, "--detach");
    await released.json("run", "cancel", String(started?.["runId"]));
    // The release's host does not know compressed sources, so this checkout's CLI must send the text.
    writeFiles(released.home, { "large.js": "cotal.output(7);".padEnd(256 * 1024) });
    const large = await last(cliAt(CHECKOUT, released.home), "run", "start", join(released.home, "large.js"));
    expect(large).toMatchObject({ output: 7 });

    const cli = await upgrade();
    const summary = hasRead ? /1 blocking opinion/ : /could not review/;
    expect(await review(cli, hasRead)).toMatchObject({ exitCode, stdout: matching(summary) });
    await expectPlanCompletes(cli, await leavePlanWaiting(cli));
  });

  test("one member group, and refusing a task in the wrong clone, can be selected, and the output says how", async () => {
    const root = scratchDirectory();
    const [source, server, github] = [join(root, "source"), join(root, "acme/shop.git"), await startGitHub(root)];
    createRepository(source);
    git(root, "clone", "--bare", source, server);
    writeFiles(root, { token: github.token, "ca.pem": github.authority.ca });
    const { release, released, upgrade } = await startProject(
      commit,
      {},
      {
        COTAL_MANAGER_REPOSITORY: `${github.url}/acme/shop.git`,
        COTAL_MANAGER_FORGE_TOKEN_FILE: join(root, "token"),
        COTAL_MANAGER_FORGE_CA_FILE: join(root, "ca.pem"),
      },
    );
    git(released.project, "fetch", server, "main");
    git(released.project, "reset", "--hard", "FETCH_HEAD");
    git(source, "remote", "add", "origin", "git@ssh.example.com:acme/scripts.git");
    const startInClone = (version: Version, ...flags: string[]) =>
      cliAt(version, released.home, source).run(
        "do",
        "Add a line",
        ...SCRIPTED,
        "--space",
        "main",
        "--detach",
        ...flags,
      );
    const refused = { exitCode: 1, stderr: matching(/serves the repository acme\/scripts/) };
    expect(await startInClone(release)).toMatchObject(isFifth ? refused : { exitCode: 0 });
    await released.json("groups", "set", "1");

    const cli = await upgrade();
    const env = daemonEnv("delivery", cli.state, readStackRecord(cli.state).server, { auth: "user", spaces: [] });
    const second = spawnDaemon("delivery", { ...env, COTAL_SPACES: "main", COTAL_HEALTH_PORT: "0" });
    onTestFinished(second.stop);
    await second.ready;
    expect(await startInClone(CHECKOUT)).toMatchObject({ exitCode: 0, stderr: matching(/"--repository \." refuses/) });
    expect(await startInClone(CHECKOUT, "--repository", ".")).toMatchObject(refused);
    git(source, "remote", "set-url", "origin", "git@ssh.example.com:acme/shop.git");
    expect(await startInClone(CHECKOUT, "--repository", ".")).toMatchObject({ exitCode: 0 });

    // 0.5.0 stored nothing for the number that a space already had, so its script must run again.
    if (isFifth) await followGroupsAdvice(cli);
    await expect.poll(() => last(cli, "groups", "show"), POLL).toMatchObject({ inForce: 1, isFixed: true });
  });
});
