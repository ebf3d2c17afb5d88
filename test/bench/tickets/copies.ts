/**
 * Fills a stopped space with copies of what real tickets have stored. It leaves out the rows that say who took a role's request, which
 * last a day.
 *
 * An id belongs to those tickets if nothing that was stored before them has it. A copy changes each such id, and moves all times
 * into the past week. Ids that are digests of others then no longer match them, so copies can be listed and read, but not continued.
 */
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type NatsConnection, connect, headers } from "@nats-io/transport-node";
import { execa } from "execa";
import { type StoredEntry, entriesAfter } from "../../../shared/core/broker/storage/leader.ts";
import { bucketStream, spaceNames } from "../../../shared/core/contract/names.ts";
import { freePort } from "../../support/broker/nats-server.ts";
import { api } from "../../support/broker/raw-jetstream.ts";
import { until } from "../../support/until.ts";

const NAMES = spaceNames("main");
const { anycast, records, auth, admission, workflow, acl, members } = NAMES.bucket;
/** The direct messages come first, because rows have their sequences. */
const STREAMS = [
  NAMES.dm,
  NAMES.wfj,
  ...[anycast, records, auth, admission, workflow, acl, members].map((bucket) => bucketStream(bucket)),
];
/** The delivery service derives these rows from the others. */
const DERIVED = /\.(?:reqindex|reqcursor|requsage|reqsums)\./;
const ID = /[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}|(?=[a-z]*\d)[0-9a-z]{12,}/g;
const TIME = /^1\d{12}$/;
const REPLY_SEQ = /(?<="replySeq":)\d+/;
/** These letters are digits in both hexadecimal and base32. */
const TAG = { letters: "abcdef", length: 5 };
const AGE_MS = { oldest: 6 * 86_400_000, newest: 2 * 3_600_000 };
const TIMEOUT = { timeout: 120_000 };

type Message = { readonly subject: string; readonly seq: number; readonly text: string; readonly ttl: string };
export type Stored = ReadonlyMap<string, readonly Message[]>;
export type Original = { readonly messages: Stored; readonly ids: ReadonlySet<string> };

const messageOf = ({ subject, seq, data, headers: stored }: StoredEntry): Message => ({
  subject,
  seq,
  text: Buffer.from(data).toString("latin1"),
  ttl: stored?.get("Nats-TTL") ?? "",
});

const idsIn = ({ subject, text }: Message): string[] => `${subject} ${text}`.match(ID) ?? [];

export async function readStored(store: NatsConnection): Promise<Stored> {
  const stored = new Map<string, Message[]>();
  for (const stream of STREAMS) {
    const entries = await Array.fromAsync(entriesAfter(store, { stream, filter: ">", after: 0 }));
    stored.set(stream, entries.map(messageOf));
  }
  return stored;
}

/** Returns what was stored between two readings. A row is copied only if its key has one of the new ids. */
export function originalOf(before: Stored, after: Stored): Original {
  const known = new Set([...before.values()].flat().flatMap(idsIn));
  const isNewId = (id: string): boolean => !known.has(id) && !TIME.test(id);
  const messages = new Map<string, Message[]>();
  for (const [stream, all] of after) {
    const lastSeq = before.get(stream)?.at(-1)?.seq ?? 0;
    const hasOwnSubject = ({ subject }: Message): boolean => (subject.match(ID) ?? []).some(isNewId);
    const added = all.filter((message) => message.seq > lastSeq && !DERIVED.test(message.subject));
    messages.set(stream, stream === NAMES.dm ? added : added.filter(hasOwnSubject));
  }
  return { messages, ids: new Set([...messages.values()].flat().flatMap(idsIn).filter(isNewId)) };
}

/** Stores the copies with the numbers from `first` to below `end`. Of `total` copies, the last is the newest. */
export async function storeCopies(
  state: string,
  { messages, ids }: Original,
  { first, end, total }: { first: number; end: number; total: number },
): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const store = await openStoppedStore(cleanup, state);
  const lastDirectSeq = async (): Promise<number> => (await api(store, `STREAM.INFO.${NAMES.dm}`))["state"].last_seq;
  const directIndex = new Map(messages.get(NAMES.dm)?.map(({ seq }, index) => [seq, index]));
  for (let copy = first; copy < end; copy += 1) {
    const ageMs = Math.round(AGE_MS.oldest - ((AGE_MS.oldest - AGE_MS.newest) * copy) / total);
    const tag = tagOf(copy);
    const change = (id: string): string =>
      TIME.test(id) ? String(Number(id) - ageMs) : ids.has(id) ? id.slice(0, -TAG.length) + tag : id;
    const firstSeq = (await lastDirectSeq()) + 1;
    const replySeqOf = (seq: string): string => String(firstSeq + (directIndex.get(Number(seq)) ?? 0));
    for (const ofStream of messages.values()) {
      const copies = ofStream.map((message) => ({
        ...message,
        subject: message.subject.replace(ID, change),
        text: message.text.replace(ID, change).replace(REPLY_SEQ, replySeqOf),
      }));
      await publishAll(store, copies);
    }
  }
  // Otherwise the agents would answer the copies.
  const seq = (await lastDirectSeq()) + 1;
  for (const name of (await api(store, `CONSUMER.NAMES.${NAMES.dm}`))["consumers"] as string[]) {
    const { error } = await api(store, `CONSUMER.RESET.${NAMES.dm}.${name}`, { seq });
    if (error !== undefined) throw new Error(`cannot move the consumer ${name}: ${error.description}`);
  }
}

function tagOf(copy: number): string {
  const digits = copy.toString(TAG.letters.length).padStart(TAG.length, "0");
  return digits.replace(/\d/g, (digit) => TAG.letters[Number(digit)]);
}

/** A stream stores them in order, so only the last needs an acknowledgement. */
async function publishAll(store: NatsConnection, messages: readonly Message[]): Promise<void> {
  for (const [index, { subject, text, ttl }] of messages.entries()) {
    const options = { headers: ttl === "" ? undefined : headers() };
    options.headers?.set("Nats-TTL", ttl);
    const data = Buffer.from(text, "latin1");
    if (index < messages.length - 1) store.publish(subject, data, options);
    else {
      const { error } = (await store.request(subject, data, { ...options, ...TIMEOUT })).json<{ error?: object }>();
      if (error !== undefined) throw new Error(`cannot store ${subject}: ${JSON.stringify(error)}`);
    }
  }
}

/** Runs a broker of its own on the space's files, so that no daemon sees the copies arrive. */
async function openStoppedStore(cleanup: AsyncDisposableStack, state: string): Promise<NatsConnection> {
  const [directory, port] = [join(state, "broker", "store"), await freePort()];
  const accounts = join(directory, "jetstream");
  const account = readdirSync(accounts).find((name) => readdirSync(join(accounts, name)).includes("streams"));
  const config = join(state, "..", "copies.conf");
  writeFileSync(
    config,
    `listen: "127.0.0.1:${port}"
    jetstream { store_dir: ${JSON.stringify(directory)} }
    accounts { ${account} { jetstream: enabled, users: [{ user: copier }] } }
    no_auth_user: copier`,
  );
  const broker = execa(String(process.env["NATS_SERVER_BIN"]), ["-c", config], { stdio: "ignore", reject: false });
  cleanup.defer(async () => {
    process.kill(broker.pid, "SIGINT");
    await broker;
  });
  let store: NatsConnection | undefined;
  const open = async () => (store = await connect({ servers: `127.0.0.1:${port}` }).catch(() => undefined));
  await until("the broker has read its files", async () => (await open()) !== undefined, TIMEOUT.timeout);
  return cleanup.adopt(store as NatsConnection, (connection) => connection.close());
}
