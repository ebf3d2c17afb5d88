/** A virtual endpoint in a space with sign-in: `cotal pool`, a worker that the manager runs on demand, and a restore. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { signedIn } from "../../shared/local/signed-in.ts";
import { agentsOf } from "../../exports/source/agents.ts";
import type { Session } from "../../shared/sdk/index.ts";
import { defineCluster, registerVirtualEndpoint } from "../../shared/sdk/endpoint/index.ts";
import { type ManagedSpace, startManagedSpace, untilAgent } from "../support/spaces/managed-space.ts";
import { POOL_ENDPOINT as endpoint, textPool } from "../support/endpoints/pool-endpoint.ts";
import { sourceFile } from "../support/programs/programs.ts";
import { startLocalSpace } from "../support/spaces/local-space.ts";

const WORKER = `
  import { connect, managedAgent } from ${JSON.stringify(sourceFile("shared/sdk/index"))};
  import { definePool, startWorker, z } from ${JSON.stringify(sourceFile("shared/sdk/endpoint/index"))};
  const pool = definePool({ name: "shout", input: z.string(), output: z.string() });
  await startWorker(await connect(managedAgent()), { endpoint: "${endpoint}", pool }, async (text) => text.toUpperCase());`;

let space: ManagedSpace;
let user: Session;
beforeAll(async () => {
  space = await startManagedSpace();
  const { json, url, state } = space;
  await json("endpoint", "assign", endpoint, "--owner", space.session.me.principal.owner);
  await json("actor", "grant", "user", "--capability", `serve,spawn,${endpoint},${endpoint}:worker`);
  const credentials = signedIn({ actor: "user", state });
  const clusters = [
    defineCluster({ urn: `${endpoint}.v1`, revision: 1, commands: [textPool("shout", { leaseMs: 4000 })] }),
  ];
  await registerVirtualEndpoint({ servers: [url], credentials }, { endpoint, clusters });
  user = await space.openSession(credentials);
  await submit("first");
});
afterAll(() => space.stop());

const submit = (id: string) => user.submit(endpoint, "shout", id, { id });

test("cotal pool lists pools and their items", async () => {
  expect(await space.json("pool", endpoint)).toMatchObject([
    { kind: "pool", endpoint, pool: "shout", depth: 1, started: 0, capacity: 10_000 },
    { kind: "item", id: "first", attempts: 0 },
  ]);
  expect((await space.run("pool", endpoint, "other")).err).toContain("has no pool other");
});

test("PC.06 the manager stops an idle worker, and starts it for the next item", async () => {
  writeFileSync(join(space.workspace, "worker.mjs"), WORKER);
  const command = `command: ${JSON.stringify([process.execPath, "worker.mjs"])}`;
  space.writePersona("shouter", "agent: program", command, `capabilities: ${endpoint}:worker`, "stopWhenIdle: 200ms");
  const { uid } = await agentsOf(user).spawn({ persona: "shouter" });
  const stopped = { uid, detail: "stopped until its pools have work", runnerPid: undefined, restarts: 0 };
  for (const id of ["first", "second"]) {
    expect(await (await submit(id)).result()).toBe(id.toUpperCase());
    await untilAgent(space.agents, "shouter", stopped);
  }
  await space.agents.despawn("shouter");
  await untilAgent(space.agents, "shouter", { state: "stopped", detail: undefined });
});

test("after a restore, results are readable and unfinished items are uncertain", async () => {
  const folder = join(space.root, "backup");
  await submit("open");
  await space.json("backup", "main", folder);
  const restored = await startLocalSpace("--space", "other");
  onTestFinished(restored.stop);
  await restored.json("restore", folder);
  const show = (id: string) => restored.json("goal", "show", id, "--as", "user", "--space", "main");
  expect([await show("first"), await show("open")]).toMatchObject([[{ data: "FIRST" }], [{ state: "uncertain" }]]);
});
