/**
 * A restore brings back messages and pending deliveries, but not credentials. The backup comes from separate daemons
 * and is restored under `cotal up`.
 */
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import { streamState } from "../../shared/core/broker/streams/ensure.ts";
import { type InboxItem, connect } from "../../shared/sdk/index.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { parseCreds } from "../../shared/identity/keys/creds.ts";
import { type CliResult, cli, stopAllProcesses, eventually } from "../support/programs/cli.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { api, dump } from "../support/broker/raw-jetstream.ts";
import { failure } from "../support/refusal.ts";
import { type TestSession, take, texts } from "../support/spaces/sessions.ts";
import { startSpace } from "../support/spaces/space.ts";
import { connectStoreObserver } from "../support/spaces/store-observer.ts";
import { backstopOf, copiesOf, markerOf, rowsOf } from "../support/messaging/stored-copies.ts";
import { until } from "../support/until.ts";
import type { Minted } from "../support/spaces/clients.ts";
import { type LocalSpace, localSpaceAt } from "../support/spaces/local-space.ts";

const ALL = { subscribe: [">"], publish: [">"] };
const folder = mkdtempSync(join(tmpdir(), "cotal-backup-"));
const backup = join(folder, "backup");
const fresh = join(folder, "state");
const stores = ["CHAT_main", "DM_main", "TASK_main"] as const;

/** The original space's contents and credentials at backup time. */
type Before = {
  readonly messages: ReadonlyMap<string, readonly string[]>;
  readonly created: string;
  readonly memberships: readonly unknown[];
  readonly limits: Record<string, unknown>;
  readonly away: Minted;
  readonly speaker: Minted;
  readonly credentials: readonly string[];
  readonly requests: readonly { readonly seq: number; readonly id: string }[];
  readonly owed: readonly string[];
};
let before: Before;
let local: LocalSpace;
let store: Connection;

beforeAll(async () => {
  before = await fillAndLose();
  const port = await freePort();
  expectDone(await cli(["restore", backup, "--state", fresh, "--port", String(port), "--json"]));
  expectDone(await cli(["up", "--detach", "--state", fresh, "--json"]));
  local = localSpaceAt(fresh, port);
  store = await connectStoreObserver(fresh, local.url);
});
afterAll(async () => {
  await store?.close();
  await local?.stop();
  stopAllProcesses();
  rmSync(folder, { recursive: true, force: true });
});

function expectDone({ code, out, err }: CliResult): void {
  if (code !== 0) throw new Error(`ended with ${code}: ${out} ${err}`);
}

/** Fills a space, takes the backup while it is served, and destroys it. */
async function fillAndLose(): Promise<Before> {
  const space = await startSpace();
  const delivery = space.delivery;
  await delivery.ready();
  const looking = await space.store();
  const { sessions } = space;
  const passed = (seq: number) => until("fanned out", async () => ((await markerOf(looking))?.sequence ?? 0) >= seq);
  const as = ({ text }: Minted): Promise<TestSession> => sessions.own({ credentials: { kind: "static", text } });

  await space.call("limits-set", { store: "chat", maxPerSubject: 6 });
  await space.call("limits-set", { store: "dm", maxAgeSeconds: 86_400 });
  const [speaker, away, worker, ended, gap] = [
    await space.mint({ actor: "speaker", ...ALL }),
    await space.mint({ actor: "away", ...ALL }),
    await space.mint({ actor: "worker", ...ALL, role: "work" }),
    await space.mint({ actor: "ended", ...ALL }),
    await space.mint({ actor: "gap", ...ALL }),
  ];
  const from = await as(speaker);
  const member = await as(away);
  await member.join("d1");
  await passed((await from.send("d1", "shown")).seq);
  await from.dm(dotForm(away.view.principal), "read");
  await take(member, 2);
  await until("acknowledged", async () => {
    const { waiting, unacknowledged } = await backstopOf(looking, member.me);
    return waiting + unacknowledged === 0;
  });
  await member.close();
  await leaveGap(await as(gap), from, looking);
  // The limit is six per sender and channel, so the stream has a gap.
  for (let n = 1; n <= 8; n += 1) await passed((await from.send("d1", `away ${n}`)).seq);
  await from.dm(dotForm(away.view.principal), "unread");
  await from.dm(dotForm(ended.view.principal), "to one who ends");

  const holder = await as(worker);
  const asked: { seq: number; id: string }[] = [];
  for (const text of ["done", "taken", "waiting"]) {
    const { seq, id } = await from.ask("work", text);
    asked.push({ seq, id });
  }
  const inbox = holder.inbox();
  const done = await inbox.next();
  done.value?.ack();
  await until("off the queue", async () => (await streamState(looking, "TASK_main")).messages === 2);
  const taken = await inbox.next();
  if (taken.value?.text !== "taken") throw new Error("the second request was to come second");
  await until("recorded", async () => (await from.asked.status(asked[1] ?? { seq: 0 })).state === "taken");
  await holder.close();
  const person = ended.view.principal;
  expectDone(await cli(["deprovision", dotForm(person), "--state", space.state, "--server", space.url]));

  const owed = (await copiesOf(looking, member.me)).map(({ text }) => text).filter((text) => text !== "shown");
  expectDone(await cli(["backup", "main", backup, "--state", space.state, "--server", space.url, "--json"]));
  const picture: Before = {
    messages: await messagesOf(looking),
    created: (await streamState(looking, "TASK_main")).created,
    memberships: await rowsOf(looking, member.me),
    limits: (await space.call("limits-show", {})) as Record<string, unknown>,
    away,
    speaker,
    credentials: [speaker.text, away.text, worker.text, readFileSync(operatorFile(space.state), "utf8")],
    requests: asked,
    owed,
  };
  await space.stop();
  return picture;
}

const GAP = ["gap 1", "gap 2", "gap 3", "gap 4"];

/** Acknowledges all but one message, out of order, and keeps reading during the backup. */
async function leaveGap(member: TestSession, from: TestSession, looking: NatsConnection): Promise<void> {
  await member.join("d2");
  const shown = new Set<string>();
  member.onItem(
    ({ text }) => {
      shown.add(text);
      return text === "gap 1" ? new Promise(() => undefined) : undefined;
    },
    { concurrency: GAP.length },
  );
  const left = (copies: number) => async () => {
    const { waiting, unacknowledged } = await backstopOf(looking, member.me);
    return waiting === 0 && unacknowledged === copies;
  };
  await from.send("d2", "before the gap");
  await until("read", () => shown.has("before the gap"));
  await until("acknowledged", left(0));
  for (const text of GAP) await from.send("d2", text);
  await until("read but for one", () => GAP.every((text) => shown.has(text)));
  await until("one is not acknowledged", left(1));
}

const operatorFile = (state: string): string => join(state, "spaces", "main", "operator", "operator.creds");

/** Each message's sequence, subject and payload. */
async function messagesOf(nc: NatsConnection): Promise<Map<string, string[]>> {
  const all = new Map<string, string[]>();
  for (const name of stores) {
    const entries = await dump(nc, name);
    all.set(
      name,
      entries.map(({ seq, subject, data }) => `${seq} ${subject} ${data}`),
    );
  }
  return all;
}

const mintedFile = new Map<string, string>();

/** Mints a credential in the restored space. */
async function mintAgain(actor: string, ...more: string[]): Promise<string> {
  const known = mintedFile.get(actor);
  if (known !== undefined) return known;
  const file = join(folder, `${actor}.creds`);
  const lists = ["--subscribe", ">", "--publish", ">"];
  await local.json("mint", "--owner", "acme", "--actor", actor, ...lists, "--out", file, ...more);
  const text = readFileSync(file, "utf8");
  mintedFile.set(actor, text);
  return text;
}

const sessionOf = (text: string) => connect({ servers: [local.url], credentials: { kind: "static", text } });

async function store2(): Promise<NatsConnection> {
  await store.up(10_000);
  return store.nc;
}

describe("A.07 a restored space", () => {
  test("keeps every message's sequence, in a new queue", async () => {
    const nc = await store2();
    const found = await messagesOf(nc);
    expect(found).toEqual(before.messages);
    expect(before.messages.get("CHAT_main")).toHaveLength(6 + 1 + GAP.length);
    expect(before.messages.get("DM_main")?.length).toBeGreaterThanOrEqual(3);
    expect(before.messages.get("TASK_main")).toHaveLength(2);
    expect((await streamState(nc, "TASK_main")).created).not.toBe(before.created);
  });

  test("keeps its limits, and cotal doctor finds nothing", async () => {
    const [limits] = await local.json("limits", "show");
    expect(limits).toMatchObject(before.limits);
    const doctor = await eventually(
      () => local.run("doctor"),
      ({ code }) => code === 0,
      60_000,
    );
    expect(doctor).toMatchObject({ code: 0 });
  });

  test("W9.14 rejects old credentials", async () => {
    for (const text of before.credentials) {
      const refused = await failure(
        connect({
          servers: [local.url],
          credentials: { kind: "static", text },
          reconnect: { kind: "bounded", attempts: 1 },
        }),
      );
      expect(refused).toMatchObject({ code: "unauthenticated" });
    }
    const key = parseCreds(before.credentials[0] ?? "").view.userKey;
    const rows = await dump(await store2(), "KV_cotal_auth_main");
    expect(rows.filter(({ subject }) => subject.endsWith(key))).toEqual([]);
  });

  test("W131.01 retires every old lifecycle, reserves its UID and reassigns its alias", async () => {
    const nc = await store2();
    const { principal, uid } = before.away.view;
    const gate = await row(nc, "auth", `gate.${uid}`);
    expect(gate).toMatchObject({ state: "retired" });
    expect(await row(nc, "records", `uid.${uid}`)).toMatchObject({ lifecycleUid: uid });
    const head = await row(nc, "records", `lifecycle.${dotForm(principal)}`);
    expect(head).toMatchObject({ state: "active" });
    expect(head["lifecycleUid"]).not.toBe(uid);
  });

  test("W81.13 clears request records and delivers a taken request as new, at the same sequence", async () => {
    const nc = await store2();
    expect(await dump(nc, "KV_cotal_anycast_main")).toEqual([]);
    const requester = await sessionOf(await mintAgain("speaker"));
    const [done, taken, waiting] = before.requests;
    expect(await requester.asked.status(done ?? { seq: 0 })).toMatchObject({ state: "unknown" });
    expect(await requester.asked.status(taken ?? { seq: 0 })).toMatchObject({ state: "waiting", seq: taken?.seq });
    expect(await requester.asked.status(waiting ?? { seq: 0 })).toMatchObject({ state: "waiting" });
    const holder = await sessionOf(await mintAgain("worker", "--role", "work"));
    const again = await take(holder, 2);
    expect(texts(again)).toEqual(["taken", "waiting"]);
    expect(await requester.asked.status(taken ?? { seq: 0 })).toMatchObject({ state: "taken" });
    const [{ created }, records] = [await streamState(nc, "TASK_main"), await dump(nc, "KV_cotal_anycast_main")];
    const epoch = created.replaceAll(/[^0-9A-Za-z]/g, "");
    expect(records.filter(({ subject }) => subject.includes(`.r.${epoch}.`)).length).toBe(records.length);
    await Promise.all([requester.close(), holder.close()]);
  });

  test("keeps memberships and delivers pending copies once, in order", async () => {
    const nc = await store2();
    const member = await sessionOf(await mintAgain("away"));
    expect(dotForm(member.me.principal)).toBe(dotForm(before.away.view.principal));
    expect(member.me.uid).not.toBe(before.away.view.uid);
    expect(await rowsOf(nc, member.me)).toEqual(before.memberships);
    await member.join("d1", { replay: false });
    const owed: InboxItem[] = await take(member, before.owed.length + 1);
    expect(texts(owed.filter(({ kind }) => kind === "chat"))).toEqual(before.owed);
    expect(texts(owed.filter(({ kind }) => kind === "dm"))).toEqual(["unread"]);
    const speaker = await sessionOf(await mintAgain("speaker"));
    await speaker.send("d1", "after the restore");
    expect(texts(await take(member, 1))).toEqual(["after the restore"]);
    await Promise.all([member.close(), speaker.close()]);
  });

  test("redelivers from the first unacknowledged copy", async () => {
    const member = await sessionOf(await mintAgain("gap"));
    await member.join("d2", { replay: false });
    expect(texts(await take(member, GAP.length))).toEqual(GAP);
    await member.close();
  });

  test("W131.06 does not revive a retired actor or its inbox", async () => {
    const one = await sessionOf(await mintAgain("ended"));
    await one.listen();
    const info = await api(await store2(), `CONSUMER.INFO.DM_main.dm_${one.me.principal.owner}-ended-${one.me.uid}`);
    expect(info).toMatchObject({ num_pending: 0, delivered: { consumer_seq: 0 } });
    await one.close();
  });

  test("--replicas 2 is rejected before the backup is read", async () => {
    const ran = await local.run("restore", "no-such-folder", "--replicas", "2");
    expect([ran.code, ran.err]).toEqual([2, expect.stringContaining("--replicas must be 1 or 3")]);
  });

  test("a second restore of that space is refused, and changes nothing", async () => {
    const held = await messagesOf(await store2());
    const again = await local.run("restore", backup);
    expect(again).toMatchObject({ code: 1 });
    expect(again.err).toContain("already-exists");
    expect(await messagesOf(await store2())).toEqual(held);
  });
});

async function row(nc: NatsConnection, bucket: string, key: string): Promise<Record<string, unknown>> {
  const answer = await api(nc, `STREAM.MSG.GET.KV_cotal_${bucket}_main`, {
    last_by_subj: `$KV.cotal_${bucket}_main.${key}`,
  });
  const { data } = answer["message"] as { data: string };
  return JSON.parse(Buffer.from(data, "base64").toString()) as Record<string, unknown>;
}

describe("A.07 an incomplete backup", () => {
  const damages: readonly [string, (copy: string) => void, string][] = [
    ["has no manifest", (copy) => rmSync(join(copy, "backup.json")), "it is not a complete backup"],
    ["lacks a file", (copy) => rmSync(join(copy, "dm.jsonl")), "dm.jsonl is missing"],
    ["has one byte changed", (copy) => flip(join(copy, "chat.jsonl")), "chat.jsonl does not match its digest"],
    ["has another owner secret", (copy) => flip(join(copy, "owner.secret")), "owner.secret does not match its digest"],
    ["has a changed manifest", (copy) => change(join(copy, "backup.json")), "backup.json does not match its digest"],
  ];

  test.each(damages)("is refused before anything is made: it %s", async (_, damage, words) => {
    const copy = mkdtempSync(join(folder, "copy-"));
    const state = join(copy, "state");
    await cp(backup, join(copy, "backup"));
    damage(join(copy, "backup"));
    const refused = await cli(["restore", join(copy, "backup"), "--state", state]);
    expect(refused.code).toBe(1);
    expect(refused.err).toContain(words);
    expect(existsSync(join(state, "trust"))).toBe(false);
  });

  test("backup rejects a non-empty directory", async () => {
    const refused = await local.run("backup", "main", backup);
    expect(refused.code).toBe(1);
    expect(refused.err).toContain("already contains a backup");
  });
});

function flip(path: string): void {
  const bytes = readFileSync(path);
  const at = Math.floor(bytes.length / 2);
  bytes[at] = (bytes[at] ?? 0) ^ 1;
  writeFileSync(path, bytes);
}

function change(path: string): void {
  writeFileSync(path, readFileSync(path, "utf8").replace('"groups": 1', '"groups": 2'));
}

async function cp(from: string, to: string): Promise<void> {
  const { cp: copy } = await import("node:fs/promises");
  await copy(from, to, { recursive: true });
}
