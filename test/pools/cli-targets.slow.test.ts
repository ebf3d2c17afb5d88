/** Pool items with targets in a space with sign-in, where the auth service retires: the CLI and a backup. */
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { ledgerKey } from "../../shared/identity/rows/ledger.ts";
import { signedIn } from "../../shared/local/signed-in.ts";
import { defineCluster, definePool, registerVirtualEndpoint, z } from "../../shared/sdk/endpoint/index.ts";
import type { Session } from "../../shared/sdk/index.ts";
import { POOL_ENDPOINT as endpoint } from "../support/endpoints/pool-endpoint.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

let space: LocalSpace;
let user: Session;
const login = (actor: string) => signedIn({ actor, state: space.state });

beforeAll(async () => {
  space = await startLocalSpace();
  await space.json("endpoint", "assign", endpoint, "--owner", "me");
  await space.json("actor", "grant", "user", "--capability", `serve,${endpoint}`);
  const commands = [definePool({ name: "audit", input: z.string(), modes: ["owner"] })];
  const clusters = [defineCluster({ urn: `${endpoint}.v1`, revision: 1, commands })];
  await registerVirtualEndpoint({ servers: [space.url], credentials: login("user") }, { endpoint, clusters });
  user = await space.sessions.own({ credentials: login("user") });
});
afterAll(() => space.stop());

async function newActor(actor: string) {
  const { me, close } = await space.sessions.own({ credentials: login(actor) });
  await close();
  return { ...me.principal, lifecycleUid: me.uid };
}

const items = async () => (await space.json("pool", endpoint)).filter(({ kind }) => kind === "item");

test("W131.11 revoking an actor ends all its items before the command returns, and a restore keeps their results", async () => {
  const [ann, bob] = [await newActor("ann"), await newActor("bob")];
  for (const { owner, actor, lifecycleUid } of [ann, bob]) {
    const target = ["--target", `${owner}.${actor}`, "--uid", lifecycleUid, "--mode", "owner"];
    await space.json(
      "submit",
      endpoint,
      "audit",
      "--args",
      '"x"',
      "--id",
      actor,
      ...target,
      "--detach",
      "--as",
      "user",
    );
  }
  expect((await space.run("pool", endpoint)).out).toMatch(new RegExp(`TARGET[^]*ann +${ann.owner}\\.ann`));
  // More than fit in one request to the provisioner.
  const more = Array.from({ length: 150 }, () =>
    user.submit(endpoint, "audit", "x", { target: { mode: "owner", ...ann }, deadlineMs: 60_000 }),
  );
  const goals = await Promise.all(more);
  await expect.poll(async () => (await space.json("pool", endpoint))[0]).toMatchObject({ kind: "pool", depth: 152 });

  await space.json("actor", "revoke", "ann");
  expect(await items()).toMatchObject([{ id: "bob", target: bob }]);
  for (const goal of goals) expect((await goal.outcome()).state).toBe("expired");

  const folder = join(space.root, "backup");
  await space.json("backup", "main", folder);
  await space.json("goal", "cancel", "bob", "--as", "user");
  const restored = await startLocalSpace("--space", "other");
  onTestFinished(restored.stop);
  await restored.json("restore", folder);
  const show = (id: string) => restored.json("goal", "show", id, "--as", "user", "--space", "main");
  expect([await show("ann"), await show("bob")]).toMatchObject([[{ state: "expired" }], [{ state: "uncertain" }]]);
}, 180_000);

test("W131.11 the name stays in use until the provisioner has ended the items", async () => {
  const carol = await newActor("carol");
  const goal = await user.submit(endpoint, "audit", "x", { target: { mode: "owner", ...carol } });
  const records = bucketOf({ store: await space.store(), space: "main" }, "records");
  const head = async () => (await records.get(ledgerKey.head(carol)))?.value;
  const provisioner = space.pid("provisioner");
  process.kill(provisioner, "SIGSTOP");
  try {
    const { out, err } = await space.run("actor", "revoke", "carol");
    expect(out + err).toContain("cannot end the pool items that target the actor");
    expect(await head()).toMatchObject({ state: "retiring" });
  } finally {
    process.kill(provisioner, "SIGCONT");
  }
  await expect.poll(head, { timeout: 60_000 }).toMatchObject({ state: "retired" });
  expect((await goal.outcome()).state).toBe("expired");
}, 120_000);
