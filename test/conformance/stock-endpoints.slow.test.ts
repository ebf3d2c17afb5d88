/**
 * A client on unmodified nats.js follows its own work, and another actor cannot. The cluster's file has sign-in, and
 * this one static credentials.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import { Bucket } from "../../shared/core/broker/storage/bucket.ts";
import { addBuiltinEndpoint } from "../../shared/endpoints/client/builtin-digests.ts";
import {
  defineAction,
  defineCluster,
  defineRecord,
  hostEndpoint,
  registerVirtualEndpoint,
  startWorker,
  z,
} from "../../shared/sdk/endpoint/index.ts";
import { RETENTION_CLUSTER } from "../../shared/spaces/contract/retention.ts";
import { reservedSchemas } from "../../services/provisioner/endpoints/reserved-schemas.ts";
import { textPool } from "../support/endpoints/pool-endpoint.ts";
import { createProber, tap } from "../support/broker/probe.ts";
import { failure } from "../support/refusal.ts";
import { expectViewsSeparated, postAs } from "./support/manager-view.ts";
import { expectUploadReadable } from "./support/upload.ts";
import { startMembers } from "./support/members.ts";
import { frontRoot } from "../support/identity/holders.ts";
import { api } from "../support/broker/raw-jetstream.ts";

const cluster = import.meta.url.endsWith("?cluster");
const [SHOP, QUEUE] = ["com.example.shop", "com.example.queue"];
const [FACTS, EVENTS] = ["cotal.main.epf.com_example_shop", "cotal.main.epe.com_example_shop.*.*"];
const [RECORDS, KEYS] = ["KV_cotal_records_main", "$KV.cotal_records_main"];
const CHANNELS = "KV_cotal_channels_main";
const POLL = { timeout: 30_000 };
const text = { input: z.string(), output: z.string() };
const [order, price] = ["order", "price"].map((name) => defineRecord({ name, spec: z.string(), status: z.string() }));
const [sold, audited] = ["sold", "audited"].map((name) => ({ name, schema: z.string() }));
const { action: _, ...note } = defineAction({ name: "note", input: z.string() });
const echo = { name: "echo", class: "ephemeral", effect: "read", ...text };
const poke = { ...echo, name: "poke", effect: "write", modes: ["owner"] };
const pack = textPool("pack", { leaseMs: 600_000 });
const clustersOf = (endpoint, commands, more) => [
  defineCluster({ urn: `${endpoint}.v1`, revision: 1, commands, ...more }),
];

/** `rival` has the same owner and capabilities as `ann`. `narrow` may only work, and read one event and one kind. */
let space, service, hosts, ann, rival, narrow, outsider;
const [shipped, poked] = [[], []];
beforeAll(async () => {
  space = await startMembers({ auth: cluster ? "user" : "static", cluster });
  service = { servers: [space.url], credentials: await space.sdkCredentials("shop", { capabilities: ["serve"] }) };
  for (const endpoint of [SHOP, QUEUE]) await space.call("endpoint-assign", { endpoint, owner: space.owner });
  const actions = [defineAction({ name: "ship", ...text }), defineAction({ name: "visit", ...text, modes: ["owner"] })];
  const clusters = clustersOf(SHOP, [echo, note, pack, poke, ...actions], {
    attributes: [order, price],
    events: [sold, audited],
  });
  const ship = async (what, { checkpoint, progress }) => {
    shipped.push(what);
    if (what === "traced") await progress("half");
    if (what === "traced") await progress("x".repeat(12_000));
    if (what === "ask") await checkpoint("sure", { timeoutMs: 600_000 });
    return `shipped ${what}`;
  };
  const aimed = async (what) => (poked.push(what), what);
  const handlers = { echo: async (said) => said, note: async () => undefined, ship, poke: aimed, visit: aimed };
  hosts = [];
  while (hosts.length < 2) hosts.push(await hostEndpoint(service, { endpoint: SHOP, clusters, handlers }));
  for (const host of hosts) space.defer(host.drain);
  await registerVirtualEndpoint(service, { endpoint: QUEUE, clusters: clustersOf(QUEUE, [pack]) });
  ann = await space.stock("ann", { capabilities: [SHOP, QUEUE] });
  rival = await space.stock("rival", { capabilities: [SHOP, QUEUE] });
  narrow = await space.stock("narrow", { capabilities: ["order", "sold", "worker"].map((name) => `${SHOP}:${name}`) });
  outsider = await space.stock("outsider");
});
afterAll(() => space.stop());

const read = async (client, stream, last_by_subj) =>
  (await client.jsm.streams.getMessage(stream, { last_by_subj }))?.json();
const bodies = ({ messages }) => messages.map((message) => message.json());
const namesOf = (commands) => commands.map(({ name }) => name);

async function replay(client, next_by_subj, seq = 1) {
  const next = await client.jsm.direct.getMessage("EPE_main", { next_by_subj, seq });
  return next === null ? [] : [next.json(), ...(await replay(client, next_by_subj, next.seq + 1))];
}

/** Neither a subscription nor any kind of read shows the subject. */
async function expectHidden(client, stream, subject) {
  expect([subject, await createProber(client.nc).isRefused({ op: "sub", subject })]).toEqual([subject, true]);
  await expect(read(client, stream, subject)).rejects.toThrow(/may not read/);
  await expect(client.jsm.streams.getMessage(stream, { next_by_subj: subject, seq: 1 })).rejects.toThrow(
    /may not read/,
  );
  const direct = await client.nc.request(
    `$JS.API.DIRECT.GET.${stream}`,
    JSON.stringify({ multi_last: [subject] }),
    POLL,
  );
  expect(direct.headers.code).toBe(403);
}

/** Subscribes, and waits for a reply from the daemons' server, which then knows of the subscription too. */
async function follow(client, subject) {
  const seen = await tap(client.nc, subject);
  await client.describe("delivery");
  return seen;
}

test.each([
  ["ship", "x", "dec.ME.a1", { id: "a1", goalId: "g1" }, { decision: "accepted", request: { args: "x" } }],
  ["ship", 5, "dec.ME.a2", { id: "a2", goalId: "g2" }, { decision: "rejected", error: { code: "bad-request" } }],
  ["ship", "y", "goal.ME.g3.result", { id: "a3", goalId: "g3" }, { state: "succeeded", data: "shipped y" }],
  ["note", "z", "eff.ME.a4", { id: "a4" }, { outcome: "ran" }],
])("W134.13 after %s %j, only the caller receives and reads %s", async (command, args, topic, ids, fact) => {
  const subject = `${FACTS}.${topic.replace("ME", ann.caller)}`;
  const seen = await follow(ann, subject);
  expect(await read(ann, "EPF_main", subject)).toBeUndefined();
  await ann.submit(SHOP, command, args, ids);
  await expect.poll(() => bodies(seen)[0], POLL).toMatchObject(fact);
  expect(await read(ann, "EPF_main", subject)).toEqual(bodies(seen)[0]);
  await expectHidden(rival, "EPF_main", subject);
  await expectHidden(rival, "EPF_main", `${FACTS}.${topic.replace("ME", "*.*.*")}`);
  expect(await createProber(ann.nc).isRefused({ op: "pub", subject })).toBe(true);
});

test("W134.06 an id that is reused with other arguments gets a conflict, and its work never runs", async () => {
  const subject = `${FACTS}.dec.${ann.caller}.reused`;
  const seen = await follow(ann, `${FACTS}.dec.${ann.caller}.>`);
  const ids = { id: "reused", goalId: "reused" };
  await ann.submit(SHOP, "ship", "first", ids);
  await expect.poll(() => read(ann, "EPF_main", `${FACTS}.goal.${ann.caller}.reused.result`), POLL).toBeDefined();
  const accepted = await read(ann, "EPF_main", subject);

  const { seq } = await ann.submit(SHOP, "ship", "second", ids);
  const conflicts = () => seen.messages.filter((message) => message.subject !== subject);
  await expect.poll(() => conflicts().map((message) => message.subject), POLL).toEqual([`${subject}.${seq}`]);
  const conflict = conflicts()[0].json();
  expect(conflict).toMatchObject({ id: "reused", decision: "rejected", sourceSeq: seq, error: { code: "conflict" } });
  expect(conflict.fingerprint).not.toBe(accepted.fingerprint);
  expect(await read(ann, "EPF_main", `${subject}.${seq}`)).toBeUndefined();
  expect(await read(ann, "EPF_main", subject)).toEqual(accepted);

  // An identical submission is no conflict. Its result is published after any decision about it.
  const results = await follow(ann, `${FACTS}.goal.${ann.caller}.reused.result`);
  await ann.submit(SHOP, "ship", "first", ids);
  await expect.poll(() => bodies(results), POLL).toHaveLength(1);
  expect(conflicts()).toHaveLength(1);
  expect(shipped.filter((what) => what === "first" || what === "second")).toEqual(["first"]);
});

test("W135.04 W134.13 a repeated lease is the same, one lease is committed, and only the submitter sees the result", async () => {
  const subject = `${FACTS}.wrk.pack.${ann.caller}.p1`;
  const [seen, decided] = [await follow(ann, subject), await follow(ann, `${FACTS}.dec.${ann.caller}.>`)];
  await ann.submit(SHOP, "pack", "box", { id: "p1" });
  await expect.poll(() => bodies(decided).map(({ id }) => id), POLL).toContain("p1");
  let calls = 0;
  const take = async () => (await narrow.call(SHOP, "lease", { pool: "pack" }, { id: `l${calls}` })).data.leases;
  await expect.poll(() => ((calls += 1), take()), POLL).toHaveLength(1);
  const [lease] = await take();
  expect(lease).toMatchObject({ args: "box", attempt: 1, worker: { id: narrow.id, lifecycleUid: narrow.uid } });
  const commit = (change) =>
    narrow.call(SHOP, "commit", { pool: "pack", ...lease, ...change, outcome: { state: "succeeded", data: "packed" } });
  expect(await commit({ fencingToken: 2 })).toMatchObject({ ok: false, error: { code: "conflict" } });
  expect(await commit()).toMatchObject({ ok: true, data: { state: "succeeded" } });
  await expect.poll(() => bodies(seen)[0], POLL).toMatchObject({ data: "packed" });
  expect(await read(ann, "EPF_main", subject)).toMatchObject({ data: "packed" });
  for (const other of [rival, narrow]) await expectHidden(other, "EPF_main", subject);
});

test("W135.04 a worker gets its items when they do not fill a batch, or exceed its size", async () => {
  const session = await space.sessions.own({
    credentials: await space.sdkCredentials("packer", { capabilities: [SHOP, `${SHOP}:worker`] }),
  });
  const items = ["a", "b".repeat(200_000), "c".repeat(200_000), "d"];
  const goals = await Promise.all(items.map((item) => session.submit(SHOP, "pack", item)));
  const worker = await startWorker(session, { endpoint: SHOP, pool: pack, concurrency: 8 }, async (item) => item[0]);
  expect(await Promise.all(goals.map((goal) => goal.result()))).toEqual(["a", "b", "c", "d"]);
  await worker.drain();
});

test("W133.06 a submission's trace context is in its facts and progress", async () => {
  const trace = { traceparent: `00-${"a".repeat(32)}-${"b".repeat(16)}-01`, tracestate: "acme=1" };
  const correlation = { ...trace, baggage: `tenant=${"7".repeat(8000)}` };
  const fact = (topic) => read(ann, "EPF_main", `${FACTS}.${topic.replace("ME", ann.caller)}`);
  await ann.submit(SHOP, "ship", "traced", { id: "t1", goalId: "t1", correlation });
  await ann.submit(SHOP, "note", "traced", { id: "t2", correlation });
  await ann.submit(SHOP, "note", "traced", { id: "t3", correlation: { ...trace, baggage: "\n", other: 1 } });
  for (const id of ["t4", "t5"]) await ann.submit(SHOP, "pack", "traced", { id, correlation });
  await expect.poll(() => fact("dec.ME.t5"), POLL).toMatchObject({ request: { correlation } });
  expect(await ann.call(SHOP, "cancel", { goalId: "t5" })).toMatchObject({ ok: true });
  let lease;
  const take = async () => ([lease] = (await narrow.call(SHOP, "lease", { pool: "pack" })).data.leases);
  await expect.poll(take, POLL).toMatchObject([correlation]);
  await narrow.call(SHOP, "commit", { pool: "pack", ...lease, outcome: { state: "succeeded", data: "" } });
  for (const topic of ["goal.ME.t1.result", "eff.ME.t2", "wrk.pack.ME.t4", "wrk.pack.ME.t5"])
    await expect.poll(async () => (await fact(topic))?.correlation, POLL).toEqual(correlation);
  await expect.poll(async () => (await fact("eff.ME.t3"))?.correlation, POLL).toEqual(trace);
  expect(await replay(ann, `${EVENTS}.goal.${ann.caller}.t1.progress`)).toEqual(
    [correlation, trace].map((each) => expect.objectContaining({ correlation: each })),
  );
  await ann.submit(SHOP, "note", 7, { id: "t6", correlation });
  await expect.poll(() => fact("dec.ME.t6"), POLL).toMatchObject({ decision: "rejected", correlation });
});

test("W136A.09 only the caller learns of its checkpoint, and reads its transitions", async () => {
  const waiting = `${EVENTS}.goal.${ann.caller}.g5.waiting`;
  const seen = await follow(ann, waiting);
  const correlation = { baggage: "tenant=7" };
  await ann.submit(SHOP, "ship", "ask", { id: "a5", goalId: "g5", correlation });
  await expect.poll(() => bodies(seen), POLL).toMatchObject([{ correlation }]);
  const token = bodies(seen)[0].data.checkpoint;
  const [goal, key] = [`${KEYS}.goal.com_example_shop.${ann.caller}.g5.status`, `cp.com_example_shop.${token}.status`];
  expect(await read(ann, RECORDS, goal)).toMatchObject({ state: "waiting", checkpoint: token });
  const watch = await (await ann.bucket("records")).watch({ key });
  await expect((await rival.bucket("records")).watch({ key })).rejects.toThrow(/may not read/);

  const { deadline } = await read(ann, RECORDS, `${KEYS}.${key}`);
  await hosts[0].checkpoints.extend(token, deadline + 1);
  expect(await rival.call(SHOP, "resume", { token })).toMatchObject({ error: { code: "permission-denied" } });
  expect(await ann.call(SHOP, "resume", { token })).toMatchObject({ ok: true });
  for await (const entry of watch) if (entry.json().state === "resumed") break;
  await expect
    .poll(() => replay(ann, `${EVENTS}.cp.${token}.*`), POLL)
    .toMatchObject([
      { topic: `cp.${token}.waiting`, data: { generation: 1, deadline } },
      { topic: `cp.${token}.waiting`, data: { generation: 2, deadline: deadline + 1 } },
      { topic: `cp.${token}.resumed` },
    ]);
  expect(await read(ann, "EPF_main", `${FACTS}.cp.${token}`)).toMatchObject({ outcome: "resumed" });
  for (const subject of [waiting, `${EVENTS}.cp.${token}.*`, `${EVENTS}.cp.>`])
    await expectHidden(rival, "EPE_main", subject);
  for (const subject of [goal, `${KEYS}.${key}`]) await expectHidden(rival, RECORDS, subject);
  await expectHidden(rival, "EPF_main", `${FACTS}.cp.${token}`);
});

test("W133.06 W135.03 events are received and replayed within the granted subtree", async () => {
  const [all, one] = [await follow(ann, `${EVENTS}.ev.>`), await follow(narrow, `${EVENTS}.ev.*.sold`)];
  await hosts[0].emit(audited, "books", { baggage: "tenant=7", other: 1 });
  await hosts[0].emit(sold, "a hat");
  await expect.poll(() => bodies(all), POLL).toMatchObject([{ data: "books" }, { data: "a hat" }]);
  expect(bodies(all).map(({ correlation }) => correlation)).toEqual([{ baggage: "tenant=7" }, undefined]);
  await expect.poll(() => bodies(one), POLL).toMatchObject([{ data: "a hat" }]);
  expect(await replay(ann, `${EVENTS}.ev.>`)).toEqual(bodies(all));
  expect(await replay(narrow, `${EVENTS}.ev.*.sold`)).toEqual(bodies(one));
  for (const topic of ["ev.>", "ev.*.audited", "ev.*.*"]) await expectHidden(narrow, "EPE_main", `${EVENTS}.${topic}`);
  await expectHidden(outsider, "EPE_main", `${EVENTS}.ev.*.sold`);
  await expectHidden(ann, "EPE_main", `${EVENTS}.>`);
});

test("W135.03 records are read, listed and watched within the granted subtree", async () => {
  const first = await hosts[0].records(order).create("o1", "one hat");
  await hosts[0].records(price).create("hat", "ten");
  const [key, other] = ["com_example_shop.record.order.o1.spec", "com_example_shop.record.price.hat.spec"];
  const records = await narrow.bucket("records");
  expect(await read(ann, RECORDS, `${KEYS}.${other}`)).toMatchObject({ value: "ten" });
  expect((await records.get(key)).revision).toBe(first.specRevision);
  const keys = await Array.fromAsync(await records.keys());
  expect(keys).toContain(`svc.com_example_shop.${hosts[0].instanceId}.spec`);
  expect(keys.filter((one) => !one.startsWith("svc."))).toEqual([key]);
  const values = [];
  for await (const entry of await records.watch({ key: "com_example_shop.>" })) {
    if (values.push(entry.json().value) === 2) break;
    await hosts[0].records(order).setSpec(first, "two hats");
  }
  expect(values).toEqual(["one hat", "two hats"]);
  await expectHidden(narrow, RECORDS, `${KEYS}.${other}`);
  await expectHidden(outsider, RECORDS, `${KEYS}.${key}`);
  await expectHidden(ann, RECORDS, `${KEYS}.lifecycle.${ann.id}`);
  await expect((await outsider.bucket("records")).watch({ key })).rejects.toThrow(/may not read/);
  for (const stream of [RECORDS, "EPF_main", "EPE_main"]) {
    await expect(ann.jsm.streams.info(stream, { subjects_filter: ">" })).rejects.toThrow(/may not list/);
  }
});

// A static credential cannot be narrowed.
test.runIf(cluster)("a watch of records ends with its capability, even if the client subscribes again", async () => {
  const login = await space.login("former", { capabilities: [SHOP] });
  const former = await space.connectStock(login);
  const deliver_subject = `${login.options.inboxPrefix}.watch`;
  // This subscriber keeps both consumers alive, as a client that reconnects would.
  await tap(await frontRoot(space, "main"), deliver_subject);
  for (const [name, key] of [
    ["lost", "com_example_shop.record.>"],
    ["kept", "svc.>"],
  ]) {
    await former.jsm.consumers.add(RECORDS, {
      name,
      deliver_subject,
      filter_subject: `${KEYS}.${key}`,
      ack_policy: "none",
    });
  }
  await space.login("former", { capabilities: [] });
  const store = await space.store();
  const watches = async () =>
    (await api(store, `CONSUMER.NAMES.${RECORDS}`)).consumers.filter((name) => name.includes(former.uid));
  await expect.poll(watches, POLL).toEqual([`watch_${former.uid}_kept`]);
});

test.runIf(cluster)("a watch of channel settings ends with its read permission, even on a new connection", async () => {
  const login = await space.login("demoted", { subscribe: ["general", "secret"] });
  const demoted = await space.connectStock(login);
  const deliver_subject = `${login.options.inboxPrefix}.watch`;
  await tap(await frontRoot(space, "main"), deliver_subject);
  for (const name of ["general", "secret"]) {
    const filter_subject = `$KV.cotal_channels_main.${name}`;
    await demoted.jsm.consumers.add(CHANNELS, { name, deliver_subject, filter_subject, ack_policy: "none" });
  }
  await space.login("demoted", { subscribe: ["general"] });
  const store = await space.store();
  const watches = async () =>
    (await api(store, `CONSUMER.NAMES.${CHANNELS}`)).consumers.filter((name) => name.includes(demoted.uid));
  await expect.poll(watches, POLL).toEqual([`watch_${demoted.uid}_general`]);
});

test("a client cannot list the watches of channel settings", async () => {
  expect(await ann.jsm.streams.info(CHANNELS)).toMatchObject({ config: { name: CHANNELS } });
  const probes = [{ op: "pub", subject: `$JS.API.CONSUMER.LIST.${CHANNELS}` }];
  expect(await createProber(ann.nc).refused(probes)).toEqual(probes);
});

test("A.10 any agent may yield a turn as itself, and only one that may spawn reads slots and personas", async () => {
  const spawner = await space.stock("spawner", { capabilities: ["spawn"] });
  const probesAs = ({ id, uid }) =>
    ["turn-yield", "slots", "resolve-agent"].map((command) => ({
      op: "pub",
      subject: `cotal.main.ep.one.manager.${command}.${id}.${uid}.${"n".repeat(22)}`,
    }));
  expect(await createProber(spawner.nc).refused(probesAs(spawner))).toEqual([]);
  const prober = createProber(outsider.nc);
  expect(await prober.refused(probesAs(spawner))).toEqual(probesAs(spawner));
  expect(await prober.refused(probesAs(outsider))).toEqual(probesAs(outsider).slice(1));
});

test("W135.01 a capability allows a call to one instance, only as oneself", async () => {
  const session = await space.sessions.own({
    credentials: await space.sdkCredentials("sdk", { capabilities: [SHOP] }),
  });
  for (const { instanceId: instance } of hosts) {
    expect(await ann.call(SHOP, "echo", "hi", { instance })).toMatchObject({
      data: "hi",
      subject: expect.stringContaining(instance),
    });
    expect(await session.endpoints.call(SHOP, "echo", "hi", { instance })).toMatchObject({ instanceId: instance });
  }
  expect(await session.endpoints.liveness(SHOP, "x".repeat(26))).toBe("gone");
  for (const [client, { caller }] of [
    [outsider, outsider],
    [narrow, narrow],
    [rival, ann],
  ]) {
    const probes = ["echo", "describe"].map((command) => ({
      op: "pub",
      subject: `cotal.main.ep.inst.com_example_shop.${hosts[0].instanceId}.${command}.${caller}.${"n".repeat(22)}`,
    }));
    expect(await createProber(client.nc).refused(probes)).toEqual(probes);
  }
});

test("W131.04 W132.09 a command runs only for a target whose lifecycle is current", async () => {
  const session = await space.sdk("aimer", { capabilities: [SHOP] });
  const { owner } = session.me.principal;
  const [actor, heads] = ["aimed", new Bucket(await space.store(), "cotal_records_main")];
  const head = `lifecycle.${owner}.${actor}`;
  const activate = async () => {
    const credentials = await space.sdkCredentials(actor);
    // The first sign-in starts a lifecycle. Not the fixture's, whose audit expects a row that retention removes below.
    if (cluster) await postAs(credentials, "/exchange", { actor });
    return { mode: "owner", owner, actor, lifecycleUid: (await heads.get(head)).value.lifecycleUid };
  };
  const call = (target, what = "refused") => session.endpoints.call(SHOP, "poke", what, { target });
  const submit = async (target, what = "refused") => (await session.submit(SHOP, "visit", what, { target })).result();
  const expectExpired = async (target, kinds) => {
    const { code, outcome, details } = await failure(call(target));
    expect([code, outcome, details.map(({ kind }) => kind)]).toEqual(["expired", "not-executed", kinds]);
    expect(await failure(submit(target))).toMatchObject({ code: "expired", outcome: "not-executed" });
  };
  const unmapped = ["ai.cotal.ep.target-unmapped"];
  const target = await activate();
  const { revision } = await heads.get(head);
  expect(await submit({ ...target, mappingRevision: revision }, "pinned")).toBe("pinned");
  expect((await call({ ...target, mappingRevision: revision }, "pinned")).data).toBe("pinned");
  await expectExpired({ ...target, mappingRevision: revision + 1 }, []);
  await expectExpired({ ...target, lifecycleUid: "z".repeat(26) }, []);
  await expectExpired({ ...target, actor: "nobody" }, unmapped);

  if (cluster) await space.call("actor-revoke", { owner, actor }, { endpoint: "auth", deadlineMs: 45_000 });
  else {
    const { opId } = await space.call("deprovision", { owner, actor });
    // The lifecycle is `retiring` until the next call.
    await expectExpired(target, unmapped);
    await space.call("deprovision-complete", { owner, actor, uid: target.lifecycleUid, opId });
  }
  await expectExpired(target, unmapped);
  const successor = await activate();
  await expectExpired(target, []);
  expect((await call(successor, "successor")).data).toBe("successor");
  expect(poked).toEqual(["pinned", "pinned", "successor"]);
});

test("W132.09 only an actor that may host the endpoint can check a target, and only as itself", async () => {
  const [owner, actor] = ann.id.split(".");
  const target = { owner, actor, lifecycleUid: ann.uid };
  const check = (client, endpoint) => client.call("provisioner", "target-check", { endpoint, target });
  const host = await space.stock("checker", { capabilities: ["serve"] });
  expect((await check(host, SHOP)).data).toEqual({ state: "current" });
  for (const refused of [await check(rival, SHOP), await check(host, "com.example.other")])
    expect(refused).toMatchObject({ ok: false, error: { code: "permission-denied" } });
  const subject = `cotal.main.ep.one.provisioner.target-check.${host.caller}.${"n".repeat(22)}`;
  expect(await createProber(rival.nc).isRefused({ op: "pub", subject })).toBe(true);
});

test("W133.02 reserved commands are described with published schemas, and a wrong digest is refused", async () => {
  const described = await Promise.all(
    [ann, narrow, outsider].map(async (one) => (await one.describe(SHOP)).reservedCommands),
  );
  expect(described.map(namesOf)).toEqual([["cancel", "resume"], ["lease", "commit"], []]);
  expect(described.flat()).toMatchObject(
    reservedSchemas().map(({ name, input, output }) => ({
      name,
      inputDigest: input.digest,
      outputDigest: output.digest,
    })),
  );
  const artifact = (digest) => read(ann, "EPC_main", `cotal.main.epc.${digest.slice("sha256:".length)}`);
  for (const { name: command, inputDigest, outputDigest } of described.flat()) {
    for (const digest of [inputDigest, outputDigest])
      expect(await artifact((await artifact(digest)).root)).toHaveProperty("$schema");
    const client = namesOf(described[0]).includes(command) ? ann : narrow;
    const codeWith = async (digests) => (await client.invoke({ endpoint: SHOP, command, ...digests }, {})).error.code;
    // The empty arguments are checked after the digests.
    expect(await codeWith({ inputDigest, outputDigest })).toBe("bad-request");
    for (const digests of [{}, { inputDigest }, { inputDigest: outputDigest, outputDigest }])
      expect(await codeWith(digests)).toBe("contract-mismatch");
  }
});

test("PC.01 an endpoint is virtual, and described without an instance, only while it has only pools", async () => {
  const { commands, reservedCommands } = await ann.describe(QUEUE);
  expect(namesOf([...commands, ...reservedCommands])).toEqual(["pack", "cancel", "resume", "lease", "commit"]);
  await ann.submit(QUEUE, "pack", "box", { id: "q1" });
  await expect
    .poll(() => read(ann, "EPF_main", `cotal.main.epf.com_example_queue.dec.${ann.caller}.q1`), POLL)
    .toMatchObject({ route: "pool.pack" });
  const latest = () => read(ann, RECORDS, `${KEYS}.svc.com_example_queue.*.spec`);
  expect(await latest()).toMatchObject({ activation: { capacity: 10_000 } });

  const clusters = clustersOf(QUEUE, [pack, echo], { revision: 2 });
  const host = await hostEndpoint(service, { endpoint: QUEUE, clusters, handlers: { echo: async (said) => said } });
  expect(await latest()).not.toHaveProperty("activation");
  await host.drain();
  const session = await space.sdk("asker");
  await expect(session.endpoints.describe(QUEUE)).rejects.toMatchObject({ code: "unavailable" });
});

// Views need sign-in. `../agents/remote.slow.test.ts` runs these probes on one broker.
test.runIf(cluster)("W9.12 another actor has none of the permissions of a manager's view", async () => {
  const signIn = (actor) => space.sdkCredentials(actor, { capabilities: ["spawn", "supervise"] });
  await expectViewsSeparated(space.servers.at(-1), await signIn("first"), await signIn("second"));
});

// `../identity/views.slow.test.ts` runs these probes on one broker.
test.runIf(cluster)("W9.09 an uploader gets its last chunk and record, and another actor does not", async () => {
  const admin = await space.sdkCredentials("uploader", { capabilities: ["admin"] });
  await expectUploadReadable(space.servers.at(-1), await space.store(), admin, await space.sdkCredentials("onlooker"));
});

test("W136A.05 a repeated goal gets its result, or after retention its tombstone, and never looks rejected", async () => {
  const [decision, result] = [`${FACTS}.dec.${ann.caller}.a6`, `${FACTS}.goal.${ann.caller}.g6.result`];
  const submit = async () => {
    const taps = [await follow(ann, decision), await follow(ann, result)];
    await ann.submit(SHOP, "ship", "once", { id: "a6", goalId: "g6" });
    await expect.poll(() => taps.every(({ messages }) => messages.length > 0), POLL).toBe(true);
    return taps.map((seen) => bodies(seen)[0]);
  };
  const first = await submit();
  expect(await submit()).toEqual(first);
  addBuiltinEndpoint("provisioner", RETENTION_CLUSTER);
  await space.call("work-limits", { retentionSeconds: 1 });
  const tombstone = { ...first[1], data: { evicted: true } };
  await expect.poll(() => read(ann, "EPF_main", result), POLL).toEqual(tombstone);
  expect(await read(ann, "EPF_main", decision)).toMatchObject({ decision: "accepted", tombstone });
  expect(await submit()).toMatchObject([{ decision: "accepted" }, tombstone]);
  expect(shipped.filter((what) => what === "once")).toHaveLength(1);
});
