/** Which `STREAM.INFO` responses count as a missing replica or an unavailable stream. */
import { expect, test } from "vitest";
import { countStopped, streamHealth, streamHealthMetric } from "../../../services/provisioner/stream-health.ts";
import { createMetrics } from "../../../shared/daemon/process/metrics.ts";

test.each([
  ["is up to date", { current: true, active: 5e7 }, []],
  ["is a few messages behind", { current: false, active: 5e7, lag: 3 }, []],
  ["has shut down", { current: false, offline: true, active: 5e7 }, ["b"]],
  ["has stopped replying", { current: true, active: 11e9 }, ["b"]],
  ["has never replied to a new leader", { current: false, active: 0, lag: 152 }, ["b"]],
])("a replica that %s", (_, replica, missing) => {
  const cluster = { leader: "a", replicas: [{ name: "b", ...replica }] };
  expect(streamHealth({ cluster })).toEqual({ isAvailable: true, missing, behind: [] });
});

test("a replica that replies, but lacks many messages, is behind", () => {
  const cluster = { leader: "a", replicas: [{ name: "b", current: false, active: 7e6, lag: 7695 }] };
  expect(streamHealth({ cluster })).toEqual({ isAvailable: true, missing: [], behind: ["b"] });
});

test("a metric counts the streams with a replica that is behind, until it has caught up", async () => {
  const metrics = createMetrics({ daemon: "provisioner", processMetrics: false });
  const { onStreamHealth } = streamHealthMetric(metrics)("main");
  const complete = { isAvailable: true, missing: [], behind: [] };

  onStreamHealth([complete, { ...complete, behind: ["b"] }]);
  expect(await metrics.text()).toContain('cotal_provisioner_copying_streams{space="main"} 1');
  onStreamHealth([complete, complete]);
  expect(await metrics.text()).toContain('cotal_provisioner_copying_streams{space="main"} 0');
});

test("only a replicated stream needs a leader", () => {
  expect(streamHealth({}).isAvailable).toBe(true);
  expect(streamHealth({ cluster: { replicas: [{ name: "b", current: false, active: 0 }] } }).isAvailable).toBe(false);
});

test("a stream counts as stopped only if it exists and another one works", () => {
  const up = { isAvailable: true, missing: [] };
  const down = { ...up, isAvailable: false };
  expect([countStopped([up, down, { ...down, isAbsent: true }]), countStopped([down, down])]).toEqual([1, 0]);
});
