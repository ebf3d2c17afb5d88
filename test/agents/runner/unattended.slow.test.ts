/** Stalls, loops, and people's messages to a busy agent. Real runners on a real broker; the test plays the agents. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { savedState } from "../../support/agents/saved-state.ts";
import type { Session } from "../../../shared/sdk/index.ts";
import { OWNER, type OpenTurn, type Runners, type TestAgent, runnersOf } from "../../support/agents/runners.ts";
import { take } from "../../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { until } from "../../support/until.ts";

let space: TestSpace;
let runners: Runners;
let person: Session;
let program: Session;
let turns = 0;

beforeAll(async () => {
  space = await startSpace();
  runners = runnersOf(space);
  [person, program] = await Promise.all(
    ["cli", "program"].map((actor) => space.sessions.minted({ owner: OWNER, actor, publish: [">"] })),
  );
});
afterAll(async () => {
  await runners.stopAll();
  await space.stop();
});

const nextReply = async (session = person) => (await take(session, 1))[0];
const workflowTurn = (agent: TestAgent) =>
  agent.runner.call("turn", { id: `${(turns += 1)}`, from: program.me.id, prompt: "work" });
const untilQueued = (agent: TestAgent, { id }) =>
  until("the runner has the message", () => savedState(agent).includes(id));

test("a silent turn is reported, interrupted and retried, and then fails", async () => {
  const agent = await runners.start("silent", { stallTimeout: 200 });
  expect(await workflowTurn(agent)).toMatchObject({ status: "failed", note: expect.stringContaining("of silence") });
  await expect
    .poll(agent.log)
    .toMatch(/silent for over 100ms[^]*Turn 1 failed: it was interrupted after 200ms[^]*Turn 3 failed/);
  await expect.poll(() => agent.runner.status()).toMatchObject({ state: "idle", events: { stall: 3 } });
});

describe("agents that keep messaging each other", () => {
  const LIMIT = 2;
  let agents: TestAgent[];
  /** What each agent does in its turns. */
  let act: (agent: TestAgent, next: TestAgent, turn: OpenTurn) => Promise<unknown>;
  let taken = 0;

  beforeAll(async () => {
    const fields = { subscribe: ["team"], allowPublish: ["team"], maxExchangeTurns: LIMIT };
    agents = await Promise.all(["a", "b", "c"].map((name) => runners.start(name, { ...fields, role: name })));
    const play = async (agent: TestAgent, index: number) => {
      for (;;) {
        const turn = await agent.nextTurn();
        taken += 1;
        await act(agent, agents[(index + 1) % agents.length], turn);
        turn.end();
      }
    };
    for (const [index, agent] of agents.entries()) void play(agent, index);
  });

  const held = () => agents.filter(({ runner }) => runner.status().state === "paused");
  const reaches = (state: string) => agents.every(({ runner }) => runner.status().state === state);
  const nameOf = ({ persona }: TestAgent) => persona.name;
  const tell = (agent: TestAgent, to: TestAgent, text = "Thanks") => agent.tool("cotal_dm", { to: to.id, text });

  /** Waits until the exchange is held, then resumes it, and waits for its last message to be read. */
  async function expectHeldAndKept(send: (agent: TestAgent, next: TestAgent, text: string) => Promise<unknown>) {
    let sent = 0;
    const read = new Set<string>();
    const word = `Thanks-${(turns += 1)}`;
    const note = (turn: OpenTurn) => turn.text.match(new RegExp(`${word}-\\d+`, "g"))?.map((text) => read.add(text));
    const sending = new Set<Promise<unknown>>();
    taken = 0;
    act = async (agent, next, turn) => {
      if (note(turn) === undefined && !turn.text.includes(`Start ${word}`)) return;
      const promise = send(agent, next, `${word}-${(sent += 1)}`);
      sending.add(promise);
      await promise;
    };
    await program.dm(agents[0].id, `Start ${word}`);
    await until("an agent holds the exchange", () => held().length > 0);
    expect(held()[0]?.runner.status().reason).toMatch(/^possible loop: after 2 turns.*cotal agent resume/);
    expect(taken).toBeLessThan(40);
    act = async (_agent, _next, turn) => note(turn);
    await Promise.all(sending);
    await until("every message has been read", async () => {
      await Promise.all(agents.map(({ runner }) => runner.call("resume", {})));
      return read.size === sent && reaches("idle");
    });
  }

  test("two are stopped, and lose no message", () =>
    expectHeldAndKept((agent, _next, text) => tell(agent, agents[agent === agents[0] ? 1 : 0], text)));

  test("three are stopped, also if each writes to both others", () =>
    expectHeldAndKept((agent, _next, text) =>
      Promise.all(agents.filter((other) => other !== agent).map((other) => tell(agent, other, text))),
    ));

  test("they are stopped in a channel", () =>
    expectHeldAndKept((agent, _next, text) => agent.tool("cotal_send", { channel: "team", text })));

  test("they are stopped through roles", () =>
    expectHeldAndKept((agent, next, text) => agent.tool("cotal_anycast", { role: nameOf(next), text })));

  test("work keeps an exchange going, and so does a person's message", async () => {
    const loops = () => agents.reduce((sum, { runner }) => sum + (runner.status().events?.loop ?? 0), 0);
    const before = loops();
    let round = 0;
    let heldAt = Infinity;
    act = async (agent, next, turn) => {
      if (!/"(Begin|Round)"/.test(turn.text) || round > heldAt) return;
      if ((round += 1) <= 15) {
        const title = `Edit ${round}.js`;
        turn.update({ sessionUpdate: "tool_call", toolCallId: "1", title, kind: "edit", status: "completed" });
        await until("the runner has seen the edit", () => agent.log().includes(title));
      }
      await tell(agent, next, "Round");
    };
    await program.dm(agents[0].id, "Begin");
    await until("an agent holds the exchange", () => held().length > 0);
    heldAt = round;
    expect([heldAt > 15, loops()]).toEqual([true, before + 1]);
    await person.dm(held()[0].id, "Go on");
    expect((await nextReply()).text).toContain("without an answer");
    await until("the exchange has continued", () => round > heldAt);
  });
});

test("a held exchange outlasts a restart, and continues by itself when its time is up", async () => {
  const agent = await runners.start("patient", { maxExchangeTurns: 1 }, { holdMs: 3_600_000 });
  const peer = await space.sessions.minted({ owner: OWNER, actor: "peer" });
  const thankTwice = async (id: string) => {
    const exchange = { kind: "ai.cotal.exchange", id: id.repeat(22), hops: 3 };
    await peer.dm(agent.id, [{ kind: "text", text: "Thanks" }, exchange]);
    const turn = await agent.nextTurn();
    await agent.tool("cotal_dm", { to: peer.me.id, text: "Thank you" });
    turn.end();
    expect((await nextReply(peer)).contextId).toBe(`${id.repeat(22)}#4`);
    await peer.dm(agent.id, `Thanks again, ${id}`, { contextId: `${id.repeat(22)}#5` });
  };
  await thankTwice("x");
  await expect.poll(() => agent.runner.status().state).toBe("paused");
  await agent.runner.stop();
  await agent.restart({ timings: { holdMs: 300 } });
  await expect.poll(() => agent.runner.status().reason).toContain("possible loop");
  await thankTwice("y");
  expect((await agent.nextTurn()).text).toContain("Thanks again, y");
});

test("a loop with a peer that counts only in contextId, as runners of 0.7.0 do, is stopped", async () => {
  const agent = await runners.start("newer", { maxExchangeTurns: 2 });
  const older = await space.sessions.minted({ owner: OWNER, actor: "older", role: "older" });
  older.onItem(async ({ contextId, replyTo }) => {
    const [id, hops] = contextId.split("#");
    if (replyTo === undefined) await older.dm(agent.id, "Thank you too", { contextId: `${id}#${Number(hops) + 1}` });
  });
  const play = async () => {
    for (;;) {
      const turn = await agent.nextTurn();
      await agent.tool("cotal_anycast", { role: "older", text: "Thanks" });
      turn.end();
    }
  };
  void play();
  await program.dm(agent.id, "Begin");
  await expect.poll(() => agent.runner.status().reason, { timeout: 30_000 }).toContain("possible loop");
});

describe("a person's message to a busy agent", () => {
  let agent: TestAgent;
  beforeAll(async () => {
    agent = await runners.start("steered", { steer: true, subscribe: ["news"] });
  });

  async function steeredTurn() {
    const result = workflowTurn(agent);
    const turn = await agent.nextTurn();
    const { id } = await person.dm(agent.id, "Use @tabs");
    return { result, turn, id, steer: await agent.nextSteer() };
  }

  async function inject(steer) {
    const added = () => agent.log().split("Added a person's message").length;
    const before = added();
    steer.answer("injected");
    await until("the runner has the outcome", () => added() > before);
  }

  async function expectOwnTurn(id: string, isRetry: boolean) {
    const { text, end } = await agent.nextTurn();
    expect([text.includes("tabs"), text.includes("An earlier attempt")]).toEqual([true, isRetry]);
    end("Tabs now");
    expect(await nextReply()).toMatchObject({ replyTo: id, text: "Tabs now" });
  }

  test("it joins the turn as quoted text, and gets the turn's answer", async () => {
    const { result, turn, id, steer } = await steeredTurn();
    expect(steer.text).toMatch(/^A person sent this.*\n{"kind":"dm".*"text":"Use \\u0040tabs"}$/);
    await inject(steer);
    turn.end("Done, with tabs");
    expect(await result).toMatchObject({ status: "done", note: "Done, with tabs" });
    expect(await nextReply()).toMatchObject({ replyTo: id, text: "Done, with tabs" });
    await expect.poll(() => agent.runner.status()).toMatchObject({ state: "idle", turns: 1, events: { steer: 1 } });
  });

  test.each(["promptRequired", "failed", "unheard-of", "error", "startedNewTurn"])(
    "it gets its own turn after the outcome %s",
    async (outcome) => {
      const { result, turn, id, steer } = await steeredTurn();
      const cancels = agent.cancels();
      turn.end("Done");
      if (outcome === "error") steer.fail("Method not found");
      else steer.answer(outcome);
      expect(await result).toMatchObject({ status: "done", note: "Done" });
      await expectOwnTurn(id, outcome === "startedNewTurn");
      expect(agent.cancels() - cancels).toBe(outcome === "startedNewTurn" ? 1 : 0);
    },
  );

  test.each([
    ["ends without going on", (turn) => turn.end()],
    ["stops early", (turn) => turn.respond({ stopReason: "max_tokens" }, "With ta")],
    ["is interrupted", () => agent.runner.call("interrupt", {})],
  ])("it gets its own turn if the turn that it joined %s", async (_, end) => {
    const { result, turn, id, steer } = await steeredTurn();
    await inject(steer);
    await end(turn);
    await result;
    await expectOwnTurn(id, true);
  });

  test("it does not join a turn that is answered elsewhere, but goes before what agents have queued", async () => {
    await program.send("news", "@steered in public");
    const turn = await agent.nextTurn();
    await untilQueued(agent, await program.dm(agent.id, "Queued earlier"));
    const sent = await person.dm(agent.id, "In private: tabs");
    await untilQueued(agent, sent);
    turn.end("Public");
    await expectOwnTurn(sent.id, false);
    const next = await agent.nextTurn();
    expect(next.text).toContain("Queued earlier");
    next.end();
  });

  test("it outlasts a crash of the turn that it joined", async () => {
    const { result, id, steer } = await steeredTurn();
    await inject(steer);
    await untilQueued(agent, { id });
    process.kill(agent.runner.status().program.pid, "SIGKILL");
    await expect(result).rejects.toMatchObject({ code: "unavailable" });
    await agent.restart();
    await expectOwnTurn(id, true);
  });
});
