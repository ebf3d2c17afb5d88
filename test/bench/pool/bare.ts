/**
 * The baselines of the `pool` benchmark, in plain nats.js inside the store account.
 *
 * The first makes the broker operations of §13.5 for each item: a `lease` call that checks for a result and stores the
 * lease, and a `commit` call that stores the result and acknowledges. Its owner prefetches items, keeps leases in
 * memory, authorises nobody and does not notify the submitter. The second is a work queue without leases or results.
 */
import { AckPolicy, type Consumer, type JsMsg, jetstream, jetstreamManager } from "@nats-io/jetstream";
import { type Msg, type NatsConnection, headers } from "@nats-io/transport-node";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";

export const IN_FLIGHT = 64;
const TIMEOUT = { timeout: 30_000 };
const CALLER = `u_${"a".repeat(26)}.caller.${"a".repeat(26)}`;
const CREATE = headers();
CREATE.set("Nats-Expected-Last-Subject-Sequence", "0");

export const repeat = (count: number, run: () => Promise<unknown>): Promise<unknown> =>
  mapConcurrent(Array.from({ length: count }), IN_FLIGHT, run);

async function create(nc: NatsConnection, subject: string, data: Uint8Array | string): Promise<void> {
  const { seq } = (await nc.request(subject, data, { ...TIMEOUT, headers: CREATE })).json<{ seq: number }>();
  if (!seq) throw new Error(`cannot write ${subject}`);
}

export const fillQueue = (nc: NatsConnection, name: string, count: number, item: Uint8Array): Promise<unknown> =>
  repeat(count, () => create(nc, `cotal.main.epw.${name}.echo.${CALLER}.${crypto.randomUUID()}`, item));

async function openQueue(nc: NatsConnection, name: string): Promise<Consumer> {
  const config = { filter_subject: `cotal.main.epw.${name}.>`, ack_policy: AckPolicy.Explicit, ack_wait: 600e9 };
  await (await jetstreamManager(nc)).consumers.add("EPW_main", { ...config, durable_name: name });
  return jetstream(nc).consumers.get("EPW_main", name);
}

export async function serveBareOwner(nc: NatsConnection): Promise<void> {
  const items = (await (await openQueue(nc, "bare")).consume({ max_messages: 4 * IN_FLIGHT }))[Symbol.asyncIterator]();
  const leased = new Map<string, JsMsg>();
  const resultOf = (id: string): string => `cotal.main.epf.bare.wrk.echo.${CALLER}.${id}`;
  const lease = async (call: Msg): Promise<void> => {
    const item = (await items.next()).value as JsMsg;
    const id = item.subject.slice(item.subject.lastIndexOf(".") + 1);
    await nc.request("$JS.API.STREAM.MSG.GET.EPF_main", JSON.stringify({ last_by_subj: resultOf(id) }), TIMEOUT);
    const row = { id, sourceSeq: item.seq, worker: CALLER, fencingToken: 1, leaseDeadline: Date.now() + 15_000 };
    await create(nc, `$KV.cotal_records_main.lease.bare.echo.${CALLER}.${id}.status`, JSON.stringify(row));
    leased.set(id, item);
    call.respond(JSON.stringify({ ...row, args: item.json<{ request: { args: unknown } }>().request.args }));
  };
  const commit = async (call: Msg): Promise<void> => {
    const { id } = call.json<{ id: string }>();
    await create(nc, resultOf(id), call.data);
    leased.get(id)?.ack();
    leased.delete(id);
    call.respond();
  };
  nc.subscribe("bare.lease", { callback: (_, call) => void lease(call) });
  nc.subscribe("bare.commit", { callback: (_, call) => void commit(call) });
  await nc.flush();
}

export const workBare = (nc: NatsConnection, count: number): Promise<unknown> =>
  repeat(count, async () => nc.request("bare.commit", (await nc.request("bare.lease", "", TIMEOUT)).data, TIMEOUT));

export async function workPlain(nc: NatsConnection, count: number): Promise<void> {
  for await (const message of await (await openQueue(nc, "plain")).fetch({ max_messages: count })) message.ack();
  await nc.flush();
}
