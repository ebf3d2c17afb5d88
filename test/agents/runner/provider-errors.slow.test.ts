/** One message's error must not pause an agent for everyone, but a provider's must. The test plays the agent. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import type { Session } from "../../../shared/sdk/index.ts";
import { OWNER, type Runners, type TestAgent, runnersOf } from "../../support/agents/runners.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";

const POLL = { timeout: 30_000 };
const HOUR_MS = 3_600_000;

let space: TestSpace;
let runners: Runners;
let ann: Session;
let count = 0;

beforeAll(async () => {
  space = await startSpace();
  runners = runnersOf(space);
  ann = await space.sessions.minted({ owner: OWNER, actor: "ann" });
});
afterAll(async () => {
  await runners.stopAll();
  await space.stop();
});

type Turn = Awaited<ReturnType<TestAgent["nextTurn"]>>;

/** The agent solves a "good ticket", and gives every other turn to `fail`. */
async function startDesk(retryMs: number, fail: (turn: Turn) => void) {
  const role = `desk${(count += 1)}`;
  const agent = await runners.start(role, { role }, { retryMs });
  onTestFinished(() => agent.runner.stop());
  const play = async () => {
    for (;;) {
      const turn = await agent.nextTurn();
      if (turn.text.includes("good ticket")) turn.end("Solved");
      else fail(turn);
    }
  };
  void play();
  return { agent, role: { role }, byName: { agent: agent.id }, status: () => agent.runner.status() };
}

const RESET = "You've hit your usage limit. Your quota will reset after 9h.";

test.each([
  ["the word quota", "a ticket", undefined, "mailbox quota must be positive"],
  ["the ticket's text", RESET, undefined, `Cannot parse "${RESET}"`],
  ["a tool's output", "a ticket", `Invalid API key. ${RESET}`, `The tool failed: Invalid API key. ${RESET}`],
])("an error with %s fails only its ticket", async (_name, ticket, toolOutput, error) => {
  const desk = await startDesk(1, (turn) => {
    if (toolOutput !== undefined)
      turn.update({
        sessionUpdate: "tool_call",
        toolCallId: "1",
        title: "Look up",
        status: "failed",
        rawOutput: toolOutput,
      });
    turn.fail(error);
  });
  expect(await (await ann.request(desk.role, ticket)).result()).toMatchObject({
    state: "failed",
    text: expect.stringContaining("failed 3 times"),
  });
  await expect.poll(() => desk.status().state, POLL).toBe("idle");
  expect(await (await ann.request(desk.role, "good ticket")).result()).toMatchObject({ text: "Solved" });
});

test.each([
  ["role", "Mailbox quota exceeded. Resets in 9h."],
  ["byName", "The customer's API key is not valid"],
] as const)("after a request (%s) fails with %s, the next does not wait", async (target, error) => {
  const desk = await startDesk(HOUR_MS, (turn) => turn.fail(error));
  await ann.request(desk[target], "a ticket");
  await expect.poll(() => desk.status().reason, POLL).toContain(error);
  expect(desk.status().usageLimit).toBeUndefined();
  expect(await (await ann.request(desk[target], "good ticket")).result()).toMatchObject({ text: "Solved" });
});

test("tickets whose errors could be the provider's are given up once another has succeeded", async () => {
  const desk = await startDesk(1, (turn) => turn.fail("HTTP Error 429: Too Many Requests"));
  const sent = [];
  for (const text of ["one", "two", "three", "good ticket"]) sent.push(await ann.request(desk.byName, text));
  const results = await Promise.all(sent.map((request) => request.result()));
  expect(results.map(({ state }) => state)).toEqual(["failed", "failed", "failed", "answered"]);
  await expect.poll(() => desk.status().state, POLL).toBe("idle");
});

test.each([
  ["in the provider's words", RESET, 1],
  ["in general words", "Rate limit exceeded", 2],
])("a real outage %s pauses the agent, and loses no ticket", async (_name, error, tries) => {
  let [isDown, failures] = [true, 0];
  const desk = await startDesk(HOUR_MS, (turn) => {
    if (!isDown) return turn.end("Solved");
    failures += 1;
    turn.fail(error);
  });
  const sent = [];
  for (const text of ["one", "what is my rate limit?", "three"]) sent.push(await ann.request(desk.byName, text));
  const paused = { state: "paused", reason: expect.stringContaining(error) };
  await expect.poll(() => [failures, desk.status()], POLL).toMatchObject([tries, paused]);

  isDown = false;
  await desk.agent.runner.call("resume", {});
  for (const request of sent) expect(await request.result()).toMatchObject({ text: "Solved" });
  expect(failures).toBe(tries);
});

test.each(["byName", "role"] as const)(
  "a request (%s) waits after a connection error, while others are answered",
  async (target) => {
    let failures = 0;
    const fail = (turn: Turn) => {
      failures += 1;
      turn.fail("Connection error.");
    };
    const desk = await startDesk(HOUR_MS, fail);
    const ticket = await ann.request(desk[target], "a ticket");
    await expect.poll(() => failures, POLL).toBe(1);
    expect(await (await ann.request(desk[target], "good ticket")).result()).toMatchObject({ text: "Solved" });
    await expect.poll(() => desk.status().warning, POLL).toContain("waits to be tried again (Connection error.)");
    expect(await (await ann.request(desk[target], "good ticket")).result()).toMatchObject({ text: "Solved" });
    expect([failures, (await ticket.status()).state]).toEqual([2, "working"]);
  },
);

test.each([
  ["role", 8, "answered"],
  ["byName", 8, "answered"],
  ["byName", Infinity, "failed"],
] as const)(
  "a request (%s) with %d connection errors is %s, although another succeeds",
  async (target, errors, state) => {
    let failures = 0;
    const desk = await startDesk(1, (turn) => {
      if (desk.agent.log().includes("Solved")) failures += 1;
      if (failures > errors) turn.end("At last");
      else turn.fail("Connection error.");
    });
    const ticket = await ann.request(desk[target], "a ticket");
    await expect.poll(desk.agent.log, POLL).toContain("Connection error.");
    expect(await (await ann.request(desk[target], "good ticket")).result()).toMatchObject({ text: "Solved" });
    expect(await ticket.result()).toMatchObject({ state });
    await expect.poll(() => desk.status().state, POLL).toBe("idle");
  },
);
