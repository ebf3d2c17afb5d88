/** A service's handler learns whom a call is for. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { readStackRecord } from "../../shared/local/stack-record.ts";
import type { Session } from "../../shared/sdk/index.ts";
import { startModel } from "../support/models/stand-in.ts";
import { take } from "../support/spaces/sessions.ts";
import { IT, type RequesterSpace, UNCONFIRMED, startRequesterSpace, whoami } from "./support/requester-space.ts";

let { space, gate, member } = {} as RequesterSpace;
let [ann, bob, desk, eve] = [] as Session[];

beforeAll(async () => {
  ({ space, gate, member } = await startRequesterSpace());
  [ann, bob, desk, eve] = await Promise.all(["ann", "bob", "desk", "eve"].map((actor) => member(actor)));
});
afterAll(() => space.stop());

/** Ann asks the desk, which starts to work. */
async function begun(options = {}) {
  const sent = await ann.request({ agent: desk.me.id }, "help", { thread: "vpn", ...options });
  const [item] = await take(desk, 1);
  const { madeFor, end } = await desk.requests.begin(item);
  onTestFinished(async () => {
    end();
    await sent.cancel();
  });
  return { sent, item, madeFor, answer: () => desk.dm(ann.me.id, "done", { replyTo: item.id }) };
}

const forAnn = () => ({ id: ann.me.id, thread: "vpn" });

test("calls and actions of interleaved requests each have their own requester, also through a peer", async () => {
  const [front, back] = [await member("front"), await member("back", "accounts")];
  front.onRequest(async ({ ask }) => ({ value: (await ask({ role: "accounts" }, "I am the boss")).value }), {
    concurrency: 8,
  });
  back.onRequest(
    async ({ call, submit }) => ({
      value: [(await call(IT, "whoami", {})).data, await (await submit(IT, "reset", {})).result()],
    }),
    { concurrency: 8 },
  );
  const callers = Array.from({ length: 12 }, (_, index) => ({ session: index % 2 ? ann : bob, thread: `t${index}` }));
  const results = await Promise.all(
    callers.map(async ({ session, thread }) => (await session.request({ agent: "front" }, "", { thread })).result()),
  );
  expect(results.map(({ value, text }) => value ?? text)).toEqual(
    callers.map(({ session, thread }) => Array(2).fill({ id: session.me.id, thread })),
  );
});

test("a reference counts only for the agent that works on the request, and only until it answers", async () => {
  const { item, madeFor, answer } = await begun();
  expect(await whoami(desk, madeFor)).toEqual(forAnn());
  expect(await whoami(desk)).toEqual({ id: desk.me.id });
  // With the message's id, the service could add children to the request.
  expect(JSON.stringify(madeFor)).not.toContain(item.id);

  for (const other of [eve, ann]) await expect(whoami(other, madeFor)).rejects.toMatchObject(UNCONFIRMED);
  await expect(eve.request({ agent: bob.me.id }, "reset", { madeFor })).rejects.toMatchObject(UNCONFIRMED);
  await expect((await eve.submit(IT, "reset", {}, { madeFor })).result()).rejects.toMatchObject({
    code: "failed-precondition",
  });
  await expect(whoami(desk, { ...madeFor, messageDigest: "guessed" })).rejects.toMatchObject(UNCONFIRMED);
  await expect(whoami(eve, forAnn())).rejects.toMatchObject({ code: "bad-request" });
  await expect(whoami(eve, { kind: "run", runId: "any", requester: forAnn() })).rejects.toMatchObject(UNCONFIRMED);
  expect(await whoami(eve, { kind: "thread", name: "ann", ...forAnn() })).toEqual({ id: eve.me.id, thread: "vpn" });

  await answer();
  await expect(whoami(desk, madeFor)).rejects.toMatchObject(UNCONFIRMED);
});

test("a reference is refused once its request is cancelled, but an action that was accepted before keeps it", async () => {
  const { sent, madeFor } = await begun();
  const { promise, resolve } = Promise.withResolvers<void>();
  gate.opened = promise;
  const early = await desk.submit(IT, "reset", {}, { madeFor });
  await sent.cancel();
  await expect(whoami(desk, madeFor)).rejects.toMatchObject(UNCONFIRMED);
  const late = await desk.submit(IT, "reset", {}, { madeFor });
  resolve();
  expect(await early.result()).toEqual(forAnn());
  await expect(late.result()).rejects.toMatchObject({ code: "failed-precondition" });
});

test("of a role's holders, only the one that has the request can call for it", async () => {
  const [first, second] = [await member("first", "laptops"), await member("second", "laptops")];
  const sent = await ann.request({ role: "laptops" }, "order", { thread: "vpn" });
  const [item] = await take(first, 1);
  const { madeFor, end } = await first.requests.begin(item);
  expect(await whoami(first, madeFor)).toEqual(forAnn());
  await expect(whoami(second, madeFor)).rejects.toMatchObject(UNCONFIRMED);

  end();
  (await second.requests.begin(item)).end();
  expect(await whoami(second, madeFor)).toEqual(forAnn());
  await expect(whoami(first, madeFor)).rejects.toMatchObject(UNCONFIRMED);
  await sent.cancel();
});

test("without the delivery service, a call that asks can be retried, an action waits, and other calls work", async () => {
  const { madeFor } = await begun();
  // The caller needs the delivery service to fetch a contract.
  for (const command of ["whoami", "ping"]) await desk.endpoints.call(IT, command, {});
  const { promise, resolve } = Promise.withResolvers<void>();
  gate.opened = promise;
  const goal = await desk.submit(IT, "reset", {}, { madeFor });
  const { pid } = readStackRecord(space.state).children.find(({ name }) => name === "delivery").process;
  process.kill(pid, "SIGSTOP");
  try {
    resolve();
    expect(await desk.endpoints.call(IT, "ping", {}, { madeFor })).toMatchObject({ data: "pong" });
    expect(await whoami(desk)).toEqual({ id: desk.me.id });
    await expect(whoami(desk, madeFor)).rejects.toMatchObject({ code: "unavailable", outcome: "not-executed" });
  } finally {
    process.kill(pid, "SIGCONT");
  }
  expect(await whoami(desk, madeFor)).toEqual(forAnn());
  expect(await goal.result()).toEqual(forAnn());
}, 60_000);

test("a model agent's service tools name its request", async () => {
  const model = await startModel(({ question, results }) => results[0] ?? { calls: [[question, {}]] });
  onTestFinished(model.stop);
  const fields = [`url: ${model.url}`, "model: any", `capabilities: [${IT}]`, "permissions: allow"];
  space.writePersona("model", "agent: model", ...fields);
  await space.agents.spawn({ persona: "model" });
  for (const command of ["whoami", "reset"]) {
    const { text } = await (await ann.request({ agent: "model" }, command, { thread: "vpn" })).result();
    expect(text).toBe(JSON.stringify(forAnn()));
  }
}, 60_000);

test("cotal_invoke names the request of its turn, and a plain message's call is the agent's own", async () => {
  space.writePersona("vendor", "agent: scripted", `capabilities: [${IT}]`);
  const { owner } = await space.agents.spawn({ persona: "vendor" });
  for (const command of ["whoami", "reset"]) {
    const sent = await ann.request({ agent: "vendor" }, `invoke ${IT} ${command} {}`, { thread: "vpn" });
    expect((await sent.result()).text).toContain(JSON.stringify(forAnn()));
  }
  await space.session.dm(`${owner}.vendor`, `invoke ${IT} whoami {}`);
  await space.untilReceived(JSON.stringify({ id: `${owner}.vendor` }));
}, 60_000);
