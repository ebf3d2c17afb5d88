/** How the totals are counted and stored, on a broker of its own. */
import { randomBytes } from "node:crypto";
import { type NatsConnection, connect } from "@nats-io/transport-node";
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import { readTotalsReport } from "../../cli/requests/totals/read.ts";
import { BATCH_ROWS } from "../../services/delivery/requests/totals/counter.ts";
import { PAGE_ENTRIES } from "../../services/delivery/requests/totals/pages.ts";
import { createTotals } from "../../services/delivery/requests/totals/totals.ts";
import type { Totals } from "../../services/delivery/requests/totals/types.ts";
import { Bucket } from "../../shared/core/broker/storage/bucket.ts";
import { SimulatedCrash, type Writer, createWriter } from "../../shared/core/broker/storage/write.ts";
import type { TotalsQuery } from "../../shared/requests/contract/totals.ts";
import { type RequestRow, requestKey } from "../../shared/requests/rows.ts";
import { DAY_MS, dayOf } from "../../shared/requests/totals/days.ts";
import { type TestBroker, startBroker } from "../support/broker/nats-server.ts";
import { api, makeStream } from "../support/broker/raw-jetstream.ts";
import { times } from "./support/stored-history.ts";

const NOW = Date.now();
const TODAY = dayOf(NOW);
let broker: TestBroker;
let nc: NatsConnection;
let records: Bucket;
let errors: unknown[];

const createBucket = () =>
  makeStream(nc, "KV_records", {
    subjects: ["$KV.records.>"],
    allow_direct: true,
    allow_msg_ttl: true,
    max_msgs_per_subject: 1,
    max_msg_size: 256 * 1024,
  });
const deleteBucket = () => api(nc, "STREAM.DELETE.KV_records");

beforeAll(async () => {
  broker = await startBroker();
  nc = await connect({ servers: broker.url });
  records = new Bucket(nc, "records");
});
afterAll(async () => {
  await nc.close();
  await broker.stop();
});
beforeEach(async () => {
  errors = [];
  await createBucket();
});
afterEach(deleteBucket);

function newProcess(writer?: Writer): Totals {
  const store = { nc, records: new Bucket(nc, "records", writer), connectionChanges: () => 0 };
  return createTotals({ ...store, signal: new AbortController().signal }, (error) => errors.push(error));
}

const used = (tokens: number, amount = 0.1, currency = "USD"): Partial<RequestRow> => ({
  agent: "local.helper",
  usage: { "local.helper": { tokens, cost: { amount, currency } } },
});

async function save(row: RequestRow): Promise<RequestRow> {
  await records.update(requestKey(row.sender, row.id), () => row);
  return row;
}

async function send(actor: string, fields: Partial<RequestRow> = {}): Promise<RequestRow> {
  const id = `req_${randomBytes(12).toString("hex")}`;
  const row: RequestRow = {
    v: 1,
    id,
    messageId: `${id}-1`,
    sender: { owner: "local", actor, uid: "" },
    to: { role: "desk" },
    digest: "",
    createdAt: NOW,
    expiresAt: NOW,
    after: { dm: 0, task: 0 },
    ...fields,
  };
  await records.tryCreate(requestKey(row.sender, id), row);
  return row;
}

function report(query: Partial<TotalsQuery> = {}, totals = newProcess()) {
  const call = async (_endpoint, _command, args) => {
    const data = await totals.read(args);
    expect(Buffer.byteLength(JSON.stringify(data))).toBeLessThan(240 * 1024);
    return { data };
  };
  return readTotalsReport(call, { from: dayOf(NOW - 29 * DAY_MS), to: TODAY, by: ["requester"], ...query });
}

const summary = async (totals?: Totals) =>
  (await report({}, totals)).groups.map(({ requester, requests, tokens }) => `${requester} ${requests} ${tokens}`);

async function storedText(filter: string): Promise<string> {
  const rows = await Array.fromAsync(records.rows({ filter, limit: 256 }));
  return rows.map(({ data }) => Buffer.from(data).toString()).join("");
}

/** Runs `work` with a process that dies at each of its writes in turn, until one has no write left to die at. */
async function crashAtEachWrite(
  prepare: () => Promise<unknown>,
  work: (totals: Totals) => Promise<unknown>,
  check: () => Promise<void>,
) {
  for (let at = 1; ; at += 1) {
    await deleteBucket();
    await createBucket();
    await prepare();
    const thrown = await work(newProcess(createWriter({ nc, crashAt: { at, when: "after" } }))).catch((error) => error);
    await check();
    if (!(thrown instanceof SimulatedCrash)) return at - 1;
  }
}

/** A process whose write with this number waits until `resume` is called. */
function frozenProcess(at: number) {
  const [frozen, resumed, writer] = [
    Promise.withResolvers<void>(),
    Promise.withResolvers<void>(),
    createWriter({ nc }),
  ];
  let writes = 0;
  const delayed =
    (write) =>
    async (...args) => {
      writes += 1;
      if (writes === at) {
        frozen.resolve();
        await resumed.promise;
      }
      return write(...args);
    };
  const totals = newProcess({ ...writer, create: delayed(writer.create), cas: delayed(writer.cas) });
  return { totals, frozen: frozen.promise, resume: resumed.resolve };
}

test("requests are totalled by day, requester and role, with exact sums for each currency", async () => {
  const midnight = Date.parse(TODAY);
  await send("ann", { ...used(1, 0.1), createdAt: midnight });
  await send("ann", { ...used(2, 0.2), createdAt: midnight - 1 });
  await send("front", { ...used(4, 7, "EUR"), requester: { id: "local.ann" }, to: { agent: "local.helper" } });
  await send("bob", { agent: "local.helper" });
  await send("bob", { agent: "local.helper", usage: { "local.helper": { tokens: 8 } } });
  await send("bob");

  const { groups, total } = await report();
  const costs = [
    { amount: 7, currency: "EUR" },
    { amount: 0.3, currency: "USD" },
  ];
  expect(groups).toEqual([
    { requester: "local.bob", requests: 3, tokens: 8, costs: [], unreported: { tokens: 1, cost: 2 } },
    { requester: "local.ann", requests: 3, tokens: 7, costs, unreported: { tokens: 0, cost: 0 } },
  ]);
  expect(total).toEqual({ requests: 6, tokens: 15, costs, unreported: { tokens: 1, cost: 2 } });
  expect((await report({ by: ["day", "role"], requester: "ann" })).groups).toMatchObject([
    { day: dayOf(midnight - 1), role: "desk", tokens: 2 },
    { day: TODAY, agent: "local.helper", tokens: 4 },
    { day: TODAY, role: "desk", tokens: 1 },
  ]);
  expect((await report({ from: TODAY, role: "desk" })).total).toMatchObject({ requests: 4, tokens: 9 });
  for (const query of [{ from: "2027-02-30" }, { from: dayOf(NOW + DAY_MS) }, { from: dayOf(NOW - 400 * DAY_MS) }])
    await expect(report(query)).rejects.toMatchObject({ code: "bad-request" });
});

test("a request counts once, with its latest usage, also as a copy, as a tombstone and after its row has expired", async () => {
  const totals = newProcess();
  const request = await send("ann", used(5));
  expect(await summary(totals)).toEqual(["local.ann 1 5"]);
  await save({ ...request, ...used(9) });
  expect(await summary(totals)).toEqual(["local.ann 1 9"]);
  await save({ ...request, ...used(9), id: `req_${"0".repeat(24)}`, erasedAt: NOW });
  expect(await summary(totals)).toEqual(["local.ann 1 9"]);
  await records.pruneMatching("request.>");
  await send("ann", { messageId: request.messageId, createdAt: NOW - DAY_MS, hadExpired: true });
  expect(await summary()).toEqual(["local.ann 1 9"]);
  expect(errors).toEqual([]);
});

test("an unreadable request is reported, and the others are counted", async () => {
  await records.tryCreate("request.local.ann.req_0", { v: 2 });
  await send("ann", used(5));
  expect(await summary()).toEqual(["local.ann 1 5"]);
  expect(errors).toMatchObject([{ message: expect.stringContaining("req_0") }]);
});

test("a crash after any write of a batch changes no figure", async () => {
  const prepare = async () => {
    const first = await send("ann", used(1000));
    await newProcess().catchUp();
    await save({ ...first, ...used(1) });
    await times(PAGE_ENTRIES + 10, () => send("ann", used(1)));
    await send("bob", used(2));
  };
  const check = async () =>
    expect(await summary()).toEqual([`local.ann ${PAGE_ENTRIES + 11} ${PAGE_ENTRIES + 11}`, "local.bob 1 2"]);
  // Three pages, two rows of sums and the cursor.
  expect(await crashAtEachWrite(prepare, (totals) => totals.catchUp(), check)).toBe(6);
});

test.each([1, 2, 3])(
  "a process that freezes before write %i brings back neither old usage nor an erased name",
  async (at) => {
    const request = await send("ann", used(5));
    const slow = frozenProcess(at);
    const counting = slow.totals.catchUp();
    await slow.frozen;
    await save({ ...request, ...used(9) });
    await newProcess().erase("local.ann");
    slow.resume();
    await counting;
    expect(await summary()).toEqual(["erased 1 9"]);
    expect((await storedText("requsage.>")) + (await storedText("reqsums.>"))).not.toContain("local.ann");
  },
);

test("two processes count more than a batch of requests of one second, while these change", async () => {
  const [first, second] = [newProcess(), newProcess()];
  const count = BATCH_ROWS + 500;
  const requests = (await times(count, () => send("shop", used(1)))) as RequestRow[];
  await Promise.all([
    first.catchUp(),
    second.catchUp(),
    times(500, (index) => save({ ...requests[index * 20], ...used(3) })),
  ]);
  await Promise.all([first.catchUp(), second.catchUp()]);
  const costs = [{ amount: 1050, currency: "USD" }];
  expect((await report()).total).toMatchObject({ requests: count, tokens: count + 1000, costs });
}, 120_000);

test("a query says if counting is behind, and up to when", async () => {
  await send("ann", used(1));
  expect(await report()).not.toHaveProperty("behind");
  await send("ann", used(1));
  const slow = frozenProcess(1);
  expect(await report({}, slow.totals)).toMatchObject({
    total: { requests: 1 },
    behind: { countedUntil: expect.any(Number) },
  });
  slow.resume();
  expect((await report({}, slow.totals)).total.requests).toBe(2);
}, 30_000);

test("pages are removed once their requests are, and sums after 400 days", async () => {
  await send("ann", { ...used(5), createdAt: NOW - 20 * DAY_MS });
  await send("bob", used(1));
  const totals = newProcess();
  const expireAfter = async (days: number) => {
    await totals.expire(NOW + days * DAY_MS);
    return (await storedText("requsage.>")).match(/local\.(ann|bob)/g)?.toSorted() ?? [];
  };
  expect(await expireAfter(7)).toEqual(["local.ann", "local.bob"]);
  expect(await expireAfter(9)).toEqual(["local.bob"]);
  expect(await expireAfter(16)).toEqual([]);
  await expireAfter(379);
  expect(await summary()).toEqual(["local.ann 1 5", "local.bob 1 1"]);
  await expireAfter(380);
  expect(await summary()).toEqual(["local.bob 1 1"]);
});

test("erasing renames a requester and a recipient in open and final days, also after a crash at any write", async () => {
  const prepare = async () => {
    await send("ann", { ...used(8), createdAt: NOW - 20 * DAY_MS });
    await newProcess().expire(NOW + 9 * DAY_MS);
    await send("ann", used(4));
    await send("anna", { ...used(2), to: { agent: "local.ann" } });
    expect(await newProcess().findActors("ann")).toEqual(["local.ann"]);
  };
  const check = async () => {
    const totals = newProcess();
    await totals.erase("local.ann");
    expect((await report({ by: ["requester", "role"] })).groups).toMatchObject([
      { requester: "erased", role: "desk", requests: 2, tokens: 12 },
      { requester: "local.anna", agent: "erased", tokens: 2 },
    ]);
    expect((await storedText("requsage.>")) + (await storedText("reqsums.>"))).not.toContain('local.ann"');
  };
  expect(await crashAtEachWrite(prepare, (totals) => totals.erase("local.ann"), check)).toBeGreaterThan(8);
});

test("a day with too many names, or with odd costs, keeps its figures within the size of a message", async () => {
  const count = 6000;
  const role = (index: number) => String(index).padStart(64, "r");
  await times(count, (index) => send(`user${index % 2}`, { ...used(1), to: { role: role(index) } }));
  await times(6, (index) => send("odd", used(0, 1, `C${index}`)));
  await send("odd", used(0, 1e300));

  const { groups, total, mayFallShort } = await report({ by: ["requester", "role"] });
  expect(total).toMatchObject({ requests: count + 7, tokens: count, unreported: { cost: 3 } });
  expect(total.costs).toContainEqual({ amount: 600, currency: "USD" });
  expect(groups[0]).toMatchObject({ requester: "(other)", role: "(other)" });
  expect(mayFallShort).toBeUndefined();
  expect(await report({ requester: "user0" })).toMatchObject({ mayFallShort: true });
}, 120_000);
