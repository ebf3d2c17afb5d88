/** `agent: a2a`, with real runners and a server on the official JavaScript SDK. */
import { randomBytes } from "node:crypto";
import { Readable } from "node:stream";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import type { Session } from "../../../shared/sdk/index.ts";
import { OWNER, type Runners, runnersOf } from "../../support/agents/runners.ts";
import { matching } from "../../support/programs/cli.ts";
import { take } from "../../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { startA2aServer } from "./server.ts";

const POLL = { timeout: 30_000 };
const TOKEN = "a-value-for-one-origin";
const failedWith = (pattern: RegExp) => ({ state: "failed", text: matching(pattern) });

let space: TestSpace;
let runners: Runners;
let allowed: Awaited<ReturnType<typeof startA2aServer>>;
let count = 0;

beforeAll(async () => {
  [space, allowed] = await Promise.all([startSpace(), startA2aServer()]);
  runners = runnersOf(space, { ...process.env, ORDERS: TOKEN, COTAL_MANAGER_A2A_ORIGINS: allowed.url });
});
afterAll(async () => {
  await runners.stopAll();
  allowed.stop();
  await space.stop();
});

async function start(serverOptions = {}, persona = {}) {
  const server = await startA2aServer(serverOptions);
  const role = `agent${(count += 1)}`;
  const agent = await runners.start(role, { agent: "a2a", command: undefined, url: server.url, role, ...persona });
  const ann: Session = await space.sessions.minted({ owner: OWNER, actor: `ann${count}` });
  onTestFinished(async () => {
    await Promise.all([agent.runner.stop(), ann.close()]).finally(server.stop);
  });
  const send = (text: string, options = {}) => ann.request({ role }, text, options);
  return { server, agent, ann, send, ask: async (text: string, options = {}) => (await send(text, options)).result() };
}

describe.each([true, false])("a server whose streaming is %s", (streaming) => {
  test("takes messages, requests and workflow turns, with threads, questions and files", async () => {
    const { agent, ann, ask, server } = await start({ streaming });
    await ann.dm(agent.id, "plain");
    expect(await take(ann, 1)).toMatchObject([{ text: "plain;" }]);
    expect((await ann.roster()).find(({ id }) => id === agent.id).skills).toEqual(server.card.skills);
    expect(agent.runner.status().warning).toBeUndefined();

    for (const [thread, text] of [
      ["a", "a;"],
      ["b", "b;"],
      ["a", "a;a;"],
    ])
      expect(await ask(thread, { thread })).toMatchObject({ state: "answered", text, conversationLost: false });
    expect(await ask("question", { thread: "q" })).toMatchObject({ state: "needs-input", text: "Which order?" });
    expect(await ask("17", { thread: "q" })).toMatchObject({ state: "answered", text: "continued with 17" });
    expect(await ask("order 17", { schema: { order: "number" } })).toMatchObject({ value: { order: 17 } });
    expect(await ask("fail")).toMatchObject(failedWith(/out of paper/));
    expect(server.seen.executions.filter((text) => text === "fail")).toHaveLength(1);
    expect((await ask("é".repeat(40_000))).text).toBe(`${"é".repeat(40_000)};`);
    expect(await ask("é".repeat(120_000))).toMatchObject(failedWith(/over 230 KiB/));

    const content = randomBytes(5_000_000);
    const { files } = await ask("copy", { files: [{ name: "in.bin", content }] });
    expect(content.equals(await ann.files.read(files[0]))).toBe(true);

    const turn = (prompt: string) => agent.runner.call("turn", { id: prompt, from: `${OWNER}.run`, prompt });
    expect(await turn("question")).toMatchObject({ status: "blocked", questions: [{ text: "Which order?" }] });
    expect(await turn("18")).toMatchObject({ status: "done", note: "continued with 18" });
  });

  test("has its task cancelled, and followed by the next runner after a crash", async () => {
    const { agent, ann, server } = await start({ streaming });
    const hold = () => untilWorking(ann.request({ agent: agent.id }, "hold"));
    await (await hold()).cancel();
    await expect.poll(() => server.seen.cancels, POLL).toBe(1);

    const request = await hold();
    process.kill(agent.runner.identity.pid, "SIGKILL");
    await agent.restart();
    server.release();
    expect(await request.result()).toMatchObject({ state: "answered", text: "Working, done" });
    expect(server.seen.executions).toEqual(["hold", "hold"]);
  });
});

async function untilWorking(sending: ReturnType<Session["request"]>) {
  const request = await sending;
  for await (const { text } of request.stream()) if (text === "Working") break;
  return request;
}

test("the next runner cancels the tasks of requests that ended while it was down, and no other", async () => {
  const { agent, ann, send, server } = await start();
  const direct = () => ann.request({ agent: agent.id }, "hold");
  const [kept, ...ended] = await Promise.all([direct(), direct(), send("hold")].map(untilWorking));
  process.kill(agent.runner.identity.pid, "SIGKILL");
  for (const request of ended) await request.cancel();
  await agent.restart();
  await expect.poll(() => server.seen.cancels, POLL).toBe(2);
  server.release();
  expect(await kept.result()).toMatchObject({ state: "answered", text: "Working, done" });
  expect(server.seen).toMatchObject({ cancels: 2, executions: ["hold", "hold", "hold"] });
});

test("a cancellation is repeated after the server's outage, and retiring the agent cancels its tasks", async () => {
  const { agent, send, server } = await start();
  const [request] = await Promise.all([send("hold"), send("hold")].map(untilWorking));
  server.hooks.intercept = (_request, _body, response) => Boolean(response.writeHead(503).end());
  await request.cancel();
  await expect.poll(agent.log, POLL).toContain("Its task may still be running");
  server.hooks.intercept = undefined;
  await expect.poll(() => server.seen.cancels, POLL).toBe(1);
  await agent.runner.stop({ retire: true });
  expect(server.seen.cancels).toBe(2);
});

test("requests wait while the server is down, and a forgotten task is sent again", async () => {
  const { agent, ask, send, server } = await start();
  const { thread } = await ask("before");
  const interrupted = await send("hold");
  await expect.poll(() => server.seen.executions, POLL).toContain("hold");
  server.stop();
  await expect
    .poll(agent.runner.status, POLL)
    .toMatchObject({ state: "paused", reason: matching(/is unavailable.*ECONNREFUSED/) });
  await agent.runner.stop();
  await agent.restart();
  const waiting = await send("after", { thread });
  expect([agent.runner.status(), await waiting.status()]).toMatchObject([{ state: "paused" }, { state: "waiting" }]);
  server.release();
  await server.restart();
  expect(await interrupted.result()).toMatchObject({ text: "Working, done" });
  expect(await waiting.result()).toMatchObject({ text: "after;", conversationLost: true });
});

test("a server that misbehaves fails only that request", async () => {
  const { ask, server } = await start({}, { stallTimeout: 8000, turnTimeout: 15_000 });
  const startStream = (response) => response.setHeader("content-type", "text/event-stream");
  const event = (body: string, text: string) => {
    const artifactUpdate = { taskId: "t", append: true, artifact: { artifactId: "a", parts: [{ text }] } };
    return `data: ${JSON.stringify({ jsonrpc: "2.0", id: JSON.parse(body).id, result: { artifactUpdate } })}\n\n`;
  };
  function* forever(chunk: string) {
    for (;;) yield chunk;
  }
  const drip = (response, body) => {
    const timer = setInterval(() => response.write(event(body, ".")), 50);
    startStream(response).on("close", () => clearInterval(timer));
  };
  const faults = {
    HANG: [() => undefined, /stallTimeout/],
    HTML: [(response) => response.end("<html>"), /Content-Type/],
    NOISE: [(response) => response.socket.end("not http\r\n\r\n"), /not HTTP/],
    GARBAGE: [(response) => startStream(response).end("data: {]\n\n"), /Failed to parse/],
    EMPTY: [(response) => startStream(response).end(), /neither a task nor a message/],
    FLOOD: [
      (response, body) => Readable.from(forever(event(body, "x".repeat(500_000)))).pipe(startStream(response)),
      /over 32 MiB/,
    ],
    DRIP: [drip, /turnTimeout/],
    RESET: [(response) => response.destroy(), /lost this request 3 times/],
  };
  server.hooks.intercept = (_, body, response) => {
    const name = Object.keys(faults).find((each) => body.includes(`"${each}"`));
    faults[name]?.[0](response, body);
    return name !== undefined;
  };
  const hanging = ask("HANG");
  const results = Promise.all([
    hanging,
    ...Object.keys(faults)
      .slice(1)
      .map((name) => ask(name)),
  ]);
  await expect.poll(() => server.seen.authorizations.length, POLL).toBeGreaterThan(8);
  expect(await Promise.race([ask("good"), hanging])).toMatchObject({ text: "good;" });
  expect(await results).toMatchObject(Object.values(faults).map(([, pattern]) => failedWith(pattern)));
});

test("only allowed origins are called, and only the server's own gets its credential", async () => {
  const other = await startA2aServer();
  onTestFinished(other.stop);
  const { agent, ann, ask, server } = await start({}, { headers: { Authorization: "Bearer ${ORDERS}" } });
  const { files } = await ask(`link ${allowed.url}/report.txt`);
  expect(String(await ann.files.read(files[0]))).toBe("a report");
  expect(await ask(`link ${other.url}/report.txt`)).toMatchObject({ files: [], text: matching(/was not fetched/) });

  const answerPosts = (respond) =>
    (server.hooks.intercept = ({ method }, _, response) => method === "POST" && Boolean(respond(response)));
  answerPosts((response) => response.writeHead(307, { location: allowed.url }).end());
  expect(await ask("moved")).toMatchObject({ text: "moved;" });
  answerPosts((response) => response.writeHead(307, { location: other.url }).end());
  expect(await ask("moved")).toMatchObject(failedWith(/not in COTAL_MANAGER_A2A_ORIGINS/));
  answerPosts((response) => response.writeHead(500).end(`rejected ${TOKEN}`));
  expect((await ask("echo")).text + agent.log()).toMatch(new RegExp(`^(?![^]*${TOKEN}).*rejected`));

  server.card.supportedInterfaces[0].url = other.url.replace("127.0.0.1", "127.0.0.2");
  await agent.runner.stop();
  await agent.restart();
  expect(agent.runner.status()).toMatchObject({ state: "paused", reason: matching(/127.0.0.2.*not in/) });
  expect([server, allowed, other].map(({ seen }) => [...new Set(seen.authorizations)])).toEqual([
    [`Bearer ${TOKEN}`],
    [undefined],
    [],
  ]);
});
