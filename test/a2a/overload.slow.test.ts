/** Bursts of large calls, and many open ones, at a server with its default limits. */
import { randomBytes } from "node:crypto";
import { setImmediate } from "node:timers/promises";
import { afterAll, beforeAll, beforeEach, expect, test, vi } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { KIB } from "../support/sized-inputs.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";
import { expectWithinLimit } from "../support/spaces/memory.ts";
import { askBody, postMcp } from "./mcp-support.ts";
import { clientOf, issueToken, messageOf } from "./support.ts";

const POLL = { timeout: 120_000 };
const CALLERS = ["one", "two", "three", "four"];
const REFUSED = { httpStatus: 429, message: expect.stringContaining("has not read this call") };

let space: LocalSpace;
const tokens: string[] = [];

beforeAll(async () => {
  space = await startLocalSpace(withDaemons("a2a"));
  for (const caller of CALLERS) tokens.push(await issueToken(space, caller, "--a2a-only"));
});
afterAll(() => space.stop());

// A burst leaves many idle connections. While this process is busy, the server can close one just as `fetch` reuses it.
beforeEach(() => {
  const realFetch = fetch;
  const closing = vi.spyOn(globalThis, "fetch").mockImplementation((input, init) => {
    const headers = new Headers(init?.headers);
    headers.set("connection", "close");
    return realFetch(input, { ...init, headers });
  });
  return () => closing.mockRestore();
});

/** Publishes a role of the same name. `serve` starts its holder, and returns the labels that it has answered. */
async function publish(name: string) {
  await space.json("actor", "grant", name, "--role", name);
  const [{ url }] = await space.json("agent", "publish", name, "--role", name, "--caller", CALLERS.join(), "--mcp");
  const serve = async () => {
    const session = await space.sessions.own({
      credentials: signedIn({ actor: name, state: space.state }),
      role: name,
    });
    const labels: string[] = [];
    session.onRequest(async ({ text }) => (labels.push(text.split(" ")[0]), "done"), { concurrency: 16 });
    return labels;
  };
  const stored = async () => {
    const pages = await Promise.all(tokens.map((token) => clientOf(url, token).call("ListTasks", { pageSize: 1 })));
    return pages.reduce((sum, { totalSize = 0 }) => sum + totalSize, 0);
  };
  return { url, serve, stored, client: (n: number) => clientOf(url, tokens[n % tokens.length]) };
}

const withFile = (label: string, raw: string) => messageOf("", { parts: [{ text: label }, { filename: "f", raw }] });

/**
 * Starts 200 calls, one in each turn of the event loop. Encoding all their bodies at once blocks a busy machine for
 * longer than the server waits for a new connection's headers.
 */
async function burst(call: (n: number) => Promise<object>) {
  const calls = [];
  for (let n = 0; n < 200; n += 1) {
    calls.push(call(n));
    await setImmediate();
  }
  return Promise.all(calls);
}

function expectDaemonsWithinLimits(): void {
  for (const name of ["a2a", "delivery"] as const) expectWithinLimit(name, space.pid(name));
}

test("of 200 calls with 700 KB files, each is answered or refused unread", async () => {
  const { serve, client, stored } = await publish("files");
  const answered = await serve();
  const raw = randomBytes(700_000).toString("base64");

  const replies = await burst((n) => client(n).send(withFile(String(n), raw)));

  const accepted = replies.flatMap((reply, n) => (reply.status?.state === "TASK_STATE_COMPLETED" ? [String(n)] : []));
  const others = replies.filter((_, n) => !accepted.includes(String(n)));
  expect(others).toEqual(others.map(() => REFUSED));
  expect(others.length).toBeGreaterThan(0);
  expect(accepted.length).toBeGreaterThan(0);
  expect(answered.toSorted()).toEqual(accepted.toSorted());
  expect(await stored()).toBe(accepted.length);
  expectDaemonsWithinLimits();
}, 180_000);

test("of 200 MCP calls of 200 KiB, each gets an id or is refused unread", async () => {
  const { url, serve, stored } = await publish("texts");
  const answered = await serve();
  const call = async (n: number) => {
    const reply = await postMcp(url, tokens[n % tokens.length], askBody({ text: `${n} ${"x".repeat(200 * KIB)}` }));
    if (!reply.ok) return { httpStatus: reply.status, message: (await reply.json()).message };
    const { result } = JSON.parse(/^data: (.*)$/m.exec(await reply.text())[1]);
    return JSON.parse(result.content[0].text);
  };

  const replies = await burst(call);

  const accepted = replies.flatMap(({ id }, n) => (id === undefined ? [] : [String(n)]));
  const others = replies.filter(({ id }) => id === undefined);
  expect(others).toEqual(others.map(() => REFUSED));
  expect(others.length).toBeGreaterThan(0);
  expect(accepted.length).toBeGreaterThan(0);
  await expect.poll(() => answered.toSorted(), POLL).toEqual(accepted.toSorted());
  expect(await stored()).toBe(accepted.length);
  expectDaemonsWithinLimits();
}, 180_000);

test("calls that wait at one publication say why, and block no other", async () => {
  const [stuck, other] = [await publish("stuck"), await publish("other")];
  await other.serve();
  const stream = stuck.client(0).stream(messageOf("why"));
  await stream.next();
  const reason = {
    status: { message: { parts: [{ content: { value: "nobody has its role, so it waits for the first holder" } }] } },
  };
  expect((await stream.next()).value).toMatchObject(reason);
  await stream.return(undefined);

  // Together they have several times the bytes that the server may hold.
  const raw = randomBytes(700_000).toString("base64");
  const waiting = [];
  for (let n = 0; n < 64; n += 1) {
    const stream = stuck.client(1).stream(withFile(String(n), raw));
    await stream.next();
    waiting.push(stream);
  }
  expect(await stuck.client(1).send(messageOf("more"))).toMatchObject({ message: "too many calls are open" });
  expect(await other.client(1).send(withFile("other", raw))).toMatchObject({
    status: { state: "TASK_STATE_COMPLETED" },
  });
  expectDaemonsWithinLimits();
  await Promise.all(waiting.map((stream) => stream.return(undefined)));
}, 180_000);
