/** Workflow steps that use the manager's workspace, on a real space with a real repository. */
import { existsSync, mkdirSync, readFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Change, type LandResult, agentsOf } from "../../../exports/source/agents.ts";
import { approvalsOf } from "../../../shared/checkpoints/client/approvals.ts";
import { type Runs, runsOf } from "../../../shared/workflows/client/index.ts";
import { identify, isAlive } from "../../../shared/daemon/process/process-identity.ts";
import { type ManagedSpace, startManagedSpace } from "../../support/spaces/managed-space.ts";
import { present } from "../../support/named.ts";
import { commitFiles, createRepository, git } from "../../support/changes/repository.ts";
import { approveWhenAsked } from "../../workflows/support/workflow-samples.ts";

const POLL = { timeout: 60_000, interval: 100 };
const COMMANDS = `commands:
  setup: [sh, -c, "mkdir -p node_modules && touch node_modules/installed"]
  write: [sh, -c, 'cat > "$0"']
  test: [sh, -c, 'test -f node_modules/installed && cat *.json']
  at-most-two: [sh, -c, 'test $(ls slot-* | wc -l) -le 2']
  hang: [sh, -c, 'echo $$ > "$0"; exec sleep 1000']
  linger: [sh, -c, 'trap "sleep 1; exit" TERM; echo $$ > "$0"; while :; do sleep 1; done']
  is-alive: [sh, -c, 'kill -0 $(cat "$0")']
`;
/** Writes the file that the input names, and lands it if a person agrees. */
const CHANGE = `
  const coder = await spawn("helper", { worktree: "fix", onFork: "adopt" });
  await cotal.exec("write", { name: "write", worktree: "fix", args: [cotal.input], input: { by: "the run" } });
  const change = await cotal.diff("fix", { name: "change", message: "Add " + cotal.input });
  const { value, note } = await checkpoint("accept", "Land it?", { change });
  cotal.output(value.approved ? await cotal.land(change, { name: "land", check: "test" }) : note);`;

let space: ManagedSpace;
let runs: Runs;

beforeAll(async () => {
  space = await startManagedSpace({}, undefined, ["workflow"]);
  runs = runsOf(space.session);
  createRepository(space.workspace, { "cotal.yaml": COMMANDS, ".gitignore": "node_modules\n*.local\n" });
});

afterAll(() => space.stop());

const untilAsked = (runId: string) =>
  expect.poll(async () => (await runs.steps(runId)).steps.at(-1), POLL).toMatchObject({ kind: "checkpoint" });

test("a run's agents share a worktree, which stays when one of them is despawned", async () => {
  const { runId } = await runs.start({
    source: `
      const coder = await spawn("helper", { worktree: "shared" });
      const reviewer = await spawn("helper", { worktree: "shared" });
      await turn(coder, { name: "code" });
      await cotal.despawn(coder);
      await cotal.despawn(coder);
      await checkpoint("pause", "Continue?");
      const review = await turn(reviewer, { name: "review" });
      try { await turn(coder, { name: "late" }); } catch (error) { cotal.output([review.status, error.code]); }`,
  });
  await untilAsked(runId);
  const { agents } = await space.agents.list({ run: runId, ended: true });
  expect(agents.map(({ state }) => state)).toEqual(["stopped", "idle"]);
  expect(agents[0]?.worktree).toEqual(agents[1]?.worktree);
  expect(existsSync(agents[1]?.worktree?.path ?? "")).toBe(true);
  await approveWhenAsked(space, runId);
  expect(await runs.result(runId)).toMatchObject({ output: ["done", "L4002"] });
});

test("a spawn's cwd must be a directory that its worktree has", async () => {
  const root = realpathSync(space.workspace);
  for (const directory of ["src/tracked", "src/untracked"]) mkdirSync(join(root, directory), { recursive: true });
  commitFiles(root, { "src/tracked/file": "text" });
  const [manager] = (await space.agents.managers()).managers;
  const { runId } = await runs.start({
    source: `
      const placement = { endpoint: "manager", instanceId: "${manager?.instanceId}" };
      const outcomes = [];
      for (const cwd of cotal.input) {
        try {
          outcomes.push((await spawn("helper", { cwd, placement, worktree: "part" })).worktree);
        } catch (error) { outcomes.push(error.code + " " + error.message); }
      }
      cotal.output(outcomes);`,
    input: [join(root, "src/untracked"), join(root, "src/tracked")],
  });
  expect((await runs.result(runId)).output).toEqual([expect.stringMatching(/^L4000 .*no committed files/), "part"]);
});

async function startChange(file: string): Promise<string> {
  const { runId } = await runs.start({ source: CHANGE, input: file });
  await untilAsked(runId);
  return runId;
}

const worktreesOf = async (runId: string) =>
  (await space.agents.worktrees()).worktrees.filter(({ run }) => run === runId);

test("an approved change lands on a branch that has moved, and leaves no worktree", async () => {
  const runId = await startChange("approved.json");
  const [worktree] = await worktreesOf(runId);
  expect(worktree).toMatchObject({ worktree: "fix", target: "main", inUse: true });
  expect((await space.run("run", "show", runId)).out).toMatch(
    /1 file changed, \+1 -0.*\n +approved\.json\n +Read it with: git diff/,
  );
  const moved = commitFiles(space.workspace, { "other.txt": "other" });
  await approveWhenAsked(space, runId);
  const { output } = await runs.result(runId);
  expect(output).toEqual({
    landed: true,
    checked: true,
    tests: "passed",
    commit: git(space.workspace, "rev-parse", "main"),
  });
  expect(git(space.workspace, "log", "--format=%s", `${moved}..main`)).toBe("Add approved.json");
  expect(readFileSync(join(space.workspace, "approved.json"), "utf8")).toBe('{"by":"the run"}\n');
  await expect.poll(() => worktreesOf(runId), POLL).toEqual([]);
  expect([existsSync(worktree?.path ?? "."), git(space.workspace, "branch", "--list", `*${runId}*`)]).toEqual([
    false,
    "",
  ]);
  expect(await space.metrics("manager")).toMatch(/workspace_steps_total\{.*command="land",result="ok".*\} 1/);
});

test("five runs that land at once each land or say why not, and main passes its check after each", async () => {
  const source = `
    await cotal.exec("write", { name: "write", worktree: "fix", args: [cotal.input], input: run().id });
    const change = await cotal.diff("fix", { name: "change" });
    await checkpoint("accept", "Land it?", { change });
    cotal.output(await cotal.land(change, { name: "land", check: "at-most-two" }));`;
  const before = git(space.workspace, "rev-parse", "main");
  const files = ["same", "same", "slot-1", "slot-2", "slot-3"];
  const ids = await Promise.all(files.map(async (input) => (await runs.start({ source, input })).runId));
  await Promise.all(ids.map(untilAsked));
  await Promise.all(ids.map((runId) => runs.answer(runId, { value: { approved: true } })));
  const outputs = await Promise.all(ids.map(async (runId) => (await runs.result(runId)).output as LandResult));
  const outcomes = outputs.map(({ reason }) => reason ?? "landed").toSorted();
  expect(outcomes).toEqual(["check-failed", "conflict", "landed", "landed", "landed"]);
  const commits = git(space.workspace, "rev-list", `${before}..main`).split("\n");
  expect(new Set(commits)).toEqual(new Set(outputs.flatMap(({ landed, commit }) => (landed ? [commit] : []))));
  // Files are only added, so the earlier commits pass the check if the last one does.
  expect(git(space.workspace, "ls-files", "slot-*").split("\n")).toHaveLength(2);
  expect(git(space.workspace, "status", "--porcelain")).toBe("");
});

test("a run reports the tokens and cost of each step and agent, and its own", async () => {
  const agent = [process.execPath, join(import.meta.dirname, "../../workflows/support/priced-agent.mjs")];
  space.writePersona("priced", `command: ${JSON.stringify([...agent, "--priced"])}`);
  space.writePersona("unpriced", `command: ${JSON.stringify(agent)}`);
  const { runId } = await runs.start({
    source: `
      const coder = await spawn("priced");
      const first = await turn(coder, { name: "code", prompt: "abc" });
      try { await ask(coder, { name: "check", prompt: "no", schema: { ok: "boolean" }, attempts: 2 }); } catch {}
      await checkpoint("pause", "Continue?");
      await turn(await spawn("unpriced"), { name: "review", prompt: "a" });
      cotal.output(keys(first));`,
  });
  await untilAsked(runId);
  const usd = (amount: number) => ({ amount, currency: "USD" });
  expect((await runs.get(runId)).usage).toMatchObject({ tokens: 70, cost: usd(0.75) });
  await approveWhenAsked(space, runId);
  const { output, usage } = await runs.result(runId);
  expect(output).toEqual(["status", "note", "at"]);
  // One agent's cost is unknown, and so is the total.
  expect([usage?.tokens, usage?.cost, usage?.agents[0]?.cost]).toEqual([80, undefined, usd(0.75)]);
  expect((await runs.steps(runId)).steps.flatMap((step) => step.usage ?? [])).toEqual([
    { tokens: 30, cost: usd(0.25) },
    { tokens: 40, cost: usd(0.5) },
    { tokens: 10 },
  ]);
  expect((await space.run("run", "show", runId)).out).toMatch(
    /turn code .* 30 +0\.25 USD[^]*turn review .* 10 +unknown[^]*priced +70 +0\.75 USD\n.* 10 +unknown\ntotal +80 +unknown/i,
  );
});

test("a denied change stays on its branch, where a fork continues", async () => {
  const runId = await startChange("denied.json");
  const approvals = approvalsOf(space.session);
  await expect.poll(() => approvals.list(), POLL).toHaveLength(1);
  const [asked] = await approvals.list();
  expect(asked?.approval?.prompt).toMatch(/^Land it\?\nTarget branch: main\n\n1 file changed.*\n {2}denied\.json/);
  await approvals.deny(present(asked), { note: "Not yet." });
  expect(await runs.result(runId)).toMatchObject({ output: "Not yet." });
  expect(existsSync(join(space.workspace, "denied.json"))).toBe(false);
  const [worktree] = await worktreesOf(runId);
  expect(git(space.workspace, "show", `${worktree?.branch}:denied.json`)).toContain("the run");

  const source = CHANGE.replace(
    "const { value",
    'await spawn("helper", { name: "second", worktree: "fix" }); const { value',
  );
  // Another program might prompt the coder, which the first run has stopped.
  await expect(runs.fork(runId, { step: "change", source })).rejects.toThrow("has stopped it");
  const fork = await runs.fork(runId, { step: "change", source, overrides: ["/spawn#0"] });
  await untilAsked(fork.runId);
  expect((await space.agents.list({ run: fork.runId })).agents).toMatchObject([{ worktree: { path: worktree?.path } }]);
  await approveWhenAsked(space, fork.runId);
  expect(await runs.result(fork.runId)).toMatchObject({ output: { landed: true } });
  expect(existsSync(join(space.workspace, "denied.json"))).toBe(true);
});

test("unlanded work is listed and removed only by its owner", async () => {
  const source = 'await cotal.exec("write", { name: "write", worktree: "kept", args: ["work.txt"] });';
  const { runId } = await runs.start({ source });
  await runs.result(runId);
  const stranger = agentsOf(await space.openStranger("stranger", "spawn"));
  const ref = { worktree: "kept", run: runId };
  expect((await stranger.worktrees()).worktrees).toEqual([]);
  for (const use of [stranger.diff, stranger.removeWorktree])
    await expect(use(ref)).rejects.toMatchObject({ code: "not-found" });
  const { commit, branch } = await space.agents.diff(ref);
  expect(await space.json("run", "worktree", "list")).toContainEqual(expect.objectContaining({ ...ref, branch }));
  expect(await space.json("run", "worktree", "remove", "kept", "--run", runId)).toMatchObject([{ branch, commit }]);
  expect(await worktreesOf(runId)).toEqual([]);
});

test("a change's diff comes from its manager, whole, and only to its owner", async () => {
  const source = `await cotal.exec("write", { name: "write", worktree: "big", args: ["big.txt"], input: "😀".repeat(30000) });
    cotal.output(await cotal.diff("big", { name: "change" }));`;
  const change = (await runs.result((await runs.start({ source })).runId)).output as Change;
  const parts = await Array.fromAsync(space.agents.patch(change));
  expect(parts).toHaveLength(2);
  expect(parts.join("")).toBe(`${git(space.workspace, "diff", change.base, change.commit)}\n`);
  const stranger = agentsOf(await space.openStranger("reader", "spawn"));
  await expect(Array.fromAsync(stranger.patch(change))).rejects.toMatchObject({ code: "not-found" });
});

test("a change names the ignored files that it leaves out, and is checked although it needs no rebase", async () => {
  const { runId } = await runs.start({
    source: `for (const file of ["used.txt", "used.local"]) {
        await cotal.exec("write", { name: "write", worktree: "fix", args: [file] });
      }
      const change = await cotal.diff("fix", { name: "change" });
      await checkpoint("accept", "Land it?", { change });
      cotal.output([change.ignored, await cotal.land(change, { name: "land", check: "test" })]);`,
  });
  await untilAsked(runId);
  expect((await space.run("run", "show", runId)).out).toMatch(/Left out because Git ignores them.*\n +used\.local\n/);
  await approveWhenAsked(space, runId);
  // `setup` created node_modules, which is ignored too.
  expect((await runs.result(runId)).output).toMatchObject([["used.local"], { landed: true, checked: true }]);
});

test("cancelling a run stops its command", async () => {
  const pidFile = join(space.root, "pid");
  const { runId } = await runs.start({
    source: 'await cotal.exec("hang", { name: "hang", args: [cotal.input] });',
    input: pidFile,
  });
  await expect.poll(() => existsSync(pidFile) && readFileSync(pidFile, "utf8"), POLL).toMatch(/\n$/);
  const command = present(identify(Number(readFileSync(pidFile, "utf8"))));
  await runs.cancel(runId);
  await expect.poll(() => isAlive(command), POLL).toBe(false);
});

test("a clean-up starts only once the cancelled command has exited", async () => {
  const pidFile = join(space.root, "lingering-pid");
  const { runId } = await runs.start({
    source: `const exec = (name) => cotal.exec(name, { name, args: [cotal.input] });
      cotal.defer(async () => log((await exec("is-alive")).ok), { name: "tidy" });
      await exec("linger");`,
    input: pidFile,
  });
  await expect.poll(() => existsSync(pidFile) && readFileSync(pidFile, "utf8"), POLL).toMatch(/\n$/);
  await runs.cancel(runId);
  await expect.poll(async () => (await runs.get(runId)).stopping, POLL).toBe(false);
  const { error, log } = await runs.get(runId);
  expect([error, log.map(({ text }) => text)]).toEqual([undefined, ["false"]]);
});

test("a spawn says that a reused branch is behind", async () => {
  git(space.workspace, "branch", "cotal/old");
  commitFiles(space.workspace, { "newer.txt": "newer" });
  const agent = await space.agents.spawn({ persona: "helper", worktree: "old" });
  expect(agent.detail).toBe("the branch cotal/old is 1 commit behind main");
  await expect(space.agents.removeWorktree({ worktree: "old" })).rejects.toMatchObject({ code: "conflict" });
});

test("a run's worktree stays on its manager, and waits for it", async () => {
  const workspace = join(space.root, "second-workspace");
  createRepository(workspace, { "cotal.yaml": "commands:\n  touch: [touch, second.txt]\n" });
  const settings = { COTAL_MANAGER_WORKSPACE: workspace, COTAL_MANAGER_CAPACITY: "1" };
  const second = space.startManager("second", settings);
  await expect.poll(async () => (await space.agents.managers()).managers, POLL).toHaveLength(2);
  // Only the second manager has the command, and the first has more capacity.
  const { runId } = await runs.start({
    source: `await cotal.exec("touch", { name: "touch", worktree: "fix" });
      await cotal.despawn(await spawn("helper", { worktree: "fix" }));
      await checkpoint("pause", "Continue?");
      cotal.output(await cotal.land(await cotal.diff("fix", { name: "change" }), { name: "land" }));`,
  });
  await untilAsked(runId);
  const { agents } = await space.agents.list({ run: runId, ended: true });
  expect(agents[0]?.worktree?.path).toContain("second-workspace");
  await second.kill("SIGTERM");
  await approveWhenAsked(space, runId);
  await expect.poll(async () => (await runs.steps(runId)).steps.at(-1), POLL).toMatchObject({ kind: "diff" });
  space.startManager("second", settings);
  expect(await runs.result(runId)).toMatchObject({ output: { landed: true } });
  expect([workspace, space.workspace].map((each) => existsSync(join(each, "second.txt")))).toEqual([true, false]);
});
