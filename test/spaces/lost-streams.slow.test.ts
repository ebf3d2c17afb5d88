/** A stream that a space has had is never replaced with an empty one, unless the operator asks. */
import { readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { jetstreamManager } from "@nats-io/jetstream";
import { expect, onTestFinished, test } from "vitest";
import { freePort } from "../support/broker/nats-server.ts";
import { cli, runCommand } from "../support/programs/cli.ts";
import { startUnauditedSpace } from "../support/spaces/local-space.ts";
import { type TestBrokers, startBrokers, startSpace } from "../support/spaces/space.ts";
import { connectAs, operatorCredentials } from "../../cli/core/connection/operator.ts";
import { resolveTarget } from "../../cli/core/connection/target.ts";
import { LONG_TIMEOUT } from "../support/broker/request-timeout.ts";

const ALL_LOST = "every stream of space main is missing";
const WAIT = { timeout: 60_000 };

function stoppedAfterTest<T extends { stop: () => Promise<void> }>(space: T): T {
  onTestFinished(() => space.stop());
  return space;
}

const run = ({ state, url }: TestBrokers, ...args: string[]) =>
  runCommand([...args, "--json", "--state", state, "--server", url]);
const recordOf = ({ state }: TestBrokers): string => join(state, "spaces", "main", "provisioner", "streams.json");
const recorded = (space: TestBrokers): string[] =>
  (JSON.parse(readFileSync(recordOf(space), "utf8")) as { streams: string[] }).streams.toSorted();
const setUp = (space: TestBrokers) => space.trust("space", "--space", "main", "--server", space.url);
const streamsOf = async (space: TestBrokers) => (await jetstreamManager((await space.openStore("main")).nc)).streams;
const namesOf = async (space: TestBrokers): Promise<string[]> =>
  (await (await streamsOf(space)).names().next()).toSorted();

test("two provisioners leave a deleted stream and bucket missing, and serve once the operator recreates them", async () => {
  const space = stoppedAfterTest(await startSpace());
  await space.provisioner.kill("SIGTERM");
  const streams = await streamsOf(space);
  for (const name of ["WFJ_main", "KV_cotal_workflow_main"]) await streams.delete(name);
  await setUp(space);
  const port = await freePort();
  const both = [space.spawn("provisioner", { COTAL_HEALTH_PORT: String(port) }), space.spawn("provisioner")];
  const message = "streams WFJ_main, KV_cotal_workflow_main are missing";
  for (const { log } of both) await expect.poll(log, WAIT).toContain(message);
  const metrics = async (): Promise<string> => (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
  expect(await metrics()).toContain('cotal_provisioner_lost_streams{space="main"} 2');
  const doctor = await run(space, "doctor");
  expect(doctor.code).toBe(5);
  expect(doctor.items()).toMatchObject([{ check: "store shape" }, { findings: 1 }]);
  expect(doctor.out).toContain(message);

  expect((await run(space, "space", "recreate-streams")).code).toBe(2);
  expect((await run(space, "space", "recreate-streams", "WFJ_main", "WFJ_other")).code).not.toBe(0);
  const { created } = await streams.info("CHAT_main");
  const first = await run(space, "space", "recreate-streams", "WFJ_main", "CHAT_main");
  expect(first.code).toBe(5);
  expect(first.items()).toMatchObject([{ created: ["WFJ_main"], missing: ["KV_cotal_workflow_main"] }]);
  expect((await run(space, "space", "recreate-streams", "--all")).code).toBe(0);
  await Promise.all(both.map(({ ready }) => ready));
  expect(await streams.info("CHAT_main")).toMatchObject({ created });
  expect(await metrics()).toContain('cotal_provisioner_lost_streams{space="main"} 0');
  expect((await run(space, "doctor")).code).toBe(0);
});

test.each(["with", "without"])(
  "an emptied store %s a record stays empty, and the space resumes when the data is back",
  async (record) => {
    const space = stoppedAfterTest(await startSpace({ delivery: false }));
    const store = join(space.state, "broker", "store");
    await space.provisioner.kill("SIGTERM");
    await space.broker.kill();
    renameSync(store, `${store}.aside`);
    if (record === "without") rmSync(recordOf(space));
    await space.broker.restart();
    const provisioner = space.spawn("provisioner");
    await expect.poll(provisioner.log, WAIT).toContain(ALL_LOST);
    await setUp(space);
    expect((await run(space, "doctor")).out).toContain(ALL_LOST);
    expect(await namesOf(space)).toEqual([]);

    await space.broker.kill();
    rmSync(store, { recursive: true });
    renameSync(`${store}.aside`, store);
    await space.broker.restart();
    await provisioner.ready;
    expect(recorded(space)).toEqual(await namesOf(space));
  },
);

test("set-up completes an interrupted first run, and adds the streams that an earlier version lacked", async () => {
  const space = stoppedAfterTest(await startBrokers());
  const all = await namesOf(space);
  const streams = await streamsOf(space);
  const folder = join(space.state, "spaces", "main");

  await streams.delete("CHAT_main");
  writeFileSync(recordOf(space), JSON.stringify({ streams: [] }));
  rmSync(join(folder, "provisioner", "space.json"));
  await space.addAccounts("main");
  expect([await namesOf(space), recorded(space)]).toEqual([all, all]);

  for (const name of ["SRV_main", "KV_cotal_workflow_main"]) await streams.delete(name);
  for (const path of [recordOf(space), join(folder, "serving"), join(folder, "trust", "data-version")])
    rmSync(path, { recursive: true });
  await setUp(space);
  expect([await namesOf(space), recorded(space)]).toEqual([all, all]);
});

test.each(["user", "open"])(
  "cotal up fails on an emptied store until the operator asks, with auth mode %s",
  async (auth) => {
    const space = stoppedAfterTest(await startUnauditedSpace("--auth", auth));
    await space.run("down");
    for (const name of ["store", "accounts"])
      rmSync(join(space.state, "broker", name), { recursive: true, force: true });
    const refused = await cli(["up", "--detach", "--state", space.state]);
    expect(refused.code).toBe(1);
    expect(refused.err).toContain(ALL_LOST);
    expect(refused.err).toContain("cotal space recreate-streams");
    expect(await space.json("space", "recreate-streams", "--all")).toMatchObject([{ missing: [] }]);
    await space.up();
    expect((await space.run("doctor")).code).toBe(0);
  },
);

test("W9.19 the operator's requests to the broker are answered, but their replies cannot be aimed at the store", async () => {
  const space = stoppedAfterTest(await startBrokers());
  const target = resolveTarget({ state: space.state, server: space.url });
  const { connection } = await connectAs(target, operatorCredentials(target));
  space.defer(connection.close);
  const replies = ["$JS.API.STREAM.DELETE.CHAT_main", "cotal.main.chat.a.b.general", "$KV.cotal_auth_main.plane"];
  for (const subject of ["_STORE.main.stream.names", "$SYS.REQ.SERVER.PING.STATSZ"]) {
    for (const reply of replies) connection.nc.publish(subject, "", { reply });
    expect((await connection.nc.request(subject, "", LONG_TIMEOUT)).json()).not.toHaveProperty("error");
  }
  const streams = await streamsOf(space);
  for (const name of ["CHAT_main", "KV_cotal_auth_main"]) expect((await streams.info(name)).state.messages).toBe(0);
});
