/** A managed agent asks its peers while a request or a workflow waits for it. The test plays the model and the peers. */
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { replaceSavedState, savedState } from "../../support/agents/saved-state.ts";
import { whenAborted } from "../../../shared/core/async/wait.ts";
import type { InboxItem, Session } from "../../../shared/sdk/index.ts";
import { OWNER, type Runners, type TestAgent, runnersOf } from "../../support/agents/runners.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { until } from "../../support/until.ts";

const POLL = { timeout: 30_000 };
const WAITING = { turnsWaitForPeers: true };
let space: TestSpace;
let runners: Runners;
let count = 0;

beforeAll(async () => {
  space = await startSpace();
  runners = runnersOf(space);
});
afterAll(async () => {
  await runners.stopAll();
  await space.stop();
});

/** A client that only reads its inbox, and sets `replyTo`. Its role has its name. */
async function client() {
  const name = `peer${(count += 1)}`;
  const session = await space.sessions.minted({ owner: OWNER, actor: name, role: name });
  onTestFinished(() => session.close());
  const items: InboxItem[] = [];
  session.onItem((item) => void items.push(item));
  const next = async () => (await until(`${name} has a message`, () => items.length > 0), items.shift());
  const reply = async (text: string, ...parts) => {
    const question = await next();
    return session.dm(question.from.id, [{ kind: "text", text }, ...parts], { replyTo: question.id });
  };
  return { name, session, id: session.me.id, items, next, reply };
}

async function startLead(persona: object = WAITING, timings = {}) {
  const agent = await runners.start(`lead${(count += 1)}`, persona, timings);
  onTestFinished(() => agent.runner.stop());
  return agent;
}

const call = async (agent: TestAgent, tool: string, args: object) => JSON.parse((await agent.tool(tool, args)).text);
const lastLine = ({ text }) => JSON.parse(text.split("\n").at(-1));
const isIdle = (agent: TestAgent) => expect.poll(() => agent.runner.status().state, POLL).toBe("idle");

/** Shows that nothing else is queued, because the agent's next turn is for a new message. */
async function expectNoOtherTurn(agent: TestAgent, from: Session) {
  await from.dm(agent.id, "a new message");
  const turn = await agent.nextTurn();
  expect(lastLine(turn).text).toBe("a new message");
  turn.end("ok");
}

const WAYS = {
  cotal_request: (peer, text) => ({ agent: peer.name, text }),
  cotal_dm: (peer, text) => ({ to: peer.name, text }),
  cotal_anycast: (peer, text) => ({ role: peer.name, text }),
};

let workflowTurns = 0;
/** Each returns a promise of the answer's text, and a way to cancel. */
const CALLERS = {
  request: async (agent: TestAgent, caller: Session, options = {}) => {
    const request = await caller.request({ agent: agent.id }, "work", options);
    const answer = async () => {
      const { state, text, value } = await request.result();
      return state === "answered" ? (value ?? text) : `${state}: ${text}`;
    };
    return { answer, cancel: request.cancel };
  },
  workflow: async (agent: TestAgent, caller: Session, options = {}) => {
    const turn = { id: `turn${(workflowTurns += 1)}`, from: caller.me.id, prompt: "work", ...options };
    agent.runner.call("turn", turn).catch(() => undefined);
    // The manager, too, repeats the call until it has the result.
    const answer = async () => {
      const { status, note, value } = await agent.runner.call("turn", turn);
      return status === "done" || status === "answered" ? (value ?? note) : `${status}: ${note}`;
    };
    return { answer, cancel: () => agent.runner.call("cancelTurn", { id: turn.id }) };
  },
};

test.each([
  [undefined, "cotal_dm", false],
  [undefined, "cotal_anycast", false],
  [undefined, "cotal_request", true],
  [false, "cotal_request", false],
])("with turnsWaitForPeers %s, a workflow's turn waits for %s: %s", async (turnsWaitForPeers, tool, waits) => {
  const starting = startLead({ turnsWaitForPeers }, { peerWaitMs: 50 });
  const [lead, caller, billing] = await Promise.all([starting, client(), client()]);
  const askBilling = async (kind: string) => {
    const { answer } = await CALLERS[kind](lead, caller.session);
    const turn = await lead.nextTurn();
    await call(lead, tool, WAYS[tool](billing, "paid?"));
    turn.end("I have asked.");
    return answer;
  };
  const expectWait = async (answer: () => Promise<string>) => {
    await billing.reply("paid");
    (await lead.nextTurn()).end("Paid.");
    expect(await answer()).toBe("Paid.");
  };
  // A request waits in every case.
  await expectWait(await askBilling("request"));

  const answer = await askBilling("workflow");
  if (waits) return expectWait(answer);
  expect(await answer()).toBe("I have asked.");
  const { text, parts } = await billing.next();
  expect(text).toBe("paid?");
  expect(parts.some(({ kind }) => kind === "ai.cotal.request")).toBe(tool === "cotal_request");
});

describe.each(["request", "workflow"])("for a %s", (kind) => {
  let lead: TestAgent;
  beforeAll(async () => {
    lead = await runners.start(`lead_of_${kind}`, WAITING, { peerWaitMs: 50, thanksMs: 3_600_000 });
  });

  async function begin(options = {}, agent = lead) {
    const [caller, billing, shipping] = await Promise.all([client(), client(), client()]);
    const work = await CALLERS[kind](agent, caller.session, options);
    return { ...work, caller, billing, shipping, turn: await agent.nextTurn() };
  }

  test.each(Object.keys(WAYS))("an agent that asks two peers with %s answers after both replies", async (tool) => {
    const { answer, billing, shipping, turn } = await begin();
    const { id } = await call(lead, tool, WAYS[tool](billing, "paid?"));
    await call(lead, tool, WAYS[tool](shipping, "sent?"));
    turn.end("I have asked.");
    await billing.reply("paid");
    const second = await lead.nextTurn();
    expect(second.text).toContain("Replies still to come: 1.");
    expect(lastLine(second)).toMatchObject({ from: billing.id, text: "paid", replyTo: id });
    second.end("Still waiting for the other one.");
    await shipping.reply("sent");
    const third = await lead.nextTurn();
    expect(third.text).toContain("No other reply is to come.");
    third.end("Paid and sent.");
    expect(await answer()).toBe("Paid and sent.");
  });

  test("two replies that arrive during one turn are both read, and so is a peer's second answer", async () => {
    const { answer, billing, shipping, turn } = await begin();
    for (const peer of [billing, shipping]) await call(lead, "cotal_dm", { to: peer.name, text: "well?" });
    const question = await billing.next();
    for (const text of ["looking", "paid"]) await billing.session.dm(lead.id, text, { replyTo: question.id });
    await shipping.reply("sent");
    for (const text of ["paid", "sent"]) await expect.poll(() => savedState(lead), POLL).toContain(`"${text}\\"`);
    turn.end("I have asked.");
    const read: string[] = [];
    while (read.length < 3) {
      const next = await lead.nextTurn();
      read.push(lastLine(next).text);
      next.end(read.toSorted().join());
    }
    expect(await answer()).toBe("looking,paid,sent");
  });

  test("a peer's direct message without replyTo is its answer, unless it has a context of its own", async () => {
    const { answer, billing, turn } = await begin();
    await call(lead, "cotal_dm", { to: billing.name, text: "paid?" });
    turn.end("I have asked.");
    await billing.session.dm(lead.id, "another subject", { contextId: "mine" });
    (await lead.nextTurn()).end("for billing");
    await billing.session.dm(lead.id, "paid");
    (await lead.nextTurn()).end("It is paid.");
    expect(await answer()).toBe("It is paid.");
  });

  test("a reaction to its thanks does not end it while another reply is to come", async () => {
    const { answer, billing, shipping, turn } = await begin();
    for (const peer of [billing, shipping]) await call(lead, "cotal_dm", { to: peer.name, text: "well?" });
    turn.end("I have asked.");
    const { id } = await billing.reply("paid");
    const second = await lead.nextTurn();
    await call(lead, "cotal_dm", { to: billing.name, text: "Thanks!", replyTo: id });
    second.end("One more.");
    await billing.reply("You're welcome");
    (await lead.nextTurn()).end("Glad to help.");
    await shipping.reply("sent");
    (await lead.nextTurn()).end("Paid and sent.");
    expect(await answer()).toBe("Paid and sent.");
  });

  test("a message to a peer whose reply is still unread is no thanks", async () => {
    const { answer, billing, turn } = await begin();
    await call(lead, "cotal_dm", { to: billing.name, text: "paid?" });
    const { id } = await billing.reply("paid");
    await expect.poll(() => savedState(lead), POLL).toContain(id);
    await call(lead, "cotal_dm", { to: billing.name, text: "when?" });
    turn.end("I have asked.");
    (await lead.nextTurn()).end("Still waiting.");
    await billing.reply("Monday");
    (await lead.nextTurn()).end("Paid on Monday.");
    expect(await answer()).toBe("Paid on Monday.");
  });

  async function afterOneReply(...parts) {
    const begun = await begin();
    await call(lead, "cotal_dm", { to: begun.billing.name, text: "paid?" });
    begun.turn.end("I have asked.");
    const { id: replyId } = await begun.billing.reply("paid", ...parts);
    return { ...begun, replyId, turn: await lead.nextTurn() };
  }

  test("thanks with replyTo do not keep it waiting", async () => {
    const { answer, billing, replyId, turn } = await afterOneReply();
    await call(lead, "cotal_dm", { to: billing.name, text: "Thanks!", replyTo: replyId });
    turn.end("It is paid.");
    expect(await answer()).toBe("It is paid.");
    expect(await billing.next()).toMatchObject({ text: "Thanks!", replyTo: replyId });
  });

  test.each([
    ["Thanks!", "It is paid.", "", "It is paid."],
    ["Thanks!", "It is paid.", "Glad to help.", "It is paid.\n\nGlad to help."],
    ["Thanks!", "It is paid.", "It is paid. Goodbye.", "It is paid. Goodbye."],
    ["And when?", "", "It was paid on Monday.", "It was paid on Monday."],
  ])("after a further message %j and the text %j, the text %j gives %j", async (text, earlier, later, expected) => {
    const { answer, billing, turn } = await afterOneReply();
    await call(lead, "cotal_dm", { to: billing.name, text });
    turn.end(earlier);
    await billing.reply("You're welcome, or Monday");
    (await lead.nextTurn()).end(later);
    expect(await answer()).toBe(expected);
  });

  test("thanks that the peer ignores do not keep it waiting until its deadline", async () => {
    const agent = await startLead(WAITING, { thanksMs: 200 });
    const { answer, billing, turn } = await begin({}, agent);
    const asking = call(agent, "cotal_request", { agent: billing.name, text: "paid?" });
    await billing.reply("paid");
    await asking;
    await call(agent, "cotal_dm", { to: billing.name, text: "Thanks!" });
    turn.end("It is paid.");
    const notice = await agent.nextTurn();
    expect(lastLine(notice).text).toContain("has not replied");
    notice.end();
    expect(await answer()).toBe("It is paid.");
  });

  test("a reply to a peer's question waits for that peer's answer", async () => {
    const { answer, billing, replyId, turn } = await afterOneReply({ kind: "ai.cotal.reply", state: "needs-input" });
    await call(lead, "cotal_dm", { to: billing.name, text: "Order 17", replyTo: replyId });
    turn.end("I have told it the order.");
    await billing.reply("paid");
    (await lead.nextTurn()).end("It is paid.");
    expect(await answer()).toBe("It is paid.");
  });

  test("with a schema, cotal_answer is refused until the replies are read or cancelled", async () => {
    const { answer, billing, shipping, turn } = await begin({ schema: { paid: "boolean" } });
    await call(lead, "cotal_dm", { to: billing.name, text: "paid?" });
    const { id } = await call(lead, "cotal_dm", { to: shipping.name, text: "sent?" });
    turn.end("I have asked.");
    await billing.reply("paid");
    const second = await lead.nextTurn();
    expect(lastLine(second).schema).toEqual({ paid: "boolean" });
    expect(await call(lead, "cotal_answer", { value: { paid: true } })).toMatchObject({
      message: expect.stringContaining(id),
    });
    expect(await call(lead, "cotal_request", { id, cancel: true })).toMatchObject({ state: "cancelled" });
    expect((await lead.tool("cotal_answer", { value: { paid: true } })).ok).toBe(true);
    second.end();
    expect(await answer()).toEqual({ paid: true });
  });

  test("cotal_yield cancels its open requests, but a message still reaches its peer", async () => {
    const { answer, caller, billing, shipping, turn } = await begin();
    await call(lead, "cotal_request", { agent: billing.name, text: "paid?" });
    await call(lead, "cotal_dm", { to: shipping.name, text: "send it" });
    await lead.tool("cotal_yield", { status: "done", note: "It is on its way." });
    turn.end();
    expect(await answer()).toBe("It is on its way.");
    await whenAborted((await billing.session.requests.begin(await billing.next())).signal);
    expect((await shipping.session.requests.begin(await shipping.next())).signal.aborted).toBe(false);
    await expectNoOtherTurn(lead, caller.session);
  });

  test.each(["in its turn", "between turns"])("a cancellation %s stops the peer, and starts no turn", async (when) => {
    const { answer, cancel, caller, billing, turn } = await begin();
    await call(lead, "cotal_request", { agent: billing.name, text: "refund" });
    const question = await billing.next();
    const { signal } = await billing.session.requests.begin(question);
    if (when === "between turns") await (turn.end("I have asked."), isIdle(lead));
    expect(signal.aborted).toBe(false);
    await cancel();
    await whenAborted(signal);
    expect(await answer()).toMatch(/^cancelled/);
    await billing.session.dm(lead.id, "refunded anyway", { replyTo: question.id });
    await expect.poll(lead.log, POLL).toContain(`from ${billing.id}`);
    await expectNoOtherTurn(lead, caller.session);
  });

  test("it still waits after its runner is killed, and reads a reply that came meanwhile", async () => {
    const agent = await startLead();
    const { answer, billing, shipping, turn } = await begin({}, agent);
    for (const peer of [billing, shipping]) await call(agent, "cotal_dm", { to: peer.name, text: "well?" });
    turn.end("I have asked.");
    await expect.poll(() => agent.runner.status(), POLL).toMatchObject({ state: "idle", turns: 1 });
    process.kill(agent.runner.identity.pid, "SIGKILL");
    await billing.reply("paid");
    await agent.restart();
    const result = answer();
    const second = await agent.nextTurn();
    expect(lastLine(second).text).toBe("paid");
    second.end("One more.");
    await shipping.reply("sent");
    (await agent.nextTurn()).end("Paid and sent.");
    expect(await result).toBe("Paid and sent.");
  });

  test("a turn that is repeated after a crash does not ask its peer again", async () => {
    const agent = await startLead(WAITING, { peerWaitMs: 50 });
    const { answer, billing } = await begin({}, agent);
    const ask = () => call(agent, "cotal_request", { agent: billing.name, text: "refund" });
    const { id } = await ask();
    process.kill(agent.runner.identity.pid, "SIGKILL");
    await agent.restart();
    const result = answer();
    const again = await agent.nextTurn();
    expect(await ask()).toMatchObject({ id });
    again.end("I have asked.");
    await billing.reply("refunded");
    (await agent.nextTurn()).end("Refunded.");
    expect([await result, billing.items]).toEqual(["Refunded.", []]);
  });

  test("after a crash just before it stores a child, the reply starts no turn, and asking again finds it", async () => {
    const agent = await startLead();
    const { answer, caller, billing } = await begin({}, agent);
    const ask = () => call(agent, "cotal_request", { role: billing.name, text: "refund" });
    process.kill(space.delivery.pid(), "SIGSTOP");
    void ask().catch(() => undefined);
    const whileSending = await vi
      .waitUntil(() => /"unneededChildren":\["req_/.test(savedState(agent)) && savedState(agent), POLL)
      .finally(() => process.kill(space.delivery.pid(), "SIGCONT"));
    const question = await billing.next();
    process.kill(agent.runner.identity.pid, "SIGKILL");
    await agent.runner.exited;
    replaceSavedState(agent, whileSending);

    await billing.session.dm(agent.id, "refunded", { replyTo: question.id });
    await agent.restart();
    const result = answer();
    const again = await agent.nextTurn();
    // If the broker has given the reply to the dead runner's last pull, it delivers it again after a minute.
    await expect.poll(agent.log, { timeout: 120_000 }).toContain(`Set aside the reply from ${billing.id}`);
    again.end((await ask()).text);
    expect([await result, billing.items]).toEqual(["refunded", []]);
    await expectNoOtherTurn(agent, caller.session);
  });

  test("it fails if its conversation is lost while it waits", async () => {
    const agent = await startLead();
    const { answer, billing, turn } = await begin({}, agent);
    await call(agent, "cotal_dm", { to: billing.name, text: "paid?" });
    turn.end("I have asked.");
    await expect.poll(() => agent.runner.status(), POLL).toMatchObject({ state: "idle", turns: 1 });
    await agent.runner.stop();
    await agent.restart({ fresh: true });
    const result = answer();
    await billing.reply("paid");
    (await agent.nextTurn()).end("What is this about?");
    expect(await result).toMatch(/^failed: .*lost its conversation/);
  });

  test("it learns that a peer's reply is not accepted", async () => {
    const { answer, turn } = await begin();
    const stranger = await space.sessions.minted({ owner: "other", actor: `stranger${(count += 1)}` });
    onTestFinished(() => stranger.close());
    stranger.onRequest(() => "foreign text");
    await call(lead, "cotal_dm", { to: stranger.me.id, text: "paid?" });
    turn.end("I have asked.");
    const notice = await lead.nextTurn();
    expect(lastLine(notice)).toMatchObject({ kind: "notice", state: "failed" });
    expect(notice.text).not.toContain("foreign text");
    notice.end("I cannot tell.");
    expect(await answer()).toBe("I cannot tell.");
  });
});

test("a question is not sent if its turn is cancelled while the peer's name is looked up", async () => {
  const [lead, caller, billing] = await Promise.all([startLead({}), client(), client()]);
  await billing.session.close();
  const { answer } = await CALLERS.request(lead, caller.session);
  await lead.nextTurn();
  process.kill(space.delivery.pid(), "SIGSTOP");
  onTestFinished(() => void process.kill(space.delivery.pid(), "SIGCONT"));
  const asking = call(lead, "cotal_dm", { to: billing.name, text: "refund" });
  // The runner answers a later call on the same connection only after it has started on this one.
  await lead.tool("cotal_inbox", {});
  await lead.runner.call("interrupt", {});
  await isIdle(lead);
  process.kill(space.delivery.pid(), "SIGCONT");

  expect(await asking).toMatchObject({ message: expect.stringContaining("nothing was sent") });
  expect(await answer()).toMatch(/^failed/);
});

test("a runner that dies just after it has answered does not cancel what it has handed over", async () => {
  const [lead, caller, shipping] = await Promise.all([startLead({}, { thanksMs: 200 }), client(), client()]);
  const { answer } = await CALLERS.request(lead, caller.session);
  const turn = await lead.nextTurn();
  await call(lead, "cotal_dm", { to: shipping.name, text: "send it" });
  const beforeAnswer = savedState(lead);
  await lead.tool("cotal_yield", { status: "done", note: "It is on its way." });
  turn.end();
  expect(await answer()).toBe("It is on its way.");
  process.kill(lead.runner.identity.pid, "SIGKILL");
  await lead.runner.exited;
  replaceSavedState(lead, beforeAnswer);

  await lead.restart();

  await expect.poll(() => JSON.parse(savedState(lead)).parents, POLL).toEqual([]);
  await expectNoOtherTurn(lead, caller.session);
  expect((await shipping.session.requests.begin(await shipping.next())).signal.aborted).toBe(false);
});

test("an agent that is retired while it waits fails its request, frees the thread and stops the peer", async () => {
  const [lead, caller, billing] = await Promise.all([startLead({ role: "retiring" }), client(), client()]);
  const send = (text: string) => caller.session.request({ role: "retiring" }, text, { thread: "t" });
  const [request, followUp] = [await send("work"), await send("more")];
  const turn = await lead.nextTurn();
  await call(lead, "cotal_dm", { to: billing.name, text: "refund" });
  turn.end("I have asked.");
  const { signal } = await billing.session.requests.begin(await billing.next());
  await expect.poll(() => lead.runner.status(), POLL).toMatchObject({ state: "idle", turns: 1 });
  expect(await lead.runner.call("prepareStandby", { mayEndProcesses: true })).toBeNull();
  await lead.runner.call("pause", {});
  await lead.runner.stop({ retire: true });
  expect(await request.result()).toMatchObject({
    state: "failed",
    text: expect.stringMatching(/waited for its peers.*retired/),
  });
  await whenAborted(signal);
  const successor = await space.sessions.minted({ owner: OWNER, actor: "successor", role: "retiring" });
  onTestFinished(() => successor.close());
  successor.onRequest(({ text }) => text);
  expect(await followUp.result()).toMatchObject({ state: "answered", text: "more" });
});

test.each(["request", "message"])("a slow reply still answers a %s after 130 other delegations", async (kind) => {
  const lead = await startLead({ maxTurnsPerHour: 1000 });
  const [caller, other, approver, billing] = await Promise.all([client(), client(), client(), client()]);
  const request = kind === "request" ? await caller.session.request({ agent: lead.id }, "work") : undefined;
  if (request === undefined) await caller.session.dm(lead.id, "work");
  const first = await lead.nextTurn();
  await call(lead, "cotal_dm", { to: approver.id, text: "approve?" });
  first.end();
  await other.session.dm(lead.id, "other work");
  const second = await lead.nextTurn();
  for (let index = 0; index < 130; index += 1) await call(lead, "cotal_dm", { to: billing.id, text: `${index}` });
  second.end();
  await approver.reply("yes");
  (await lead.nextTurn()).end("Approved.");
  await expect.poll(() => caller.items.at(-1)?.text, POLL).toBe("Approved.");
  expect((await request?.result())?.state).toBe(kind === "request" ? "answered" : undefined);
});

test("two agents that keep waiting for each other in cotal_request both answer", async () => {
  const agents = await Promise.all([0, 1].map(() => startLead(WAITING, { peerWaitMs: 100 })));
  const caller = await client();
  const requests = await Promise.all(agents.map(({ id }) => caller.session.request({ agent: id }, "ask the other")));
  const firstTurns = await Promise.all(agents.map((agent) => agent.nextTurn()));
  const play = async (own: number) => {
    const agent = agents[own];
    let result = await call(agent, "cotal_request", { agent: agents[1 - own].id, text: "ping" });
    // The model ignores the advice to end its turn.
    while (agent.cancels() === 0 && result.state !== "answered")
      result = await call(agent, "cotal_request", { id: result.id });
    if (agent.cancels() === 0) firstTurns[own].end(`It says ${result.text}`);
    for (;;) {
      const turn = await agent.nextTurn();
      turn.end(lastLine(turn).text === "ping" ? "pong" : `It says ${lastLine(turn).text}`);
    }
  };
  for (const own of [0, 1]) void play(own);
  for (const request of requests) expect(await request.result()).toMatchObject({ text: "It says pong" });
});

test("a result has the tokens of all turns and peers, also after a cancellation", async () => {
  const [lead, peer, caller] = await Promise.all([startLead(), startLead(), client()]);
  for (const isCancelled of [false, true]) {
    const request = await caller.session.request({ agent: lead.id }, "work");
    const turn = await lead.nextTurn();
    await call(lead, "cotal_dm", { to: peer.id, text: "well?" });
    turn.end("I have asked.", 100);
    const peersTurn = await peer.nextTurn();
    if (isCancelled) await isIdle(lead).then(request.cancel);
    else {
      peersTurn.end("yes", 20);
      (await lead.nextTurn()).end("Yes.", 3);
    }
    const expected = { requests: 2, tokens: isCancelled ? 100 : 123, unreported: { tokens: isCancelled ? 1 : 0 } };
    await expect.poll(async () => (await request.result()).usage, POLL).toMatchObject(expected);
  }
});

describe("an agent with threads", () => {
  const SCRIPTED = { agent: "scripted", command: undefined };

  test("cannot call the commands that would show it other threads", async () => {
    const [lead, shared, caller] = await Promise.all([
      startLead(SCRIPTED),
      startLead({ ...SCRIPTED, conversations: "shared" }),
      client(),
    ]);
    const invoke = async ({ id }, command) =>
      (await (await caller.session.request({ agent: id }, `invoke ${command} {}`)).result()).text;
    for (const command of ["delivery own-dms", "delivery request", "delivery file-read", "auth whoami"])
      expect(await invoke(lead, command)).toMatch(/permission-denied.*could show it other threads/);
    expect(await invoke(shared, "delivery own-dms")).not.toContain("other threads");
  });
});
