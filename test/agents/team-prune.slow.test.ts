/** `cotal team up --prune` says what happens to open work, and that is what happens. Each test continues from the last. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { WorkItem } from "../../cli/agents/team/application/steps.ts";
import { whenAborted } from "../../shared/core/async/wait.ts";
import { fromSecret, signedIn } from "../../shared/local/signed-in.ts";
import { agentsOf } from "../../exports/source/agents.ts";
import { type RequestHandler, type Session, connect } from "../../shared/sdk/index.ts";
import { runsOf } from "../../shared/workflows/client/index.ts";
import { clientOf, messageOf } from "../a2a/support.ts";
import { type ManagedSpace, startManagedSpace } from "../support/spaces/managed-space.ts";

const POLL = { timeout: 80_000, interval: 250 };
const APPROVAL = 'await checkpoint("go", "Continue?", { timeout: "1d" });';

let space: ManagedSpace;
let file: string;

beforeAll(async () => {
  space = await startManagedSpace({}, undefined, ["workflow", "a2a"]);
  file = join(space.root, "cotal.yaml");
  writeFileSync(join(space.root, "approval.js"), APPROVAL);
});
afterAll(() => space.stop());

const write = (sections: object) =>
  writeFileSync(file, JSON.stringify({ apiVersion: "cotal/v1", kind: "Mesh", name: "shop", ...sections }));
const team = (...args: string[]) => space.json("team", "--file", file, ...args);
const secretOf = async (actor: string) => (await team("secret", actor))[0] as { file: string; token: string };
const openRuns = () =>
  space.json("run", "list", "--operator").then((runs) => runs.filter(({ state }) => state === "waiting"));
const runState = async (runId: unknown) =>
  (await space.json("run", "list", "--operator")).find((run) => run["runId"] === runId)?.["state"];
const requestOf = async (id: string) => (await space.json("task", "list")).find((request) => request["id"] === id);
const hold: RequestHandler = ({ signal }) => whenAborted(signal).then(() => "late");

async function connectAs(actor: string): Promise<Session> {
  const session = await connect(fromSecret((await secretOf(actor)).file));
  space.defer(session.close);
  return session;
}

/** Returns each piece of work as `REMOVED ID OUTCOME`. A dry run and the apply must say the same. */
async function expectPruned(expected: readonly string[]): Promise<void> {
  for (const flags of [["--dry-run"], []]) {
    const items = (await team("up", "--prune", ...flags)) as { name: string; openWork?: WorkItem[] }[];
    const said = items.flatMap(({ name, openWork = [] }) =>
      openWork.map(({ id, outcome }) => `${name} ${id} ${outcome}`),
    );
    expect(said.toSorted()).toEqual(expected.toSorted());
  }
}

test("renaming a schedule fails its waiting run, and both the dry run and the apply say so", async () => {
  const schedule = { workflow: "approval.js", cron: "* * * * * *" };
  write({ schedules: { report: schedule } });
  await team("up");
  await expect.poll(openRuns, POLL).toHaveLength(1);
  const [{ runId }] = await openRuns();

  write({ schedules: { summary: { ...schedule, cron: "0 0 29 2 *" } } });
  expect((await space.run("team", "--file", file, "up")).err).not.toContain(runId);
  const dry = await space.run("team", "--file", file, "up", "--prune", "--dry-run");
  expect(dry.err).toContain(
    `removing the actor schedule_report affects open work:\n  run ${String(runId)} (approval.js, waiting) fails`,
  );
  expect(await runState(runId)).toBe("waiting");
  await expectPruned([`schedule_report ${String(runId)} fails`]);
  await expect.poll(() => runState(runId), POLL).toBe("failed");
});

test("removing actors names their runs, requests and agents, and no others", async () => {
  const actors = { stays: { role: "sort", capabilities: ["run"] }, packer: { role: "pack" } };
  write({ actors: { ...actors, sorter: { role: "sort", capabilities: ["run", "spawn"] } } });
  await team("up", "--prune");
  const [stays, packer, sorter] = await Promise.all(["stays", "packer", "sorter"].map(connectAs));
  const alice = await space.openSession(signedIn({ actor: "alice", state: space.state }));
  for (const session of [packer, sorter]) session.onRequest(hold);
  const [moved, packing] = [await alice.request({ role: "sort" }, "a"), await alice.request({ role: "pack" }, "b")];
  for (const request of [moved, packing])
    await expect.poll(() => request.status(), POLL).toMatchObject({ state: "working" });
  const queued = await alice.request({ role: "pack" }, "c");
  const direct = await alice.request({ agent: sorter.me.id }, "d");
  const sent = await sorter.request({ role: "nobody" }, "e");
  const unrelated = await stays.request({ role: "nobody" }, "f");
  const [lost, kept] = await Promise.all([sorter, stays].map((session) => runsOf(session).start({ source: APPROVAL })));
  await agentsOf(sorter).spawn({ persona: "helper", name: "assistant" });

  write({ actors: { stays: actors.stays } });
  await expectPruned([
    `sorter ${lost.runId} fails`,
    `sorter ${moved.id} moves`,
    `sorter ${direct.id} fails`,
    `sorter ${sent.id} cancelled`,
    "sorter assistant loses-access",
    `packer ${packing.id} no-holder`,
    `packer ${queued.id} no-holder`,
  ]);
  // The broker can take a minute to deliver it again.
  stays.onRequest(() => "sorted");
  expect(await moved.result()).toMatchObject({ state: "answered", agent: stays.me.id });
  expect(await direct.result()).toMatchObject({ state: "failed" });
  await expect.poll(() => requestOf(sent.id), POLL).toMatchObject({ state: "cancelled" });
  await expect.poll(() => runState(lost.runId), POLL).toBe("failed");
  await expect.poll(async () => (await space.agents.list()).agents, POLL).toEqual([]);
  for (const request of [unrelated, queued]) expect(await request.status()).toMatchObject({ state: "waiting" });
  expect(await runState(kept.runId)).toBe("waiting");
  await runsOf(stays).cancel(kept.runId);
}, 300_000);

test("removing a publication lets its tasks continue, and says that their caller cannot reach them", async () => {
  const actors = { web: { kind: "caller", capabilities: ["run"] }, idle: { role: "idle" } };
  const publications = {
    refund: { workflow: "approval.js", callers: ["web"] },
    help: { role: "idle", callers: ["web"] },
  };
  write({ actors, publications });
  const urls = ((await team("up", "--prune")) as { url?: string }[]).flatMap(({ url }) => url ?? []);
  const { token } = await secretOf("web");
  const readers = [];
  for (const client of urls.map((url) => clientOf(url, token))) {
    const { id } = await client.call("SendMessage", {
      message: messageOf("hello"),
      configuration: { returnImmediately: true },
    });
    readers.push(async () => (await client.call("GetTask", { id })).id === id);
  }
  const canRead = () => Promise.all(readers.map((read) => read()));
  expect(await canRead()).toEqual([true, true]);
  await expect.poll(openRuns, POLL).toHaveLength(1);
  const [[{ runId }], [{ id }]] = [await openRuns(), await space.json("task", "list", "--role", "idle")];

  write({ actors });
  await expectPruned([`refund ${String(runId)} unreachable`, `help ${String(id)} unreachable`]);
  await expect.poll(canRead, POLL).toEqual([false, false]);
  expect([await runState(runId), (await requestOf(id))?.["state"]]).toEqual(["waiting", "waiting"]);

  const down = await space.run("team", "--file", file, "down", "--prune");
  expect(down.err).toContain(`run ${String(runId)} (approval.js, waiting) fails`);
});

test("if runs cannot be read, the removal says so", async () => {
  write({ name: "other", actors: { extra: {} } });
  await team("up");
  write({ name: "other", actors: {} });
  // The launcher would restart the host.
  const [launcher, host] = [space.pid("launcher"), space.pid("workflow")];
  expect(Math.min(launcher, host)).toBeGreaterThan(0);
  process.kill(launcher, "SIGSTOP");
  try {
    process.kill(host, "SIGKILL");
    const { out, err } = await space.run("team", "--file", file, "up", "--prune");
    expect(err).toContain("open runs could not be checked");
    expect(out).toContain("Removed actor extra");
  } finally {
    process.kill(launcher, "SIGCONT");
  }
});
