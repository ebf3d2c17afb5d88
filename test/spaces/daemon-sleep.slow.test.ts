/** The daemons stop while the only space sleeps, and every kind of use starts them. Each test builds on those before it. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { utimesSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { findIdleSpaces } from "../../launcher/stack/open-work.ts";
import { watchDenials } from "../../shared/core/broker/connection/denials.ts";
import { createCaller } from "../../shared/endpoints/client/caller.ts";
import { isAlive } from "../../shared/daemon/process/process-identity.ts";
import { signedIn } from "../../shared/local/signed-in.ts";
import { SLEEP_AFTER_MS } from "../../shared/local/space-use.ts";
import { runningStack } from "../../shared/local/stack-record.ts";
import { launcherPaths } from "../../shared/local/state-folder.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { cli, textsOf, withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, createLocalSpace } from "../support/spaces/local-space.ts";

vi.setConfig({ testTimeout: 240_000, hookTimeout: 240_000 });

const POLL = { timeout: 90_000, interval: 100 };
const DAEMONS = ["auth", "delivery", "manager", "provisioner", "workflow"];
let space: LocalSpace;

beforeAll(async () => {
  space = await createLocalSpace();
  await space.up([withDaemons("manager", "workflow")], { COTAL_MANAGER_WORKSPACE: space.root });
});
afterAll(() => space.stop());

const children = () => runningStack(space.state).children;
const running = (): string[] =>
  children()
    .map(({ name }) => name)
    .filter((name) => DAEMONS.includes(name))
    .toSorted();

async function fallAsleep(...spaces: string[]): Promise<void> {
  const before = children().filter(({ name }) => DAEMONS.includes(name));
  const past = new Date(Date.now() - SLEEP_AFTER_MS - 1000);
  for (const name of ["main", ...spaces]) utimesSync(launcherPaths(space.state).used(name), past, past);
  await expect.poll(() => before.some((child) => isAlive(child.process)), POLL).toBe(false);
  await expect.poll(running, POLL).toEqual([]);
}

const isIdle = async (): Promise<boolean> => {
  const options = { state: space.state, report: () => undefined, signal: new AbortController().signal };
  return (await findIdleSpaces(options, space.url, ["main"])).length === 1;
};

test("status reports no fault and wakes nothing, and a command finds its messages", async () => {
  await space.json("send", "general", "before", "--as", "alice");
  await fallAsleep();
  const status = await space.run("status");
  expect([status.code, status.out, running()]).toEqual([0, expect.stringMatching(/workflow +sleeping/), []]);
  expect([textsOf(await space.json("history", "general")), running()]).toEqual([["before"], DAEMONS]);
});

test("doctor finds no fault", async () => {
  const problems = async () => (await space.run("doctor", "--json")).items().filter(({ level }) => level === "error");
  await fallAsleep();
  expect([await problems(), running()]).toEqual([[], DAEMONS]);
});

test("a first run waits for the workflow host", async () => {
  writeFileSync(join(space.root, "sum.js"), "cotal.output(1 + 2);");
  await fallAsleep();
  expect(await space.run("run", "start", join(space.root, "sum.js"))).toMatchObject({ code: 0 });
});

test("a request with the operator's credential is held until the daemons run", async () => {
  await fallAsleep();
  const connection = await space.open(space.operator());
  onTestFinished(() => connection.close());
  const { nc, inboxPrefix } = connection;
  const caller = space.operator().view;
  const call = createCaller({
    nc,
    inboxPrefix,
    space: "main",
    caller,
    name: "test",
    denials: watchDenials(nc),
    random: randomBytes,
  });
  expect(await call("delivery", "channels", {}, { deadlineMs: 60_000 })).toHaveProperty("data");
});

test("a program wakes them, and keeps them awake although it is the person's own actor, unlike the notifier", async () => {
  const receiver = createServer((_, response) => response.end());
  const port = await freePort();
  await once(receiver.listen(port, "127.0.0.1"), "listening");
  onTestFinished(() => void receiver.close());
  const set = await cli(["notify", "set", "--state", space.state], { input: `http://127.0.0.1:${port}/` });
  expect(set.code).toBe(0);
  await expect.poll(async () => (await space.run("notify", "status")).code, POLL).toBe(0);
  await fallAsleep();
  const session = await space.sessions.own({ credentials: signedIn({ actor: "cli", state: space.state }) });
  expect([running(), await isIdle()]).toEqual([DAEMONS, false]);
  await session.close();
  await space.json("notify", "delete");
});

test("a new space starts them, and they stop again when it sleeps too", async () => {
  await fallAsleep();
  await space.json("space", "add", "lab");
  expect([running(), runningStack(space.state).sleeping]).toEqual([DAEMONS, ["main"]]);
  await fallAsleep("lab");
});

test("cotal down and cotal up work while they sleep", async () => {
  await space.json("down");
  await space.up();
  expect(textsOf(await space.json("history", "general"))).toEqual(["before"]);
});
