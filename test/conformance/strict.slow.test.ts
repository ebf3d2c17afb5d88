/** The rules that need `COTAL_STRICT`. Other tests with the same ids show what happens without it. */
import { expect, onTestFinished, test } from "vitest";
import { defineAction, defineCluster, hostEndpoint, startWorker, z } from "../../shared/sdk/endpoint/index.ts";
import { aborted } from "../support/endpoints/jobs-endpoint.ts";
import { textPool } from "../support/endpoints/pool-endpoint.ts";
import { startManagedSpace } from "../support/spaces/managed-space.ts";
import { startMembers } from "./support/members.ts";

const STRICT = { COTAL_STRICT: "true" };
const SHOP = "com.example.shop";

test("W134.06 W131.07 a strict static space repeats no decision for a conflict, and allows a takeover only after a drain", async () => {
  const space = await startMembers({ auth: "static", env: STRICT });
  onTestFinished(space.stop);
  await space.call("endpoint-assign", { endpoint: SHOP, owner: space.owner });
  const login = { servers: [space.url], credentials: await space.sdkCredentials("shop", { capabilities: ["serve"] }) };
  const pack = textPool("pack", { leaseMs: 600_000 });
  const commands = [defineAction({ name: "ship", output: z.string() }), pack];
  const hosted = {
    endpoint: SHOP,
    clusters: [defineCluster({ urn: `${SHOP}.v1`, revision: 1, commands })],
    handlers: { ship: (_, { signal }) => aborted(signal) },
  };
  const host = await hostEndpoint(login, hosted);
  space.defer(host.drain);

  const takeover = hostEndpoint(login, { ...hosted, instanceId: host.instanceId });
  await expect(takeover).rejects.toMatchObject({ code: "failed-precondition", outcome: "not-executed" });

  const capabilities = [SHOP, `${SHOP}:worker`];
  const stock = await space.stock("stock", { capabilities });
  expect(await stock.invoke({ endpoint: SHOP, command: "describe" })).toMatchObject({
    subject: expect.stringContaining(`.${host.instanceId}.1.`),
  });

  const decisions = stock.nc.subscribe(`cotal.main.epf.com_example_shop.dec.${stock.caller}.>`, { max: 3 });
  const next = decisions[Symbol.asyncIterator]();
  const decide = async (id, args) => {
    await stock.submit(SHOP, "pack", args, { id });
    const { id: decided, decision, error } = (await next.next()).value.json();
    return [decided, error?.code ?? decision];
  };
  expect(await decide("reused", "first")).toEqual(["reused", "accepted"]);
  expect(await decide("reused", "second")).toEqual(["reused", "conflict"]);
  expect(await decide("unused", "second")).toEqual(["unused", "accepted"]);

  const session = await space.sdk("ann", { capabilities });
  const goal = await session.submit(SHOP, "ship", undefined);
  expect((await goal.cancel({ mode: "terminate" })).state).toBe("cancelled");
  const worker = await startWorker(session, { endpoint: SHOP, pool: pack }, async (what) => `packed ${what}`);
  space.defer(worker.drain);
  expect(await (await session.submit(SHOP, "pack", "box")).result()).toBe("packed box");

  await host.drain();
  const successor = await hostEndpoint(login, { ...hosted, instanceId: host.instanceId });
  space.defer(successor.drain);
  expect(successor).toMatchObject({ instanceId: host.instanceId, epoch: 2 });
  const third = hostEndpoint(login, { ...hosted, instanceId: host.instanceId });
  await expect(third).rejects.toMatchObject({ code: "failed-precondition", outcome: "not-executed" });
});

test("W9.23 W9.24 a manager with execution none refuses work on agents instead of forwarding it", async () => {
  const space = await startManagedSpace({ COTAL_MANAGER_EXECUTION: "none" });
  onTestFinished(space.stop);
  const { agents, session } = space;
  const refusal = { code: "failed-precondition", message: "this manager runs no agents" };
  // A manager that forwards would look for this manager and this agent, and store this persona.
  await expect(agents.spawn({ persona: "helper", on: "laptop" })).rejects.toMatchObject(refusal);
  await expect(agents.despawn("helper")).rejects.toMatchObject(refusal);
  await expect(agents.definePersona("new", "---\nagent: scripted\n---\nHello")).rejects.toMatchObject(refusal);
  for (const command of ["models", "turn-yield"])
    await expect(session.call("manager", command, {})).rejects.toMatchObject(refusal);
  expect(await agents.managers()).toMatchObject({ managers: [{ execution: "none", capacity: 0 }] });
  expect((await session.call("manager", "ps", {})).data).toEqual({ agents: [], unreachable: [] });
});
