/**
 * The baseline of the `actions` benchmark: the broker operations of §13.4 and §13.6 in plain nats.js. It validates and
 * hashes nothing, and runs inside the store account without permissions.
 */
import { randomUUID } from "node:crypto";
import { AckPolicy, type JsMsg, jetstream, jetstreamManager } from "@nats-io/jetstream";
import { type NatsConnection, headers } from "@nats-io/transport-node";

/** The rows that stand for the caller's grant and the instance's epoch. */
const [GRANT, EPOCH] = ["$KV.cotal_records_main.bare.grant", "$KV.cotal_records_main.bare.epoch"];
const CALLER = `u_${"a".repeat(26)}.bench.${"a".repeat(26)}`;
const TIMEOUT = { timeout: 30_000 };

type Request = { readonly id: string; readonly endpoint: string; readonly args: unknown; readonly revision?: number };

async function consume(
  nc: NatsConnection,
  stream: string,
  filter: string,
  handle: (request: Request, message: JsMsg) => Promise<void>,
): Promise<void> {
  const config = { durable_name: "bare", filter_subject: filter, ack_policy: AckPolicy.Explicit };
  await (await jetstreamManager(nc)).consumers.add(stream, config);
  const consumer = await jetstream(nc).consumers.get(stream, "bare");
  await consumer.consume({
    max_messages: 1024,
    callback: (message) => void handle(message.json(), message).then(() => message.ack()),
  });
}

/** Plays the provisioner. */
export async function serveBareWriter(nc: NatsConnection): Promise<void> {
  const read = (subject: string) =>
    nc.request("$JS.API.STREAM.MSG.GET.KV_cotal_records_main", JSON.stringify({ last_by_subj: subject }), TIMEOUT);
  const write = async (subject: string, data: Uint8Array | string, expected = 0): Promise<number> => {
    const block = headers();
    block.set("Nats-Expected-Last-Subject-Sequence", String(expected));
    const { seq } = (await nc.request(subject, data, { ...TIMEOUT, headers: block })).json<{ seq: number }>();
    if (!seq) throw new Error(`cannot write ${subject}`);
    return seq;
  };
  await Promise.all([write(GRANT, "{}"), write(EPOCH, "{}")]);
  await consume(nc, "EPJ_main", "cotal.main.epj.bare.>", async ({ id, endpoint }, { data }) => {
    await read(GRANT);
    await write(`cotal.main.epf.${endpoint}.goal.${CALLER}.${id}.bind`, id);
    await write(`cotal.main.epf.${endpoint}.dec.${CALLER}.${id}`, data);
    nc.publish(`bare.notice.decision.${id}`);
  });
  const commit = async ({ id, args, revision }: Request): Promise<number> => {
    const status = `$KV.cotal_records_main.goal.bare.${CALLER}.${id}.status`;
    await read(EPOCH);
    if (revision === undefined) return write(status, '{"state":"running"}');
    await write(`cotal.main.epf.bare.goal.${CALLER}.${id}.result`, JSON.stringify(args));
    nc.publish(`bare.notice.result.${id}`, JSON.stringify(args));
    return write(status, '{"state":"succeeded"}', revision);
  };
  nc.subscribe("bare.commit", {
    callback: (_, message) => void commit(message.json()).then((seq) => message.respond(String(seq))),
  });
  await nc.flush();
}

/** Plays the endpoint instance. */
export function serveBareExecutor(nc: NatsConnection): Promise<void> {
  return consume(nc, "EPF_main", "cotal.main.epf.bare.dec.>", async ({ id, args }) => {
    const revision = (await nc.request("bare.commit", JSON.stringify({ id }), TIMEOUT)).json<number>();
    await nc.request("bare.commit", JSON.stringify({ id, args, revision }), TIMEOUT);
  });
}

/** `envelope` gives the submissions their real size. Those that wait only for a decision are never executed. */
export function bareCaller(nc: NatsConnection, envelope: object) {
  const waiting = new Map<string, (value: unknown) => void>();
  nc.subscribe("bare.notice.>", { callback: (_, { subject, data }) => waiting.get(subject)?.(data) });
  const submit = async (endpoint: string, awaited: string): Promise<void> => {
    const id = randomUUID();
    const notice = `bare.notice.${awaited}.${id}`;
    await Promise.all([
      new Promise((resolve) => waiting.set(notice, resolve)),
      nc.request(`cotal.main.epj.bare.run.${CALLER}`, JSON.stringify({ ...envelope, id, endpoint }), TIMEOUT),
    ]);
    waiting.delete(notice);
  };
  return {
    decide: () => submit("bare-idle", "decision"),
    finish: () => submit("bare", "result"),
    append: () => nc.request(`cotal.main.epj.plain.run.${CALLER}`, JSON.stringify(envelope), TIMEOUT),
  };
}
