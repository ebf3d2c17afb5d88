import { expect, test } from "vitest";
import { chooseMoves } from "../../../services/auth/inboxes/balance.ts";
import { LOST_AFTER_MS, StreamWatch } from "../../../services/auth/inboxes/stream-watch.ts";

const WORKING = { current: true, active: 1e8 };
const SILENT = { current: false, active: 5e9 };

/** Each step is the state of the followers b and c. Returns the brokers that are lost after the last one. */
function lostAfter(...steps) {
  const watch = new StreamWatch();
  for (const [index, followers] of steps.entries()) {
    const replicas = followers.map((peer, n) => ({ ...peer, name: "bc"[n] }));
    const info = { state: {}, config: { num_replicas: 3 }, cluster: { leader: "a", replicas } };
    watch.observe(info, "abc", index * LOST_AFTER_MS);
  }
  return ["a", "b", "c"].filter((name) => watch.isLost(name));
}

test.each([
  ["silent", [WORKING, SILENT]],
  ["offline", [WORKING, { ...WORKING, offline: true }]],
  ["unknown to a new leader", [WORKING, { current: false, active: 0 }]],
  ["removed from the cluster", [WORKING]],
])("a broker is lost once it has stayed %s", (_, step) => {
  expect(lostAfter(step)).toEqual([]);
  expect(lostAfter(step, step)).toEqual(["c"]);
  expect(lostAfter(step, [WORKING, WORKING], step)).toEqual([]);
});

test("a follower that is only behind is not lost, nor are those of a leader that is cut off", () => {
  const behind = [WORKING, { ...WORKING, current: false }];
  expect(lostAfter(behind, behind)).toEqual([]);
  expect(lostAfter([SILENT, SILENT], [SILENT, SILENT])).toEqual([]);
});

test.each([
  [[4, 0, 0], 0],
  [[110, 100, 90], 0],
  [[60, 30, 0], 30],
  [[1000, 900, 0], 64],
])("of %j consumers, %i move from the fullest broker", (counts, moved) => {
  const brokers = ["a", "b", "c"];
  const entries = brokers.flatMap((name, n) => Array.from({ length: counts[n] }, (_, key) => [name + key, name]));
  expect(chooseMoves(new Map(entries), brokers).map((key) => key[0])).toEqual(Array(moved).fill("a"));
});
