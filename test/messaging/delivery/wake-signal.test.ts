/** The wake-up signal wakes every member group on new work and costs little while idle. */
import { type MsgHdrs, connect, headers } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type WakeSignal, createWakeSignal } from "../../../services/delivery/fanout/wake-signal.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { type TestFanout, startFanout } from "../../support/messaging/fanout.ts";
import { until } from "../../support/until.ts";
import { LONG_TIMEOUT } from "../../support/broker/request-timeout.ts";

/** Long enough that only a signal ends the wait. */
const FOR_EVER = 600_000;
const GROUPS = 32;

let fanout: TestFanout;
beforeAll(async () => {
  fanout = await startFanout();
});
afterAll(() => fanout.stop());

const withOthers = (wakeSignal: WakeSignal): WakeSignal[] => [
  wakeSignal,
  ...Array.from({ length: GROUPS }, () => wakeSignal.fork()),
];
const allWoken = (bells: readonly WakeSignal[]) => Promise.all(bells.map((wakeSignal) => wakeSignal.wait(FOR_EVER)));

/** A connection without echo, to simulate a lost or early signal. */
async function deaf(work: (nc: Awaited<ReturnType<typeof connect>>, bells: readonly WakeSignal[]) => Promise<void>) {
  const nc = await connect({ servers: fanout.broker.url, noEcho: true });
  const wakeSignal = createWakeSignal(nc, "main");
  const bells = withOthers(wakeSignal);
  try {
    // Only the first poll reports existing messages.
    await allWoken(bells);
    await work(nc, bells);
  } finally {
    wakeSignal.stop();
    await nc.close();
  }
}

/** Headers that make every stream reject the message. */
function toAnother(): MsgHdrs {
  const sent = headers();
  sent.set(Header.ExpectedStream, "another");
  return sent;
}

test("a post, a read list change and shutdown wake all waiters", async () => {
  const wakeSignal = createWakeSignal(fanout.nc, "main");
  const bells = withOthers(wakeSignal);
  const ends = async (): Promise<void> => wakeSignal.stop();
  for (const rung of [() => fanout.post("wake", "one"), () => fanout.member("listed"), ends]) {
    const woken = allWoken(bells);
    await rung();
    expect(await woken).toHaveLength(GROUPS + 1);
  }
});

test("polling finds a post whose signal was lost or early", async () => {
  await deaf(async (nc, bells) => {
    const woken = allWoken(bells);
    await nc.request(fanout.posterSubject("wake"), "unheard", LONG_TIMEOUT);
    expect(await woken).toHaveLength(GROUPS + 1);
  });
});

test("a direct signal wakes its own waiter, and idle waiters share one poll with backoff", async () => {
  await deaf(async (nc, bells) => {
    const [own, ...others] = bells;
    let woken = 0;
    const waiting = others.map(async (wakeSignal) => {
      await wakeSignal.wait(FOR_EVER);
      woken += 1;
    });
    const [before, began] = [nc.stats().outMsgs, performance.now()];
    own?.wake();
    await own?.wait(FOR_EVER);
    // Received but not stored.
    await fanout.nc.request(fanout.posterSubject("wake"), "refused", { headers: toAnother(), timeout: 10_000 });
    await Promise.all(waiting);
    expect(woken).toBe(GROUPS);
    const again = others.map((wakeSignal) => wakeSignal.wait(FOR_EVER).then(() => (woken += 1)));
    await until("there was silence for a while", () => Promise.resolve(performance.now() - began > 2000));
    // Two requests per poll: ten polls after the start, ten after the signal, then one a second.
    expect(nc.stats().outMsgs - before).toBeLessThanOrEqual(2 * (10 + 10 + 2 + (performance.now() - began) / 1000));
    expect(woken).toBe(GROUPS);
    for (const wakeSignal of others) wakeSignal.wake();
    await Promise.all(again);
  });
});
