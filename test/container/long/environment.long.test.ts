/** An agent in a Docker container of its own, in a local space. The tests must run in order. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from "vitest";
import { Bucket } from "../../../shared/core/broker/storage/bucket.ts";
import { cli, matching } from "../../support/cli.ts";
import { type ManagedSpace, personaText, startManagedSpace } from "../../support/managed-space.ts";
import { connectStoreObserver } from "../../support/store-observer.ts";

vi.setConfig({ testTimeout: 300_000, hookTimeout: 900_000 });

/** Set it to test an existing image instead of building one. */
const PREBUILT = process.env["COTAL_IMAGE"];
const IMAGE = PREBUILT ?? "cotal:test-environment";
const POLL = { timeout: 120_000, interval: 1000 };

let space: ManagedSpace;
beforeAll(async () => {
  if (PREBUILT === undefined) await execa`docker build --quiet --tag ${IMAGE} ${join(import.meta.dirname, "../../..")}`;
  space = await startManagedSpace();
  writeFileSync(join(space.root, "boxed.md"), personaText("agent: scripted", "env: MODEL_KEY"));
});
afterAll(async () => {
  for (const { container } of await listed()) await execa`docker rm --force ${String(container)}`;
  await space.stop();
});

const listed = () => space.json("environment", "list");
const create = (...args: string[]) =>
  cli(["environment", "create", join(space.root, "boxed.md"), "--state", space.state, "--image", IMAGE, ...args], {
    env: { MODEL_KEY: "for-the-agent", OTHER_KEY: "for-the-host" },
  });

async function expectNothingLeft(): Promise<void> {
  expect([await listed(), await space.json("manager", "list")]).toEqual([[], []]);
  expect(await space.agents.list()).toEqual({ agents: [], unreachable: [] });
}

test("W136R.08 an agent in a container answers messages and takes turns", async () => {
  expect(await create()).toMatchObject({ code: 0, err: matching(/shares this machine/) });
  expect(await listed()).toMatchObject([{ agent: "boxed", state: "running" }]);
  await space.session.dm("boxed", "hello");
  await space.untilReceived("I am boxed");
  expect(await space.agents.turn({ agent: { name: "boxed" }, prompt: "work 0" })).toMatchObject({ status: "done" });
  // The roster leaves out this field, so read the stored heartbeat.
  const { nc, close } = await connectStoreObserver(space.state, space.url);
  onTestFinished(close);
  const heartbeat = () => new Bucket(nc, "cotal_presence_main").get(`${space.session.me.principal.owner}.boxed`);
  await expect
    .poll(heartbeat, { timeout: 20_000 })
    .toMatchObject({ value: { environment: (await listed())[0]?.["id"] } });
});

test("W131M.17 the agent has its own user, and none of its manager's or the host's secrets", async () => {
  const [{ pid }, container] = [await space.agents.get("boxed"), String((await listed())[0]?.["container"])];
  const run = async (user: string, script: string) =>
    (await execa`docker exec --user ${user} ${container} sh -c ${script}`).stdout;
  expect(await run("0", `cat /proc/${pid}/status`)).toMatch(/Uid:\t20000\b.*CapEff:\t0+\n/s);
  const variables = await run("20000", `cat /proc/${pid}/environ`);
  expect(variables).toContain("MODEL_KEY=for-the-agent");
  const stored = JSON.parse(await run("0", "cat /managed/environment.json")) as Record<string, string>;
  const visible = variables + (await execa`docker inspect ${container}`).stdout;
  for (const secret of ["for-the-host", stored["secret"], stored["bootstrapSecret"]])
    expect(visible).not.toContain(secret);
  const modes = await run("0", "stat -c '%U %a' /run/cotal /managed/environment.json /managed/agents/*/agent.json");
  expect(modes.split("\n")).toEqual(["root 700", "root 600", "root 600"]);
  expect(await run("0", "ls /run/cotal")).toBe("boxed.md");
});

test("removing the environment ends its agent, its manager and its container", async () => {
  await space.json("environment", "remove", "boxed");
  await expectNothingLeft();
});

test("a failed creation says why, and leaves nothing behind", async () => {
  expect((await create("--network", "cotal-no-such-network")).err).toMatch(/docker run failed.*not found/);
  expect((await create("--network", "none")).err).toMatch(/network none cannot reach the broker at 127.*ECONNREFUSED/);
  await expectNothingLeft();
});

test("at the expiry the container stops and the agent is revoked", async () => {
  expect(await create("--name", "brief", "--ttl", "60s")).toMatchObject({ code: 0 });
  await expect.poll(listed, POLL).toMatchObject([{ state: "exited" }]);
  await expect
    .poll(() => space.agents.get("brief").catch((error: unknown) => error), POLL)
    .toMatchObject({ code: "not-found" });
  await space.json("environment", "remove", "brief");
  await expectNothingLeft();
});
