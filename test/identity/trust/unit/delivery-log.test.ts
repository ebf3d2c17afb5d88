import { expect, test } from "vitest";
import { DeliveryLog } from "../../../../services/trust/push/delivery-log.ts";

const queue = { stream: "TASK_main", consumer: "svc_triage" };
const delivery = (seq: number, consumer = queue.consumer) => `$JS.ACK.TASK_main.${consumer}.1.${seq}.${seq}.1700.0`;

test("a delivery is lost once, and only if it has not arrived a complete round later", () => {
  const log = new DeliveryLog();
  log.onReceived(delivery(1), queue, 0);
  for (const seq of [1, 2, 3]) log.onSent(delivery(seq));
  expect(log.endRound()).toEqual([]);
  log.onReceived(delivery(2), queue, 0);
  log.onSent(delivery(4));
  expect([log.endRound(), log.endRound(), log.endRound()]).toEqual([[delivery(3)], [delivery(4)], []]);
});

test("nothing is lost on a consumer from which an unwatched inbox has pulled", () => {
  const log = new DeliveryLog();
  log.onSent(delivery(1));
  log.onSent(delivery(2, "svc_other"));
  log.endRound();
  log.onPull({ ...queue, isWatched: false, expiresAt: 2000 }, 0);
  expect(log.endRound()).toEqual([delivery(2, "svc_other")]);
  expect(log.undecided).toBe(1);
});

test("a pull is alive if it began after the change, until it is answered or expires", () => {
  const log = new DeliveryLog();
  const pull = (expiresAt: number) => log.onPull({ ...queue, isWatched: true, expiresAt }, 0);
  const alive = (now: number) => log.livePulls(now).get("TASK_main.svc_triage");
  pull(9000);
  log.forgetPulls();
  for (const expiresAt of [2000, 3000, 4000]) pull(expiresAt);
  expect(alive(0)).toBe(3);
  log.onReceived(delivery(1), queue, 0);
  expect([alive(0), alive(3000), alive(4000)]).toEqual([2, 1, 0]);
});
