/** The consumer state that delivery status reads, and its ambiguities (§8). */
import { type Msg, type NatsConnection, connect, createInbox } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type DurableState, durableState } from "../../shared/core/broker/consumers/durable-state.ts";
import { ensureConsumer, ensureStreams } from "../../shared/core/broker/streams/ensure.ts";
import { dlvConsumer, dmConsumer } from "../../shared/core/broker/consumers/durables.ts";
import { setHistoryLimits } from "../../shared/core/broker/streams/limits.ts";
import { leaderGet } from "../../shared/core/broker/storage/reads.ts";
import { spaceStreams } from "../../shared/core/broker/streams/resources.ts";
import { type TestBroker, startBroker } from "../support/broker/nats-server.ts";
import { until } from "../support/until.ts";
import { LONG_TIMEOUT } from "../support/broker/request-timeout.ts";

const SUBJECT = "cotal.s.dlv.u_x.bob.";
let broker: TestBroker;
let nc: NatsConnection;

beforeAll(async () => {
  broker = await startBroker();
  nc = await connect({ servers: broker.url });
  await ensureStreams(nc, spaceStreams("s", { replicas: 1 }));
});
afterAll(async () => {
  await nc.close();
  await broker.stop();
});

/** A pulled message keeps its subject, so it needs a subscription of its own. */
async function pull(durable: string): Promise<Msg> {
  const subscription = nc.subscribe(createInbox(), { max: 1 });
  const body = JSON.stringify({ batch: 1, expires: 20e9 });
  nc.publish(`$JS.API.CONSUMER.MSG.NEXT.DLV_s.${durable}`, body, { reply: subscription.getSubject() });
  for await (const message of subscription) return message;
  throw new Error("nothing came");
}

let made = 0;
/** A member's copy subject and durable. */
async function member() {
  made += 1;
  const uid = String(made).padStart(26, "a");
  const spec = dlvConsumer("s", { owner: "u_x", actor: "bob" }, uid);
  await ensureConsumer(nc, spec);
  return {
    put: async () => ((await nc.request(`${SUBJECT}${uid}`, "copy", LONG_TIMEOUT)).json() as { seq: number }).seq,
    pull: () => pull(spec.name),
    state: async (): Promise<DurableState> => {
      const state = await durableState(nc, "DLV_s", spec.name);
      if (state === undefined) throw new Error("it is there");
      return state;
    },
  };
}

test("distinguishes a missing durable from an empty one", async () => {
  expect(await durableState(nc, "DLV_s", "dlv_nobody")).toBeUndefined();
  const { state } = await member();
  expect(await state()).toMatchObject({ pending: 0, unacked: 0, redelivered: 0, startSeq: 1, isInOrder: true });
  expect((await state())?.deliveredAt).toBeUndefined();
});

test("an inbox reports where it starts", async () => {
  const spec = dmConsumer("s", { owner: "u_x", actor: "bob" }, "b".repeat(26), 42);
  await ensureConsumer(nc, spec);
  expect(await durableState(nc, "DM_s", spec.name)).toMatchObject({ startSeq: 42 });
});

describe("delivered messages", () => {
  test("stay pending until acknowledged, and out-of-order acks do not move the ack floor", async () => {
    const { put, pull, state } = await member();
    const seqs = [await put(), await put(), await put()];
    const [, second] = [await pull(), await pull()];
    expect(await state()).toMatchObject({ pending: 1, unacked: 2, deliveredSeq: seqs[1], isInOrder: true });
    second.respond("+ACK");
    await until("it is settled", async () => (await state()).unacked === 1);
    const after = await state();
    expect(after.isInOrder).toBe(false);
    expect(after.floorSeq).toBeLessThan(seqs[0] ?? 0);
  });

  test("count as acknowledged when evicted, so the ack floor does not prove delivery", async () => {
    const { put, pull, state } = await member();
    const first = await put();
    await pull();
    const { settledAt } = await state();
    expect(settledAt).toBeUndefined();
    await setHistoryLimits(nc, "DLV_s", { maxAgeSeconds: null, maxPerSubject: 1 });
    await put();
    await until("it is out no more", async () => (await state()).unacked === 0);
    const after = await state();
    expect(after.floorSeq).toBeGreaterThanOrEqual(first);
    expect(after.settledAt).toBeDefined();
    expect(await leaderGet(nc, "DLV_s", first)).toBeUndefined();
    await setHistoryLimits(nc, "DLV_s", { maxAgeSeconds: null, maxPerSubject: 1000 });
  });
});
