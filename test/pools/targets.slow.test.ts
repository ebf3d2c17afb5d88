/** Pool items that target an actor, in a static space: their leases, and the actor's retirement with crashes. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { withdrawItems } from "../../services/provisioner/pools/retired-targets.ts";
import { settleObligation } from "../../shared/actions/server/submissions.ts";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { directPage, leaderLast } from "../../shared/core/broker/storage/reads.ts";
import { SimulatedCrash, type WriteCrashPoint, createWriter } from "../../shared/core/broker/storage/write.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { brokerLedgerStore } from "../../shared/identity/server/broker-store.ts";
import { beginRetirement, completeRetirement } from "../../shared/identity/server/lifecycle/retirement.ts";
import { type ItemTarget, type Lease, TakeAnswer } from "../../shared/pools/contract/commands.ts";
import { itemKey, poolSubjects } from "../../shared/pools/contract/subjects.ts";
import { withdrawPoolItems } from "../../shared/pools/server.ts";
import { type WorkItem, definePool, startWorker, z } from "../../shared/sdk/endpoint/index.ts";
import type { Session } from "../../shared/sdk/index.ts";
import { aborted } from "../support/endpoints/jobs-endpoint.ts";
import { expectDecided, openJournal, runJournal } from "../support/endpoints/journal.ts";
import {
  POOL_ENDPOINT as endpoint,
  type PoolEndpoint,
  poolEndpoint,
  textPool,
} from "../support/endpoints/pool-endpoint.ts";
import { failure } from "../support/refusal.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

const text = { input: z.string(), output: z.string() };
const targeted = (name: string, leaseMs = 600_000, capacity = 100) =>
  definePool({ name, ...text, modes: ["self", "owner", "child"], leaseMs, capacity });
const POOLS = [
  ...["shown", "crashes", "early", "admitted"].map((name) => targeted(name)),
  targeted("running", 4000),
  targeted("single", 600_000, 1),
  textPool("plain"),
];

let space: TestSpace;
let pools: PoolEndpoint;
let worker: Session;
beforeAll(async () => {
  space = await startSpace();
  pools = await poolEndpoint(space, POOLS);
  worker = await pools.openWorker("worker");
});
afterAll(() => pools.close().then(space.stop));

async function newActor(actor: string): Promise<ItemTarget> {
  const { principal, uid } = (await space.mint({ actor })).view;
  return { ...principal, lifecycleUid: uid };
}

const submit = (pool: string, id: string, target: ItemTarget, mode: "owner" | "child" = "owner") =>
  pools.caller.submit(endpoint, pool, id, { id, target: { mode, ...target }, deadlineMs: 60_000 });
const keyOf = (id: string): string => itemKey({ endpoint, ...pools.caller.me.principal, uid: pools.caller.me.uid, id });
const take = async (pool: string, max = 1): Promise<Lease[]> =>
  TakeAnswer.parse((await worker.call(endpoint, "lease", { pool, max, waitMs: 100 })).data).leases;
const takeOne = async (pool: string): Promise<Lease> => (await take(pool))[0] ?? takeOne(pool);
const refOf = ({ item, sourceSeq, fencingToken }: Lease) => ({ item, sourceSeq, fencingToken });
const commit = (pool: string, lease: Lease) =>
  worker.call(endpoint, "commit", { pool, ...refOf(lease), outcome: { state: "succeeded", data: "done" } });
const record = async (key: string) =>
  (await bucketOf({ store: await space.store(), space: "main" }, "records").get(key))?.value;
const obligationOf = (id: string, { lifecycleUid }: ItemTarget) =>
  record(`oblig.${lifecycleUid}.com_example_pools.${keyOf(id)}`);

async function resultsOf(pool: string, id: string): Promise<unknown[]> {
  const filter = poolSubjects("main", { endpoint, pool }).result(keyOf(id));
  const { messages } = await directPage(await space.store(), "EPF_main", { filter, batch: 9 });
  return messages.map(({ data }) => parseJson(data));
}

/** Returns the function that completes the retirement. */
async function startRetiring({ owner, actor, lifecycleUid: uid }: ItemTarget) {
  const { opId } = (await space.call("deprovision", { owner, actor })) as { opId: string };
  return Object.assign(() => space.call("deprovision-complete", { owner, actor, uid, opId }), { opId });
}

/** The provisioner's steps of a retirement, in this process. Returns whether they crashed. */
async function retireHere(target: ItemTarget, opId: string, crashAt?: WriteCrashPoint): Promise<boolean> {
  const [store, opened] = [await space.store(), await openJournal(space)];
  const writer = createWriter({ nc: store, crashAt });
  const ledger = brokerLedgerStore(store, writer, "main");
  const journal = { ...opened.journal, writer, ledger };
  const withdraw = withdrawPoolItems(journal, (args) => withdrawItems(journal, args));
  try {
    await beginRetirement(ledger, target, opId);
    const settle = settleObligation(ledger, journal);
    await completeRetirement(ledger, target, target.lifecycleUid, opId, {}, async () => undefined, settle, withdraw);
    return false;
  } catch (thrown) {
    if (thrown instanceof SimulatedCrash) return true;
    throw thrown;
  } finally {
    await opened.close();
  }
}

test("W131.11 a lease and a listing show the target, and finishing or cancelling the item ends its obligation", async () => {
  const ann = await newActor("ann");
  const [finished, cancelled] = [await submit("shown", "finished", ann), await submit("shown", "cancelled", ann)];
  const lease = await takeOne("shown");
  expect(lease).toMatchObject({ args: "finished", target: ann });
  await expect.poll(() => obligationOf("cancelled", ann)).toMatchObject({ state: "accepted", route: "pool.shown" });
  expect((await pools.info("shown"))?.items).toMatchObject([{ target: ann }, { target: ann }]);
  await Promise.all([commit("shown", lease), cancelled.cancel()]);
  expect(await finished.result()).toBe("done");
  for (const id of ["finished", "cancelled"]) expect(await obligationOf(id, ann)).toMatchObject({ state: "terminal" });

  await pools.caller.submit(endpoint, "shown", "own", { target: { mode: "self" } });
  const { principal, uid } = pools.caller.me;
  expect((await takeOne("shown")).target).toEqual({ ...principal, lifecycleUid: uid });
});

test("a target is checked like an action's, and a rejected item leaves no open obligation", async () => {
  const bob = await newActor("bob");
  const { principal, uid } = (await space.mint({ actor: "stranger", owner: "other" })).view;
  const codeOf = async (submitting: Promise<unknown>): Promise<string> => (await failure(submitting)).code;
  expect(await codeOf(submit("single", "foreign", { ...principal, lifecycleUid: uid }))).toBe("permission-denied");
  expect(await codeOf(submit("single", "no-child", bob, "child"))).toBe("permission-denied");
  expect(await codeOf(submit("single", "wrong-uid", { ...bob, lifecycleUid: uid }))).toBe("expired");
  expect(await codeOf(pools.caller.submit(endpoint, "single", "none"))).toBe("bad-request");
  await submit("single", "fits", bob);
  expect(await codeOf(submit("single", "over", bob))).toBe("resource-exhausted");
  await expect.poll(() => obligationOf("over", bob)).toMatchObject({ state: "rejected" });
});

test("an item without a target has the same fields as before, and a worker that expects one does not run it", async () => {
  const goal = await pools.caller.submit(endpoint, "plain", "text", { id: "plain" });
  const subject = poolSubjects("main", { endpoint, pool: "plain" }).item(keyOf("plain"));
  const stored = parseJson((await leaderLast(await space.store(), "EPW_main", subject))?.data ?? new Uint8Array());
  expect(Object.keys(stored as object).join(" ")).toBe(
    "acceptedAt caller fingerprint id request sourceSeq v workExpiry",
  );
  const { drain } = await startWorker(worker, { endpoint, pool: targeted("plain") }, async () => "ran");
  onTestFinished(() => void drain());
  expect(await failure(goal.result())).toMatchObject({ code: "failed-precondition", outcome: "not-executed" });
});

test("W131.11 retiring the target aborts a running item, and leaves another actor's", async () => {
  const [leaving, staying] = [await newActor("leaving"), await newActor("staying")];
  const [items, release] = [new Map<string, WorkItem>(), Promise.withResolvers<string>()];
  const options = { endpoint, pool: targeted("running"), concurrency: 2, onTrouble: () => undefined };
  const { drain } = await startWorker(worker, options, (id, item) => {
    items.set(id, item);
    return id === "leaving" ? aborted(item.signal) : release.promise;
  });
  onTestFinished(() => void drain());
  const goals = [await submit("running", "leaving", leaving), await submit("running", "staying", staying)];
  await expect.poll(() => items.size).toBe(2);
  expect(items.get("leaving")?.target).toEqual(leaving);
  await startRetiring(leaving).then((complete) => complete());
  // It may have had effects.
  expect(await failure(goals[0].result())).toMatchObject({ code: "expired", outcome: "unknown" });
  await expect.poll(() => items.get("leaving")?.signal.aborted).toBe(true);
  release.resolve("done");
  expect(await goals[1].result()).toBe("done");
});

test("W131.11 once a retirement has begun, no item of the actor is leased, renewed or committed", async () => {
  const [target, active] = [await newActor("early"), await newActor("active")];
  const ids = ["renewed", "committed", "waiting"];
  for (const id of ids) await submit("early", id, target);
  const [renewed, committed] = [await takeOne("early"), await takeOne("early")];
  await startRetiring(target);
  const renewal = await worker.call(endpoint, "lease", { pool: "early", renew: [refOf(renewed)] });
  expect(renewal.data).toMatchObject({ verdicts: [{ error: { code: "expired" } }] });
  expect((await failure(commit("early", committed))).code).toBe("expired");
  await submit("early", "active", active);
  expect((await takeOne("early")).args).toBe("active");
  for (const id of ids) expect(await resultsOf("early", id)).toMatchObject([{ state: "expired" }]);

  const { journal, close } = await openJournal(space);
  onTestFinished(close);
  const refused = await failure(withdrawItems(journal, { items: [{ endpoint, item: keyOf("active") }] }));
  expect([refused.code, await resultsOf("early", "active")]).toEqual(["failed-precondition", []]);
});

test("W131.11 after a crash at any write of a retirement, each item has one result and none runs for the successor", async () => {
  const other = await newActor("other");
  let target = await newActor("reused");
  let crashes = 0;
  for (let round = 0, isPastLastWrite = false; !isPastLastWrite; round += 1) {
    const point = { at: Math.floor(round / 2) + 1, when: round % 2 === 0 ? "before" : "after" } as const;
    const [leased, queued, others] = ["leased", "queued", "others"].map((name) => `${name}-${round}`);
    await submit("crashes", leased, target);
    const lease = await takeOne("crashes");
    await submit("crashes", queued, target);
    const goal = await submit("crashes", others, other);
    const complete = await startRetiring(target);
    const hasCrashed = await retireHere(target, complete.opId, point);
    crashes += Number(hasCrashed);
    // There is no crash after a write that conflicts, as that of the leased item's row does.
    isPastLastWrite = !hasCrashed && point.when === "before";
    const hasFrontier = (await record(`frontier.${target.lifecycleUid}`)) !== undefined;
    const hasOwnItems = (await pools.info("crashes"))?.items.some(({ id }) => id !== others);
    expect({ hasFrontier, hasOwnItems }).not.toEqual({ hasFrontier: true, hasOwnItems: true });
    await complete();

    expect((await pools.info("crashes"))?.items.map(({ id }) => id)).toEqual([others]);
    for (const id of [leased, queued]) expect(await obligationOf(id, target)).toMatchObject({ state: "terminal" });
    const retired = target;
    target = await newActor("reused");
    expect((await failure(commit("crashes", lease))).code).toBe("expired");
    expect((await failure(submit("crashes", `late-${round}`, retired))).code).toBe("expired");
    for (const id of [leased, queued]) expect(await resultsOf("crashes", id)).toMatchObject([{ state: "expired" }]);
    const next = await takeOne("crashes");
    expect(next.target).toEqual(other);
    await commit("crashes", next);
    expect(await goal.result()).toBe("done");
  }
  // For each item its lease row, result and obligation. Then the frontier, the gate and the head.
  expect(crashes).toBeGreaterThanOrEqual(2 * (2 * 3 + 3) - 1);
}, 180_000);

// This stops the provisioner, so it is last.
test("W131.11 an item whose admission was interrupted at any write is rejected or ended by the retirement", async () => {
  const writes = ["obligation", "reservation", "decision", "item", "accepted obligation"];
  const targets: ItemTarget[] = [];
  for (const at of writes.keys()) targets.push(await newActor(`admitted${at}`));
  await space.provisioner.kill("SIGTERM");
  const states: unknown[] = [];
  for (const [index, target] of targets.entries()) {
    const [id, crashed] = [`admitted-${index}`, Promise.withResolvers<void>()];
    const stop = await runJournal(space, { at: index + 1, when: "after", kill: crashed.resolve });
    const ending = submit("admitted", id, target).then(
      async (goal) => (await goal.outcome()).state,
      (error) => `rejected as ${error.code}`,
    );
    await crashed.promise.then(stop);
    await retireHere(target, `retire-${index}`);
    expect(await obligationOf(id, target)).toMatchObject({ state: index < 2 ? "rejected" : "terminal" });
    const stopSuccessor = await runJournal(space);
    states.push(await ending);
    expect(await take("admitted")).toEqual([]);
    // Otherwise the next round would get this submission again, and count its writes.
    await expectDecided(await space.store(), endpoint);
    await stopSuccessor();
  }
  expect(states).toEqual(["rejected as expired", "rejected as expired", "expired", "expired", "expired"]);
}, 180_000);
