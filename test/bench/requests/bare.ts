/**
 * The baseline of `request-rate`: a stored request on a broker without accounts, with a tracker, a holder and a sender.
 * It stores five facts: the request, its message, its holder, its reply and its end. It has no permissions, threads or recovery.
 */
import { randomUUID } from "node:crypto";
import { jetstream, jetstreamManager } from "@nats-io/jetstream";
import type { NatsConnection } from "@nats-io/transport-node";

export const IN_FLIGHT = 32;

const call = (nc: NatsConnection, subject: string, body: object) =>
  nc.request(subject, JSON.stringify(body), { timeout: 60_000 });

export async function createBareStreams(nc: NatsConnection): Promise<void> {
  const { streams, consumers } = await jetstreamManager(nc);
  await streams.add({ name: "ROWS", subjects: ["row.*"], max_msgs_per_subject: 1 });
  await streams.add({ name: "TASK", subjects: ["task"], retention: "workqueue" });
  await streams.add({ name: "DM", subjects: ["dm"] });
  await consumers.add("TASK", { durable_name: "role", ack_policy: "explicit", max_ack_pending: IN_FLIGHT });
}

export async function runBareTracker(nc: NatsConnection): Promise<void> {
  const js = jetstream(nc);
  const open = new Map();
  const write = async (id: string, fields: object) => {
    const { row, revision = 0 } = open.get(id) ?? {};
    const next = { ...row, ...fields };
    const { seq } = await js.publish(`row.${id}`, JSON.stringify(next), { expect: { lastSubjectSequence: revision } });
    open.set(id, { row: next, revision: seq });
  };
  const serve = (subject: string, handle): void => {
    nc.subscribe(subject, { callback: (_, message) => void handle(message.json()).then(() => message.respond()) });
  };
  serve("send", async (request) => {
    await write(request.id, request);
    await js.publish("task", JSON.stringify(request), { msgID: request.id });
  });
  serve("begin", ({ id }) => write(id, { agent: "holder" }));
  const end = async (reply) => {
    const { id } = reply.json();
    await write(id, { state: "answered", replySeq: reply.seq });
    open.delete(id);
    nc.publish("result", reply.data);
  };
  await (await js.consumers.get("DM")).consume({ callback: (reply) => void end(reply) });
}

export async function runBareHolder(nc: NatsConnection): Promise<void> {
  const js = jetstream(nc);
  const answer = async (message) => {
    const { id, text } = message.json();
    await call(nc, "begin", { id });
    await js.publish("dm", JSON.stringify({ id, text: `re ${text}` }));
    message.ack();
  };
  await (await js.consumers.get("TASK", "role")).consume({ callback: (message) => void answer(message) });
}

/** Returns a function that sends a request, and returns the answer's text. */
export function bareSender(nc: NatsConnection): (text: string) => Promise<string> {
  const waiting = new Map<string, (answer: string) => void>();
  nc.subscribe("result", {
    callback: (_, message) => {
      const { id, text } = message.json<{ id: string; text: string }>();
      waiting.get(id)?.(text);
      waiting.delete(id);
    },
  });
  return async (text) => {
    const id = randomUUID();
    const answer = new Promise<string>((resolve) => void waiting.set(id, resolve));
    await call(nc, "send", { id, text });
    return answer;
  };
}
