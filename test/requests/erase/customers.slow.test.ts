/** Two customers use a team through one shop, and one of them is erased. */
import { globSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { readJournaled } from "../../../services/manager/runner/journal/journal.ts";
import { launcherPaths } from "../../../shared/local/state-folder.ts";
import { clientOf, issueFullToken, issueToken, messageOf, startListener } from "../../a2a/support.ts";
import { type ManagedSpace, startManagedSpace } from "../../support/spaces/managed-space.ts";
import { markersIn, newBackup, runErase, searchFolder, searchStreams } from "./markers.ts";
import { until } from "../../support/until.ts";
import { approvalsOf } from "../../../shared/sdk/index.ts";
import { blocksOf, readPage } from "../../docs/pages.ts";

const POLL = { timeout: 60_000, interval: 200 };
const [ANN, BOB] = ["annx", "bobx"];
const TICKET = `
const { text, data } = cotal.input;
const lead = await cotal.request({ role: "desk" }, text, { name: "lead", thread: data.thread });
const writer = await spawn("helper");
const draft = await turn(writer, { name: "draft", prompt: "Write to " + data.address });
log(data.address);
await checkpoint("approval", "Refund " + data.address + "?");
cotal.output(lead.text + draft.note);
`;

let space: ManagedSpace;
let managerData: string;
let url: string;
let desk: ReturnType<typeof clientOf>;
let tickets: ReturnType<typeof clientOf>;

const question = (customer: string) =>
  messageOf("", {
    messageId: `${customer}-id`,
    contextId: `${customer}-context`,
    metadata: { note: `${customer}-metadata` },
    parts: [
      { text: `approve ${customer}-text` },
      { data: { address: `${customer}-data` } },
      { raw: btoa(`${customer}-content`), filename: `${customer}-name.txt` },
    ],
  });
const ticket = (customer: string, name: string) =>
  messageOf("", {
    messageId: `${customer}-${name}`,
    contextId: `${customer}-context`,
    parts: [{ text: `${customer}-ticket` }, { data: { thread: `${customer}-thread`, address: `${customer}-address` } }],
  });

async function waitingWith(text: string) {
  return (await approvalsOf(space.session).list()).filter((item) => JSON.stringify(item).includes(text));
}

const untilAsked = (text: string) =>
  until(`an approval has ${text}`, async () => (await waitingWith(text)).length === 1, 90_000);

async function approve(text: string): Promise<void> {
  await untilAsked(text);
  const [{ id }] = await waitingWith(text);
  await approvalsOf(space.session).approve(id);
}

/** Leaves a finished question, a finished ticket and one that waits for its approval. Returns the question's task. */
async function useTeam(customer: string) {
  const asking = desk.send(question(customer));
  await approve(`${customer}-text`);
  const answered = await asking;
  expect(JSON.stringify(answered.artifacts)).toContain(`copy-${customer}-name.txt`);
  const finishing = tickets.send(ticket(customer, "first"));
  await approve(`${customer}-address`);
  expect((await finishing).status.state).toBe("TASK_STATE_COMPLETED");
  await tickets.send(ticket(customer, "second"), { returnImmediately: true });
  await untilAsked(`${customer}-address`);
  return answered;
}

async function search(customer: string, backup: string) {
  return {
    backup: searchFolder(backup, customer),
    manager: searchFolder(managerData, customer),
    streams: await searchStreams(space, customer),
  };
}

/** Searches each runner's current state. Its two files also hold replaced values, until a compaction drops those. */
function searchRunnerStates(customer: string): string[] {
  return globSync("**/turns.json", { cwd: managerData }).flatMap((path) => {
    const state = JSON.stringify(readJournaled(join(managerData, dirname(path))));
    return markersIn(Buffer.from(state), customer).map((marker) => `${marker} in the state of ${dirname(path)}`);
  });
}

/** The provisioner's logs of commits have copies of its latest writes, and it removes those after a few seconds. */
async function searchLasting(customer: string, backup: string) {
  const found = await search(customer, backup);
  const otherFiles = found.manager.filter((line) => !/turns\.(?:json|journal)$/.test(line));
  const manager = [...otherFiles, ...searchRunnerStates(customer)];
  const streams = found.streams.filter((line) => !/\.(?:resultlog|statelog)\./.test(line));
  return { ...found, manager, streams };
}

const erase = (...args: string[]) => runErase(space, ...args);

let tasks: { id: string }[];

beforeAll(async () => {
  space = await startManagedSpace({}, undefined, ["workflow"]);
  managerData = launcherPaths(space.state).managed("main");
  const command = [process.execPath, join(import.meta.dirname, "../../support/agents/desk-agent.mjs")];
  const threads = ["maxConcurrentTurns: 4", 'acceptFrom: ["*"]'];
  space.writePersona("desk", "agent: acp", `command: ${JSON.stringify(command)}`, "role: desk", ...threads);
  space.writePersona("peer", "agent: scripted", "role: peer", "conversations: shared");
  const program = join(space.root, "ticket.js");
  writeFileSync(program, TICKET);
  const [token] = await Promise.all([
    issueToken(space, "shop", "--capability", "run,spawn", "--a2a-only"),
    ...["desk", "peer"].map((name) => space.agents.spawn({ persona: name, name })),
  ]);
  await space.json("agent", "publish", "desk", "--role", "desk", "--caller", "shop");
  await space.json("agent", "publish", "tickets", "--workflow", program, "--caller", "shop");
  const listener = await startListener(space.state);
  space.defer(async () => {
    await listener.kill();
  });
  ({ url } = listener);
  [desk, tickets] = ["desk", "tickets"].map((name) => clientOf(`${url}/${name}`, token));
  // At the same time, so that their turns overlap in the agent's transcript.
  tasks = await Promise.all([ANN, BOB].map(useTeam));
  // A run's helper ends after the run, and its files then move. The desk, the peer and the waiting runs' two helpers stay.
  await until("the finished runs' helpers have ended", async () => (await space.agents.list()).agents.length === 4);
}, 240_000);
afterAll(() => space.stop());

test("an A2A caller's answers do not stay pending in its inbox, and can still be fetched", async () => {
  // A caller with a full credential reads its own inbox, so its answer stays there.
  const token = await issueFullToken(space, "program");
  await space.json("agent", "publish", "direct", "--role", "peer", "--caller", "program", "--full-secrets");
  const direct = clientOf(`${url}/direct`, token);
  await expect.poll(() => direct.send(messageOf("hello")), POLL).toHaveProperty("artifacts");
  const pending = async () => JSON.stringify(await space.json("pending"));
  await expect.poll(pending, POLL).not.toContain("shop");
  expect(await pending()).toContain("program");
  expect(JSON.stringify(await desk.call("GetTask", { id: tasks[0].id }))).toContain("The peer says");
});

test("erasing a context leaves none of its customer's markers, and all of the other's", async () => {
  const backupBefore = await newBackup(space);
  const [ann, bob] = [await search(ANN, backupBefore), await searchLasting(BOB, backupBefore)];
  const words = (found: string[]) => [...new Set(found.map((line) => /-(\w+)/.exec(line)?.[1]))];
  const inBackup = "address content context data first id metadata name second text thread ticket";
  expect(words(ann.backup)).toEqual(inBackup.split(" "));
  expect(words(ann.manager)).toEqual(expect.arrayContaining(["address", "content", "name", "text", "ticket"]));
  expect(searchRunnerStates(BOB)).not.toEqual([]);

  const [{ text: example }] = blocksOf(readPage("docs/operate/erase.md"));
  const report = await erase(...example.trim().replace("customer-17", `${ANN}-context`).split(" ").slice(3));
  expect(report).toMatchObject({
    code: 5,
    state: "copies-remain",
    removed: { tasks: 3, runs: 2, files: 2, approvals: 1 },
  });
  expect(report["remaining"]).toEqual(
    expect.arrayContaining([
      expect.objectContaining({ kind: "session-files", where: expect.stringMatching(/\.desk$/) }),
      expect.objectContaining({ kind: "shared-conversation", where: expect.stringMatching(/\.peer$/) }),
    ]),
  );
  const backup = await newBackup(space);
  expect(await search(ANN, backup)).toEqual({ backup: [], manager: [], streams: [] });
  expect(await searchLasting(BOB, backup)).toEqual({ ...bob, manager: expect.arrayContaining(bob.manager) });
  expect(await waitingWith(ANN)).toEqual([]);
});

test("a repeated message does not run erased work again, and a repeated erasure removes nothing", async () => {
  const { turns } = await space.agents.get("desk");
  const refused = { message: expect.stringContaining("erased") };
  expect(await desk.send(question(ANN))).toMatchObject(refused);
  expect(await tickets.send(ticket(ANN, "first"))).toMatchObject(refused);
  expect((await desk.call("GetTask", { id: tasks[0].id })).status.state).toBe("TASK_STATE_CANCELED");
  expect((await desk.send(question(BOB))).id).toBe(tasks[1].id);
  expect(await space.agents.get("desk")).toMatchObject({ turns });
  const { removed } = await erase("--caller", "shop", "--thread", `${ANN}-context`);
  expect(new Set(Object.values(removed))).toEqual(new Set([0]));
  expect(await searchStreams(space, ANN)).toEqual([]);
});

test("pruning says that it leaves a customer's text, which erasing the caller then removes", async () => {
  const pruned = await space.run("run", "prune", "--older-than", "0s");
  expect(pruned.out).toContain("Deleted 1 finished run.");
  expect(pruned.err).toContain("To erase a customer, use cotal task erase.");
  expect(await searchStreams(space, BOB)).toContainEqual(expect.stringContaining(".inst."));

  const { code, out } = await space.run("task", "erase", "--caller", "shop", "--yes");
  expect(code).toBe(5);
  expect(out).toContain("The program of desk has its own session files");
  expect(out).not.toContain("Erased");
  expect(await search(BOB, await newBackup(space))).toEqual({ backup: [], manager: [], streams: [] });
});
