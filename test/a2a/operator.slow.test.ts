/** What an A2A caller sees when the operator retries its request or forks its run. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { runsOf } from "../../shared/workflows/client/index.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";
import { clientOf, issueToken, messageOf } from "./support.ts";

const POLL = { timeout: 30_000 };
const inState = (state: string) => ({ status: { state: `TASK_STATE_${state}` } });
const answered = (text: string) => ({ ...inState("COMPLETED"), artifacts: [{ parts: [{ text }] }] });
const REFUND = `
  const lookup = await cotal.request({ role: "triage" }, cotal.input, { name: "lookup" });
  await checkpoint("confirm", "Refund?");
  cotal.output(lookup.text);`;

let space: LocalSpace;
let support: ReturnType<typeof clientOf>;
let refunds: ReturnType<typeof clientOf>;
/** The agent fails these texts. */
const broken = new Set<string>();

beforeAll(async () => {
  space = await startLocalSpace(withDaemons("workflow", "a2a"));
  const token = await issueToken(space, "shop", "--capability", "run,approve");
  const publish = async (name: string, ...flags: string[]) =>
    clientOf(
      String((await space.json("agent", "publish", name, "--caller", "shop", "--rate", "10000", ...flags))[0].url),
      token,
    );
  await space.json("actor", "grant", "helper", "--role", "triage");
  const credentials = signedIn({ actor: "helper", state: space.state });
  (await space.sessions.own({ credentials, role: "triage" })).onRequest(({ text }) => {
    if (broken.has(text)) throw new Error("the database is down");
    return `found ${text}`;
  });
  writeFileSync(join(space.root, "refund.js"), REFUND);
  support = await publish("support", "--role", "triage");
  refunds = await publish("refunds", "--workflow", join(space.root, "refund.js"), "--checkpoint", "confirm");
});
afterAll(() => space.stop());

test("a failed task follows each retry of its request", async () => {
  broken.add("order 1");
  const { id, metadata, ...failed } = await support.send(messageOf("order 1"));
  expect(failed).toMatchObject(inState("FAILED"));
  expect(await support.call("ListTasks", { status: "TASK_STATE_FAILED" })).toMatchObject({ tasks: [{ id }] });
  const [second] = await space.json("task", "retry", metadata.requestId);
  expect(await space.run("task", "status", second.id, "--wait")).toMatchObject({ code: 1 });
  broken.clear();
  const [third] = await space.json("task", "retry", second.id);
  await space.json("task", "status", third.id, "--wait");

  expect(await support.call("ListTasks", { status: "TASK_STATE_COMPLETED" })).toMatchObject({ tasks: [{ id }] });
  expect(await support.call("GetTask", { id })).toMatchObject({
    ...answered("found order 1"),
    metadata: { requestId: third.id },
  });
  expect(await space.json("task", "show", id)).toMatchObject([{ id: third.id }]);
});

test("a failed task follows the fork of its run, and its caller answers the fork's checkpoint", async () => {
  broken.add("order 2");
  const { id, metadata, ...failed } = await refunds.send(messageOf("order 2"));
  expect(failed).toMatchObject(inState("FAILED"));
  const runs = runsOf(await space.sessions.own({ credentials: signedIn({ actor: "cli", state: space.state }) }));
  const fork = (key: string) => runs.fork(metadata.runId, { step: "lookup", key });
  const first = await fork("first");
  await expect.poll(async () => (await runs.get(first.runId)).state, POLL).toBe("failed");
  expect(await refunds.call("GetTask", { id })).toMatchObject({
    ...inState("FAILED"),
    metadata: { runId: first.runId },
  });
  expect(await refunds.call("ListTasks", { status: "TASK_STATE_FAILED" })).toMatchObject({ tasks: [{ id }] });

  broken.clear();
  const second = await fork("second");
  expect(await fork("second")).toMatchObject({ runId: second.runId, created: false });
  const spare = await fork("spare");
  await expect
    .poll(() => refunds.call("ListTasks", { status: "TASK_STATE_INPUT_REQUIRED" }), POLL)
    .toMatchObject({ tasks: [{ id, metadata: { runId: second.runId } }] });
  await runs.cancel(spare.runId);
  expect(await refunds.send(messageOf("yes", { taskId: id }))).toMatchObject(answered("found order 2"));

  const [{ nodes }] = await space.json("task", "show", id);
  expect(nodes).toMatchObject([
    { type: "run", depth: 0, id: second.runId, state: "completed", by: expect.stringMatching(/\.shop$/) },
    { type: "request", depth: 1, state: "answered" },
    { type: "approval", depth: 1, name: "confirm", state: "approved", by: expect.stringMatching(/\.shop$/) },
  ]);
  expect(await space.json("task", "show", nodes[1].id)).toMatchObject([{ nodes }]);
});

test("the fork of any other run is still its own caller's", async () => {
  await space.json("actor", "grant", "bob", "--capability", "run");
  const runsAs = async (actor: string) =>
    runsOf(await space.sessions.own({ credentials: signedIn({ actor, state: space.state }) }));
  const [bob, cli] = [await runsAs("bob"), await runsAs("cli")];
  broken.add("order 3");
  const { runId } = await bob.start({ source: REFUND, input: "order 3" });
  await expect.poll(async () => (await bob.get(runId)).state, POLL).toBe("failed");
  const fork = await cli.fork(runId, { step: "lookup" });
  expect(fork.startedBy).toMatch(/\.cli$/);
  await expect(bob.get(fork.runId)).rejects.toMatchObject({ code: "not-found" });
  expect(await bob.get(runId)).not.toHaveProperty("forkedAs");

  const [{ nodes }] = await space.json("task", "show", runId);
  expect((await space.run("task", "retry", nodes[1].id)).err).toContain("cotal run fork");
});
