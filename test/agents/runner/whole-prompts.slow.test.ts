/** One whole prompt of each kind, as a model gets it. Read a changed snapshot as that model would. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import type { Session } from "../../../shared/sdk/index.ts";
import { OWNER, type Runners, type TestAgent, runnersOf } from "../../support/agents/runners.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";

const TEXT = "I am ada@example.com, and @notes.txt has the rest.\nWhere is order 17?";
const REVIEW = "Review this change:\n\n+ if (a < b) return;\n\nKeep your feedback short.";
let space: TestSpace;
let runners: Runners;
let person: Session;

beforeAll(async () => {
  space = await startSpace();
  runners = runnersOf(space);
  person = await space.sessions.minted({ owner: OWNER, actor: "cli", publish: [">"] });
});
afterAll(async () => {
  await runners.stopAll();
  await space.stop();
});

const request = (agent: TestAgent, options = {}) => person.request({ agent: agent.id }, TEXT, options);
const workflow = (agent: TestAgent, fields = {}) =>
  void agent.runner.call("turn", { id: "1", from: `${OWNER}.run`, prompt: REVIEW, ...fields }).catch(() => undefined);

async function replyOfPeer(agent: TestAgent) {
  const billing = await space.sessions.minted({ owner: OWNER, actor: "bill", role: "billing" });
  await request(agent);
  const turn = await agent.nextTurn();
  await agent.tool("cotal_ask_billing", { question: "Is it paid?" });
  turn.end("I will ask");
  billing.onRequest(() => ({ text: "It is paid." }));
}

async function retry(agent: TestAgent) {
  await request(agent);
  (await agent.nextTurn()).fail("broken");
}

const PEERS = { peers: { billing: "Reads invoices" } };
const SMALL = { ...PEERS, smallModel: true };

test.each([
  ["message", {}, (agent) => person.dm(agent.id, TEXT)],
  ["post", { subscribe: ["general"] }, () => person.send("general", TEXT)],
  ["request", PEERS, (agent) => request(agent, { files: [{ name: "order.txt", content: "Order 17" }] })],
  ["schema", { expandsMentions: false }, (agent) => request(agent, { schema: { city: "string" } })],
  ["reply", PEERS, replyOfPeer],
  ["small", SMALL, (agent) => person.request({ agent: agent.id }, "Where is order 17?")],
  ["retry", {}, retry],
  ["turn", {}, workflow],
  ["ask", {}, (agent) => workflow(agent, { schema: { approved: "boolean" } })],
  ["json", { promptFormat: "json" }, request],
])("the prompt for the kind %s", async (kind, persona, send) => {
  const timings = { batchMs: 0, retryMs: 10, peerWaitMs: 10 };
  const agent = await runners.start(
    `a_${kind}`,
    { promptFormat: "text", instructions: "Be brief.", ...persona },
    timings,
  );
  onTestFinished(() => agent.runner.stop());
  await send(agent);
  const text = (await agent.nextTurn()).text
    .replaceAll(/"\/[^"]*\//g, '"/DIRECTORY/')
    .replaceAll(OWNER, "OWNER")
    .replaceAll(/attached-received-[\w-]+-order/g, "attached-order")
    .replaceAll(/\.cotal-answer-\w+/g, ".cotal-answer-ID")
    .replaceAll(/\b(id|replyTo|thread|sentAt)("?: ?)"[^"]+"/g, '$1$2"…"');
  await expect(`${text}\n`).toMatchFileSnapshot(`prompts/${kind}.txt`);
});
