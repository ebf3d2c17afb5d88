/** A broker restart when the fan-out marker is older than the delivery age limit. */
import { setTimeout as sleep } from "node:timers/promises";
import { jetstreamManager } from "@nats-io/jetstream";
import { expect, onTestFinished, test } from "vitest";
import { joining, startFanout } from "../../support/messaging/fanout.ts";
import { copiesOf, markerOf } from "../../support/messaging/stored-copies.ts";

const DLV = "DLV_main";
const AGE_MS = 500;
const HOUR_NS = 3600e9;

/** Copies three posts to a member, then stores a fourth while no writer runs. */
async function start() {
  const fanout = await startFanout();
  onTestFinished(fanout.stop);
  const { streams } = await jetstreamManager(fanout.nc);
  const member = await fanout.member("member");
  const first = fanout.run();
  await first.ask(joining(member, "general", 0));
  await fanout.passed(await fanout.backlog("general", 3));
  await first.stop();
  await fanout.post("general", "during the outage");
  const resume = async (): Promise<number[]> => {
    await streams.update(DLV, { max_age: 2 * HOUR_NS });
    const second = fanout.run();
    await fanout.passed(4);
    await second.stop();
    return (await copiesOf(fanout.nc, member)).map(({ source }) => source);
  };
  return { fanout, streams, resume };
}

test("after the marker expires, only posts that were never copied are copied", async () => {
  const { fanout, streams, resume } = await start();
  await streams.update(DLV, { max_age: AGE_MS * 1e6, duplicate_window: AGE_MS * 1e6 });
  const statuses = fanout.nc.status();
  await fanout.broker.kill();
  await sleep(AGE_MS);
  await fanout.broker.restart();
  for await (const { type } of statuses) if (type === "reconnect") break;
  expect(await markerOf(fanout.nc)).toBeUndefined();
  expect(await resume()).toEqual([4]);
});

test("after the stream is recreated, every post is copied again", async () => {
  const { streams, resume } = await start();
  const { config } = await streams.info(DLV);
  await streams.delete(DLV);
  await streams.add(config);
  expect(await resume()).toEqual([1, 2, 3, 4]);
});
