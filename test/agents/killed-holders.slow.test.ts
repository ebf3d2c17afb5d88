/** A killed holder's requests continue without the ack wait, which is an hour here. */
import { jetstreamManager } from "@nats-io/jetstream";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { neverRedeliver } from "../messaging/support/never-redeliver.ts";
import { type ManagedSpace, sigkill, startManagedSpace } from "../support/spaces/managed-space.ts";
import { type Holder, KILLS, unmanagedProgram } from "./support/killed-holders.ts";

const POLL = { timeout: 60_000 };
let space: ManagedSpace;

beforeAll(async () => {
  space = await startManagedSpace();
});
afterAll(() => space.stop());

async function startWork(holder: Holder, name: string, to: { role: string } | { agent: string }) {
  const request = await space.session.request(to, `hold ${name}`);
  await expect.poll(() => holder.starts(name), POLL).toBe(1);
  await neverRedeliver(await space.store());
  return request;
}

test.each(Object.entries(KILLS))("requests to a role and by name continue after a kill: %s", async (kind, start) => {
  const holder = await start(space);
  onTestFinished(holder.stop);
  const requests = [await startWork(holder, "one", { role: holder.role })];
  // The ACP agent has one turn at a time.
  if (kind.includes("acp")) requests.push(await space.session.request({ agent: holder.address }, "queued"));
  else requests.push(await startWork(holder, "two", { agent: holder.address }));
  await holder.kill();
  await expect.poll(() => holder.starts("one"), POLL).toBe(2);
  for (const name of ["one", "two"]) holder.release(name);
  for (const request of requests) expect(await request.result()).toMatchObject({ state: "answered" });
  expect(holder.starts("one")).toBe(2);
});

test("the kill of only the manager does not repeat a request", async () => {
  const holder = await KILLS.acp_runner(space);
  const request = await startWork(holder, "one", { role: holder.role });
  sigkill(space.pid("manager"));
  await expect.poll(() => space.agents.get(holder.role).catch(String), POLL).toMatchObject({ state: "working" });
  holder.release("one");
  expect([(await request.result()).state, holder.starts("one")]).toEqual(["answered", 1]);
});

test("a frozen program keeps its request until it is dead", async () => {
  const holder = await unmanagedProgram(space);
  onTestFinished(holder.stop);
  const request = await startWork(holder, "one", { role: holder.role });
  process.kill(holder.firstPid, "SIGSTOP");
  const { consumers } = await jetstreamManager(await space.store());
  const openPulls = async () => (await consumers.info("TASK_main", `svc_${holder.role}`)).num_waiting;
  await expect.poll(openPulls, POLL).toBe(0);

  holder.start();
  // The queue would deliver a returned request before this one.
  const later = await space.session.request({ role: holder.role }, "later");
  expect([(await later.result()).text, holder.starts("one")]).toEqual(["later", 1]);

  await holder.kill();
  await expect.poll(() => holder.starts("one"), POLL).toBe(2);
  holder.release("one");
  expect(await request.result()).toMatchObject({ state: "answered" });
});
