/** With an age limit for direct messages, everything that a ticket stores expires, so a desk's storage levels off. */
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { entriesAfter } from "../../shared/core/broker/storage/leader.ts";
import { clientOf, issueToken, messageOf, startListener } from "../a2a/support.ts";
import { api } from "../support/broker/raw-jetstream.ts";
import { startManagedSpace } from "../support/spaces/managed-space.ts";
import { storedSubjects } from "../support/spaces/stored-work.ts";

/** The delivery service removes these rows after a day (test/messaging/delivery/unit/anycast.test.ts). */
const SWEPT_STREAM = "KV_cotal_anycast_main";

let space, store, desk;

beforeAll(async () => {
  space = await startManagedSpace();
  const observer = await space.openStore("main");
  space.defer(observer.close);
  store = observer.nc;
  const command = JSON.stringify([process.execPath, join(import.meta.dirname, "../support/agents/desk-agent.mjs")]);
  const threads = ['acceptFrom: ["*"]'];
  space.writePersona("desk", "agent: acp", `command: ${command}`, "role: desk", ...threads);
  space.writePersona("peer", "agent: scripted", "role: peer");
  await Promise.all(["desk", "peer"].map((name) => space.agents.spawn({ persona: name, name })));
  const token = await issueToken(space, "shop", "--a2a-only");
  await space.json("task", "limits", "desk", "--max-open-requests", "10");
  await space.json("agent", "publish", "desk", "--role", "desk", "--caller", "shop");
  const listener = await startListener(space.state);
  space.defer(async () => {
    await listener.kill();
  });
  desk = clientOf(`${listener.url}/desk`, token);
}, 240_000);
afterAll(() => space.stop());

async function ticket(contextId) {
  const task = await desk.send(messageOf("Where is my order?", { contextId }));
  expect(JSON.stringify(task.artifacts)).toContain("The peer says");
}

/** Answers three tickets. Returns the streams in which they have added something that never expires. */
async function streamsThatGrow(customer) {
  const { streams } = await api(store, "STREAM.LIST");
  const knownSubjects = new Set(await storedSubjects(store));
  for (const number of [1, 2, 3]) await ticket(`${customer}-${number}`);
  const growing = new Set();
  const withoutAgeLimit = streams.filter(({ config }) => config.max_age === 0 && config.name !== SWEPT_STREAM);
  for (const { config, state } of withoutAgeLimit) {
    const position = { stream: config.name, filter: ">", after: state.last_seq };
    for await (const { subject, headers } of entriesAfter(store, position)) {
      const replacesRow = config.max_msgs_per_subject === 1 && knownSubjects.has(subject);
      // A work queue drops an item when its holder acknowledges it.
      const expires = headers?.has("Nats-TTL") || config.retention === "workqueue";
      if (!replacesRow && !expires) growing.add(config.max_msgs_per_subject === 1 ? subject : config.name);
    }
  }
  return [...growing];
}

test("tickets leave only their direct messages for good, and nothing once those have an age limit", async () => {
  await ticket("first");
  expect(await streamsThatGrow("before")).toEqual(["DM_main"]);
  await space.json("limits", "set", "dm", "--age", "14d");
  expect(await streamsThatGrow("after")).toEqual([]);
});
