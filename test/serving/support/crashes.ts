/** Crashes each party before and after each of its durable writes, and checks that one outcome remains. */
import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { WriteCrashPoint } from "../../../shared/core/broker/storage/write.ts";
import { ServingClient } from "../../../shared/serving/index.ts";
import { createPrivate } from "../../../shared/identity/keys/folder.ts";
import { until } from "../../support/until.ts";
import { hostApplication } from "./parts.ts";
import { type GatewaySpace, type TestService, createService, startGatewaySpace } from "./gateway-space.ts";
import type { Party } from "./victim.ts";

const points = (writes: number): WriteCrashPoint[] =>
  Array.from({ length: writes * 2 }, (_, n) => ({ at: 1 + (n >> 1), when: n % 2 === 0 ? "before" : "after" }));

/** `crashed` resolves once the party has reached its crash point. */
type Doomed = { readonly url: string; readonly crashed: Promise<unknown> };

async function startProcess({ url, state }: GatewaySpace, party: Party, point: WriteCrashPoint): Promise<Doomed> {
  const execArgv =
    party.party === "client" ? ["--import", join(import.meta.dirname, "../../support/faults/dying-writes.ts")] : [];
  const env = { ...process.env, COTAL_TEST_WRITES: String(point.at), COTAL_TEST_STRIKE: point.when };
  const child = fork(join(import.meta.dirname, "victim.ts"), { execArgv, env });
  const crashed = once(child, "exit").then(([, signal]) => expect(signal).toBe("SIGKILL"));
  child.send({ ...party, url, state, point });
  return {
    url: String(await Promise.race([once(child, "message").then(([message]) => String(message)), crashed])),
    crashed,
  };
}

/** Runs a processor or gateway in this process. It makes no write after its crash point. */
async function startSimulated({ parts }: GatewaySpace, party: Party, point: WriteCrashPoint): Promise<Doomed> {
  const { promise: crashed, resolve: kill } = Promise.withResolvers<void>();
  const setup = { crashAt: { ...point, kill } };
  if (party.party === "processor")
    return { url: "", crashed: crashed.then(parts.startProcessor(party.configuration, setup).stop) };
  return { url: (await parts.startGateway(setup)).url, crashed };
}

async function expectOneOutcome({ caller, slots }: TestService, id: number, phase: string): Promise<void> {
  await until("the operation has ended", async () => (await caller.history(id)).length > 1);
  // Once a later command has completed, the processor has also handled any repeated input.
  expect(await caller.settle(caller.sign(id + 1000, "later"))).toMatchObject({ stage: "completed" });
  expect(await caller.history(id)).toEqual(["pending", phase]);
  expect(await caller.client.status(id)).toMatchObject({ phase });
  expect(await slots()).toEqual([]);
}

/** With `simulated`, only applications and clients run as processes. */
export function testCrashes(daemons: "simulated" | "processes"): void {
  const start = daemons === "simulated" ? startSimulated : startProcess;
  let space: GatewaySpace;
  let service: TestService;
  let lastId = 0;
  beforeAll(async () => {
    space = await startGatewaySpace();
    service = await createService(space, "crashes");
  });
  afterAll(() => space.stop());

  /** Stores `inputs` while there is no processor, lets a processor crash on them, and starts its successor. */
  const crashProcessor = async (point: WriteCrashPoint, inputs: () => Promise<unknown>): Promise<void> => {
    // This commit leaves nothing to copy, so the next processor's first write is for `inputs`.
    await service.admin("policy", { caller: service.caller.who });
    await service.stopProcessor();
    await inputs();
    await (
      await start(space, { party: "processor", configuration: service.configuration }, point)
    ).crashed;
    service.startProcessor();
  };
  /** Admits an operation that gets no reply, and leaves its timeout to the next processor. */
  const admitHeld = async (timeoutMs: number): Promise<number> => {
    const [{ caller }, id] = [service, (lastId += 1)];
    await service.stopProcessor();
    service.startProcessor({ observeMs: 1e9, graceMs: 1e9 });
    const signed = caller.sign(id, "hold", { deadline: Date.now() + timeoutMs });
    await until("the input is handled", async () => (await caller.offer(signed))["stage"] !== "ingress_accepted");
    return (await caller.history(id)).length === 0 ? admitHeld(timeoutMs * 2) : id;
  };

  test.each(points(4))("processor, $when write $at of admission, reply, completion and copy", async (point) => {
    const [{ caller, application }, id] = [service, (lastId += 1)];
    await crashProcessor(point, () => caller.offer(caller.sign(id, "a")));
    await expectOneOutcome(service, id, "completed");
    expect(application.invocations.filter(({ operation }) => operation === id)).toHaveLength(1);
  });

  test.each(points(3))("processor, $when write $at of a timeout", async (point) => {
    const id = await admitHeld(200);
    await crashProcessor(point, async () => undefined);
    await expectOneOutcome(service, id, "timed_out");
  });

  test.each(points(2))("processor, $when write $at of a cancellation", async (point) => {
    const id = await admitHeld(500_000);
    await crashProcessor(point, () => service.caller.client.cancel(id, { waitMs: 0 }));
    await expectOneOutcome(service, id, "cancelled");
    await until("the application learns of it", () =>
      service.application.cancellations.some(({ operation }) => operation === id),
    );
  });

  test.each(points(2))("processor, $when write $at of a rejection", async (point) => {
    const [{ caller }, id] = [service, (lastId += 1)];
    const signed = caller.sign(id, "a", { codec: 9 });
    await crashProcessor(point, () => caller.offer(signed));
    expect(await caller.settle(signed)).toMatchObject({ reason: "codec_mismatch" });
    expect([await caller.history(id), await service.slots()]).toEqual([[], []]);
  });

  test.each(points(1))("processor, $when committing a binding together with an admission", async (point) => {
    const { caller, configuration, stopProcessor, startProcessor } = await createService(space, `binding${point.when}`);
    const { store } = space.parts;
    const signed = caller.sign(1, "a");
    await stopProcessor();
    await caller.offer(signed);
    await store.append(configuration.service, configuration.administrator, { kind: "retire", expectedRevision: 1 });
    await (
      await start(space, { party: "processor", configuration }, point)
    ).crashed;
    startProcessor();
    expect(await caller.settle(signed)).toMatchObject({ stage: "completed" });
    for (const revision of [undefined, 2])
      expect(await store.binding(configuration.service, revision)).toMatchObject({ revision: 2, retired: true });
  });

  test.each(points(1))("gateway, $when storing an input", async (point) => {
    const id = (lastId += 1);
    const { url, crashed } = await start(space, { party: "gateway" }, point);
    const { input, status } = await new ServingClient({ ...service.caller, urls: [url, space.gateway.url] }).send(
      id,
      "a",
    );
    await crashed;
    expect(status).toMatchObject({ result: "61", correlation: input });
    await expectOneOutcome(service, id, "completed");
  });

  test.each(points(2))("client, $when write $at of its journal", async (point) => {
    const [{ profile, key, journal, client }, operation] = [service.caller, (lastId += 1)];
    const options = { profile, journal, key: key.export({ format: "pem", type: "pkcs8" }) };
    await (
      await startProcess(space, { party: "client", options, operation }, point)
    ).crashed;
    const isUnfinished = point.when === (point.at === 1 ? "after" : "before");
    expect(await client.recover()).toMatchObject(isUnfinished ? [{ operation, receipt: { stage: "completed" } }] : []);
    const { input, status } = await client.send(operation, "a");
    expect(status).toMatchObject({ result: "61", correlation: input });
    await expectOneOutcome(service, operation, "completed");
  });

  test.concurrent.each(points(1))("application, $when its effect", async (point) => {
    const own = await createService(space, point.when);
    const { setup } = own.application;
    const effects = mkdtempSync(join(space.state, "effects-"));
    await own.application.stop();
    const { crashed } = await startProcess(space, { party: "application", setup, effects }, point);
    await own.caller.client.send(1, "a", { waitMs: 0 });
    await crashed;
    const host = await hostApplication(setup, {
      handle: ({ key }) => createPrivate(join(effects, key), () => "second"),
    });
    space.defer(host.drain);
    await own.caller.client.send(1, "a");
    expect(String(await own.caller.client.result(1))).toBe(point.when === "after" ? "first" : "second");
    expect(readdirSync(effects)).toHaveLength(1);
    await expectOneOutcome(own, 1, "completed");
  });
}
