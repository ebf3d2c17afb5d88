/** What the sender of each kind of work gets, for each way in which the work can go. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { REQUEST_PART } from "../../../../shared/requests/contract/requests.ts";
import { CHILD_ID, settle, startFakeAgent } from "./fake-agent.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

const from = { id: "acme.shop", name: "shop" };
const text = "Where is order 17?";

/** A workflow's result is recorded like a reply. */
const KINDS = {
  message: (agent) => agent.receive({ id: "m1", from, text }),
  request: (agent, schema) =>
    agent.receive({
      id: `req_${"a".repeat(24)}-${"b".repeat(16)}`,
      from,
      text,
      parts: [{ kind: REQUEST_PART, expiresAt: Date.now() + 3_600_000, conversation: "c", schema }],
    }),
  "workflow turn": (agent, schema) =>
    void agent.workflows
      .submit({ id: "t1", from: from.id, prompt: text, schema })
      .then(({ status, note }) => agent.replies.push(`${status}: ${note}`)),
};

const COURSES = {
  "an answer": (agent) => agent.end({ text: "In Rome" }),
  "an early stop": (agent) => agent.end({ text: "In", stoppedEarly: "a token limit" }),
  "a schema mismatch": async (agent) => {
    while (agent.replies.length === 0) await agent.end({ text: "In Rome" });
  },
  "a cancellation": async (agent) => {
    agent.scheduler.interrupt();
    await settle();
  },
  "an outage": async (agent) => {
    for (let count = 0; count < 4; count += 1) {
      await agent.end({ ended: "with-error", message: "overloaded", outage: "overloaded" });
      await settle(30_000);
    }
    await agent.end({ text: "In Rome" });
  },
  "a peer's reply": async (agent) => {
    await agent.askPeer();
    await agent.end({ text: "I will ask" });
    const replyTo = `${CHILD_ID}-${"d".repeat(16)}`;
    agent.receive({ id: "r1", from: { id: "acme.billing", name: "billing" }, replyTo, text: "Paid" });
    await settle();
    await agent.end({ text: "It is paid" });
  },
  "a restart": async (agent, send) => {
    agent.stop();
    const next = startFakeAgent(agent.dir);
    // The broker or the manager sends the work again.
    send(next);
    await settle();
    expect(next.prompts[0].text).toMatch(/^An earlier attempt.*Where is order 17/s);
    await next.end({ text: "In Rome" });
    return next;
  },
};

const INTERRUPTED = "desk did not handle your message: its turn was interrupted";
const NO_OBJECT = "the answer has no JSON object";

test.each([
  ["message", "an answer", 1, ["In Rome"]],
  ["request", "an answer", 1, ["answered: In Rome"]],
  ["workflow turn", "an answer", 1, ["done: In Rome"]],
  ["message", "an early stop", 1, ["In\n[The agent stopped early: a token limit]"]],
  ["request", "an early stop", 1, ["failed: The agent stopped early: a token limit.\n\nIn"]],
  ["workflow turn", "an early stop", 1, ["blocked: The agent stopped early: a token limit.\n\nIn"]],
  ["message", "a schema mismatch", 1, ["In Rome"]],
  ["request", "a schema mismatch", 3, [`failed: No answer matched the schema in 3 turns: ${NO_OBJECT}`]],
  ["workflow turn", "a schema mismatch", 1, [`unanswered: ${NO_OBJECT}`]],
  ["message", "a cancellation", 1, [INTERRUPTED]],
  ["request", "a cancellation", 1, [`failed: ${INTERRUPTED}`]],
  ["workflow turn", "a cancellation", 1, ["cancelled: its turn was interrupted"]],
  ["message", "an outage", 5, ["In Rome"]],
  ["request", "an outage", 5, ["answered: In Rome"]],
  ["workflow turn", "an outage", 5, ["done: In Rome"]],
  ["message", "a peer's reply", 2, ["I will ask", "It is paid"]],
  ["request", "a peer's reply", 2, ["working: I will ask", "answered: It is paid"]],
  ["workflow turn", "a peer's reply", 2, ["done: It is paid"]],
  ["message", "a restart", 1, ["In Rome"]],
  ["request", "a restart", 1, ["answered: In Rome"]],
  ["workflow turn", "a restart", 1, ["done: In Rome"]],
])("a %s with %s", async (kind, course, turns, replies) => {
  const first = startFakeAgent();
  KINDS[kind](first, course === "a schema mismatch" ? { city: "string" } : undefined);
  await settle();
  const agent = (await COURSES[course](first, KINDS[kind])) ?? first;
  expect([agent.prompts.length, agent.replies, agent.queue.all()]).toEqual([turns, replies, []]);
});

test.each([
  ["its turn was cancelled", (agent) => agent.scheduler.interrupt()],
  ["its runner has begun to stop", (agent) => (agent.stop(), agent.end({ text: "" }))],
])("a question for a peer is not sent if it arrives just after %s", async (_what, end) => {
  const agent = startFakeAgent();
  KINDS.request(agent, undefined);
  await settle();
  await end(agent);
  await settle();
  expect(agent.scheduler.running.isEmpty).toBe(true);
  await expect(agent.askPeer()).rejects.toMatchObject({ code: "cancelled" });
});

test("an agent can ask a peer between turns, once a cancelled turn is long over", async () => {
  const agent = startFakeAgent();
  KINDS.request(agent, undefined);
  await settle();
  agent.scheduler.interrupt();
  await settle(11_000);
  expect(await agent.askPeer()).toMatchObject({ id: CHILD_ID });
});
