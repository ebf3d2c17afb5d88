/** How the primary finds an owner's agents and lists the active actors, on a real broker, among the rows of many revoked actors. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { createAuthority } from "../../services/auth/authority/authority.ts";
import { createActorIndex } from "../../services/auth/authority/actor-index.ts";
import { createDelegatedActors } from "../../services/auth/authority/delegated-actors.ts";
import { listActors } from "../../services/auth/authority/list-actors.ts";
import { eachPage } from "../../shared/core/async/each-page.ts";
import { mapConcurrent } from "../../shared/core/async/map-concurrent.ts";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { type ActorRow, actorKey } from "../../shared/identity/rows/actors.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { until } from "../support/until.ts";
import { storeAuthorityDeps } from "./support/store-authority.ts";

let space: TestSpace;
let store: Connection;
beforeAll(async () => {
  space = await startSpace({ auth: "user" });
  store = await space.openStore();
});
afterAll(() => space.stop());

const NO_PERMISSIONS = { allowSubscribe: [], allowPublish: [], capabilities: [] };
const AGENT = { kind: "managed", secretDigest: "0".repeat(64) } as const;

const ownerOf = (letter: string) => `u_${letter.repeat(26)}`;
const ledger = () => bucketOf({ store: store.nc, space: "main" }, "auth");
const numbered = (prefix: string, count: number) => Array.from({ length: count }, (_, index) => `${prefix}${index}`);
const namesOf = (rows: readonly ActorRow[]) => rows.map(({ actor }) => actor).toSorted();

async function write(owner: string, actor: string, over: Partial<ActorRow> = {}) {
  const identity = { owner, actor, name: actor, lifecycleUid: "a".repeat(26) };
  const row = { v: 1, ...identity, state: "active", kind: "interactive", ...NO_PERMISSIONS, at: 1, ...over };
  await ledger().update(actorKey.actor(row), () => row);
}

test("finds agents and children, and follows their grants, revocations and removal", async () => {
  const owner = ownerOf("a");
  const find = createDelegatedActors(store.nc, "main");
  expect(await find(owner)).toEqual([]);

  await write(owner, "person");
  await write(owner, "child", { parent: { owner, actor: "person", lifecycleUid: "a".repeat(26) } });
  await write(owner, "agent", AGENT);
  await write(ownerOf("b"), "stranger", AGENT);
  await ledger().tryCreate(actorKey.actor({ owner, actor: "damaged" }), { kind: "managed", state: "active" });
  expect(namesOf(await find(owner))).toEqual(["agent", "child"]);

  await write(owner, "agent", { ...AGENT, state: "revoked" });
  expect(namesOf(await find(owner))).toEqual(["child"]);
  await write(owner, "agent", AGENT);
  expect(namesOf(await find(owner))).toEqual(["agent", "child"]);

  // Once the marker has expired, nothing in the stream shows that the row was removed.
  const key = actorKey.actor({ owner, actor: "agent" });
  await ledger().prune(key);
  const isGone = async () => (await ledger().page({ filter: key, limit: 1, via: "leader" })).rows.length === 0;
  await until("the marker has expired", isGone);
  expect(namesOf(await find(owner))).toEqual(["child"]);
});

test("misses no agent where two ranges of a long scan meet", async () => {
  const owner = ownerOf("c");
  const agents = numbered("agent", 2100);
  await mapConcurrent(agents, 64, (actor) => write(owner, actor, AGENT));
  expect(namesOf(await createDelegatedActors(store.nc, "main")(owner))).toEqual(agents.toSorted());
});

test("a revocation disconnects the actor's agent, and does not read the actors that were revoked earlier", async () => {
  const owner = ownerOf("d");
  const disconnected: string[] = [];
  const authority = createAuthority(
    storeAuthorityDeps(space, store, undefined, {
      waitForCopySweep: async () => true,
      endConnections: async ({ actor }) => disconnected.push(actor) > 0,
    }),
  );
  const requestsToRevoke = async (actor: string) => {
    const parent = { owner, actor };
    await authority.grant({ ...parent, name: actor, kind: "interactive", ...NO_PERMISSIONS });
    await authority.grant({ owner, actor: `${actor}_agent`, name: "agent", ...AGENT, ...NO_PERMISSIONS, parent });
    const before = store.nc.stats().outMsgs;
    await authority.revoke(parent);
    expect(disconnected).toContain(`${actor}_agent`);
    return store.nc.stats().outMsgs - before;
  };

  const earlier = numbered("earlier", 300);
  await mapConcurrent(earlier, 64, (actor) => write(owner, actor, { state: "revoked" }));
  expect(await requestsToRevoke("first")).toBeGreaterThan(earlier.length);
  expect(await requestsToRevoke("second")).toBeLessThan(50);
});

test("a listing of the active actors has each once, in pages, and reads no revoked actor twice", async () => {
  const owner = ownerOf("e");
  const activeActors = createActorIndex(store.nc, "main", actorKey.actorsOf(owner), ({ state }) => state === "active");
  const deps = { activeActors, maxReplyRowBytes: () => 1000 };
  const list = async (of = owner) => {
    const before = store.nc.stats().outMsgs;
    const pages = await Array.fromAsync(eachPage((at) => listActors(deps, { owner: of, onlyActive: true, ...at })));
    const names = namesOf(pages.flatMap(({ actors }) => actors));
    return { names, pages: pages.length, reads: store.nc.stats().outMsgs - before };
  };
  const active = numbered("active", 6);
  for (const actor of active) await write(owner, actor);
  await mapConcurrent(numbered("run", 300), 64, (actor) => write(owner, actor, { state: "revoked" }));
  const first = await list();
  expect(first).toMatchObject({ names: active, pages: 2 });
  expect(first.reads).toBeGreaterThan(300);

  await write(owner, "active0", { state: "revoked" });
  await write(owner, "run0");
  const second = await list();
  expect(second.names).toEqual([...active.slice(1), "run0"]);
  expect(second.reads).toBeLessThan(50);
  expect((await list(ownerOf("f"))).names).toEqual([]);
});
