/** The manager and the workflow host load the code of coding tasks only when a space uses it. */
import { mkdirSync } from "node:fs";
import { join, matchesGlob } from "node:path";
import { beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { agentsOf } from "../../../exports/source/agents.ts";
import { managerEnv } from "../../../launcher/stack/managed-agents.ts";
import { daemonEnv } from "../../../launcher/stack/settings.ts";
import { signedIn } from "../../../shared/local/signed-in.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { WORKTREE_ROOT, createRepository, git } from "../../support/changes/repository.ts";
import { withDaemons } from "../../support/programs/cli.ts";
import { BUILD_DIRECTORY } from "../../support/programs/programs.ts";
import { metricsOf, spawnDaemon } from "../../support/spaces/daemon-process.ts";
import { startUnauditedSpace } from "../../support/spaces/local-space.ts";
import { personaText } from "../../support/spaces/managed-space.ts";
import { approveWhenAsked } from "../../workflows/support/workflow-samples.ts";
import { type Chunks, chunksOfBuild, loadedFiles } from "../support/loaded-files.ts";

const CONTRACT =
  "contract/{assignments,checkout-needs,do-workflow,evidence,forge,labels,printable,repositories,review,review-run,workspace}.ts";

/** What may be loaded in any space. Paths are relative to `coding`. */
const ALWAYS_LOADED = {
  manager: [
    CONTRACT,
    "manager/{application,host-api,settings,telemetry,forge/settings,waits/reasons}.ts",
    "manager/on-demand/*",
    // For `cotal doctor`, `cotal run show` and the gauge of the disk.
    "manager/{status,routing/reads,assignments/queue-waits,waits/disk,isolation/firewall,isolation/change-ownership}.ts",
    "manager/{processes/declared-commands,processes/environment,worktrees/root,worktrees/resources/teardown-policy}.ts",
    // The runner's registration, which the manager imports with the runner's command line.
    "{setup/site,manager/worktrees/environment,manager/worktrees/hook-settings,manager/worktrees/resources/variables}.ts",
  ],
  workflow: [
    CONTRACT,
    "contract/{plan,run-subject,task}.ts",
    "steps/{steps,simulated,host/application,host/task-metrics,host/task-telemetry}.ts",
  ],
};

const WITHOUT_CODING = `
  const helper = await spawn("helper");
  await turn(helper, { name: "work" });
  await checkpoint("accept", "Done?");`;

const TASK = `
  await cotal.exec("write", { name: "write", worktree: "fix" });
  const change = await cotal.diff("fix", { name: "change", message: "Add a file" });
  await checkpoint("accept", "Land it?", { change });
  cotal.output(await cotal.land(change, { name: "land" }));`;

const PROJECT = {
  "helper.md": personaText("agent: scripted"),
  "cotal.yaml": "commands:\n  write: [touch, new.txt]\n  broken: [no-such-program]\n",
};

let chunks: Chunks;

beforeAll(async () => {
  chunks = await chunksOfBuild();
});

async function startSpace() {
  const space = await startUnauditedSpace(withDaemons());
  onTestFinished(space.stop);
  const workspace = join(space.root, "workspace");
  createRepository(workspace, PROJECT);
  const session = await space.sessions.own({ credentials: signedIn({ actor: "cli", state: space.state }) });
  return { ...space, workspace, session, runs: runsOf(session) };
}

type Space = Awaited<ReturnType<typeof startSpace>>;

async function startDaemon(space: Space, name: keyof typeof ALWAYS_LOADED, from: string) {
  const coverage = join(space.root, "coverage");
  mkdirSync(coverage, { recursive: true });
  const ofManager = {
    ...managerEnv(space.state, space.workspace),
    COTAL_MANAGER_WORKSPACE: space.workspace,
    COTAL_MANAGER_WORKTREES: WORKTREE_ROOT,
  };
  if (from === "source") vi.stubEnv(BUILD_DIRECTORY, undefined);
  const daemon = spawnDaemon(name, {
    ...daemonEnv(name, space.state, space.url, { auth: "user", spaces: [] }),
    ...(name === "manager" && ofManager),
    COTAL_SPACES: "main",
    COTAL_HEALTH_PORT: "0",
    NODE_V8_COVERAGE: coverage,
  });
  vi.unstubAllEnvs();
  space.defer(daemon.stop);
  await daemon.ready;
  return {
    metrics: () => metricsOf(daemon.log()),
    /** Returns the files of `coding` that it has loaded on demand. */
    stop: async (): Promise<string[]> => {
      await daemon.stop();
      const files = loadedFiles(coverage, daemon.pid, chunks);
      expect(files).toContain(`services/${name}/application.ts`);
      const own = files.flatMap((file) => (file.startsWith("coding/") ? file.slice("coding/".length) : []));
      return own.filter((file) => !ALWAYS_LOADED[name].some((pattern) => matchesGlob(file, pattern)));
    },
  };
}

const startDaemons = (space: Space, from: string) =>
  Promise.all([startDaemon(space, "manager", from), startDaemon(space, "workflow", from)]);

test.each(["build", "source"])("the daemons of the %s load coding only for a task", async (from) => {
  const space = await startSpace();
  const { runs, session } = space;

  let [manager, host] = await startDaemons(space, from);
  const plain = await runs.start({ source: WITHOUT_CODING });
  await approveWhenAsked(space, plain.runId);
  await runs.result(plain.runId);
  expect(await agentsOf(session).progress({ run: plain.runId })).toEqual({ tests: [] });
  expect((await space.run("doctor")).out).toContain("broken: no-such-program was not found");
  expect(await manager.metrics()).toMatch(/_disk_ratio\{space="main"\} /);
  expect(await manager.metrics()).toMatch(/_stranded_tasks\{space="main"\} 0/);
  expect([await host.stop(), await manager.stop()]).toEqual([[], []]);

  [manager, host] = await startDaemons(space, from);
  const task = await runs.start({ source: TASK, name: "do.js" });
  await approveWhenAsked(space, task.runId);
  expect(await runs.result(task.runId)).toMatchObject({ output: { landed: true } });
  expect(git(space.workspace, "log", "-1", "--format=%s")).toBe("Add a file");
  expect(await host.stop()).toEqual(expect.arrayContaining(["contract/question.ts", "steps/host/task-outcome.ts"]));
  expect(await manager.stop()).toEqual(expect.arrayContaining(["manager/hosting.ts", "manager/routing/commands.ts"]));
});

test("a manager that has a worktree opens its workspace without a request", async () => {
  const space = await startSpace();
  const [first] = await startDaemons(space, "build");
  const { runId } = await space.runs.start({ source: `await cotal.diff("fix", { name: "base" });` });
  await space.runs.result(runId);
  await first.stop();

  const second = await startDaemon(space, "manager", "build");
  const loaded = await second.stop();
  expect(loaded).toContain("manager/hosting.ts");
  expect(loaded).not.toContain("manager/routing/commands.ts");
});
