/** Reports of posts handled live, and the delay that gives them time to arrive. */
import { expect, test } from "vitest";
import { COLLECT_MS, COPY_DELAY_MS, delayPosts } from "../../../../services/delivery/handled/delayed-posts.ts";
import { BUSY_KEYS, BUSY_MEMBERS, createHandledReports } from "../../../../services/delivery/handled/reports.ts";
import { createInFlightMessages } from "../../../../shared/messaging/client/inbox/in-flight.ts";
import { createSeen } from "../../../../shared/messaging/client/inbox/seen.ts";
import { encodeJson } from "../../../../shared/core/contract/json.ts";

test("a session reports only handled posts that expect a copy", () => {
  const reported: string[] = [];
  const { track } = createInFlightMessages(createSeen(), (key) => reported.push(key));
  track("unread", () => true);
  track("rejected", () => true)?.nak(0);
  track("live channel", () => false)?.ack();
  track("handled", () => true)?.ack();
  expect(reported).toEqual(["handled"]);
});

test("a report counts only for its sender, and is ignored if invalid or too large", () => {
  const reports = createHandledReports(() => 0);
  reports.add("valid", encodeJson(["post"]));
  reports.add("invalid", encodeJson(["post", 1]));
  reports.add("large", encodeJson(["post", "x".repeat(300_000)]));
  expect(["valid", "invalid", "large", "silent"].filter((member) => reports.has(member, "post"))).toEqual(["valid"]);
});

test("a space is busy only while many members report", () => {
  let time = 0;
  const reports = createHandledReports(() => time);
  for (let n = 0; n < BUSY_MEMBERS; n += 1) {
    expect(reports.isBusy()).toBe(false);
    reports.add(`m${n}`, encodeJson(Array.from({ length: BUSY_KEYS }, String)));
  }
  time = 15_000;
  expect(reports.isBusy()).toBe(true);
  time = 20_000;
  expect(reports.isBusy()).toBe(false);
});

test("a writer that is behind still finds a report, for up to two minutes", () => {
  let time = 0;
  const reports = createHandledReports(() => time);
  reports.add("member", encodeJson(["post"]));
  const hasAt = (ms) => {
    time = ms;
    reports.isBusy();
    return reports.has("member", "post");
  };
  expect([25_000, 60_000, 119_000, 120_000].map(hasAt)).toEqual([true, true, true, false]);
});

test("older reports make room for newer ones", () => {
  let time = 0;
  const reports = createHandledReports(() => time);
  const keys = encodeJson(Array.from({ length: 10_000 }, (_, n) => `${n}`));
  for (const period of [0, 1, 2]) {
    time = period * 10_000;
    for (let n = 0; n < 13; n += 1) reports.add(`m${period}.${n}`, keys);
  }
  time = 30_000;
  reports.isBusy();
  expect(["m0.0", "m1.0", "m2.0"].map((member) => reports.has(member, "1"))).toEqual([false, false, true]);
});

test("posts wait longer after a slow read, and as usual once the broker has recovered", async () => {
  let [time, readMs, isWaiting] = [0, 1000, false];
  const read = async () => {
    time += readMs;
    return isWaiting ? [] : [{ seq: 1, subject: "", timeMs: 0, headers: undefined, data: new Uint8Array() }];
  };
  const posts = delayPosts({ next: read, hasBacklog: () => false }, () => time);
  const delayOfOnePost = async () => {
    isWaiting = false;
    await posts.next(true);
    const readAt = time;
    [isWaiting, readMs] = [true, 0];
    while ((await posts.next(true)).length === 0) time += 100;
    return time - readAt;
  };
  expect(await delayOfOnePost()).toBeGreaterThan(2 * COPY_DELAY_MS);
  time += 120_000;
  expect(await delayOfOnePost()).toBeLessThanOrEqual(COPY_DELAY_MS + 100);
});

test("posts are released in order when they are due, too large or no longer delayed", async () => {
  let [time, seq, bytes] = [0, 0, 1];
  const read = async () => [
    { seq: (seq += 1), subject: "", timeMs: 0, headers: undefined, data: new Uint8Array(bytes) },
  ];
  const posts = delayPosts({ next: read, hasBacklog: () => false }, () => time);
  const next = async (shouldDelay: boolean) => (await posts.next(shouldDelay)).map((entry) => entry.seq);
  expect(await next(true)).toEqual([]);
  time = COPY_DELAY_MS;
  expect(await next(true)).toEqual([1]);
  bytes = 3_000_000;
  expect(await next(true)).toEqual([]);
  expect(await next(true)).toEqual([2, 3]);
  expect(await next(false)).toEqual([4, 5]);
  expect(posts.pauseMs()).toBeUndefined();
});

test.each([
  { found: 1, hasBacklog: false, pauseMs: undefined },
  { found: 2, hasBacklog: false, pauseMs: COLLECT_MS },
  { found: 2, hasBacklog: true, pauseMs: undefined },
])("a read of $found posts, with backlog $hasBacklog, is followed by a pause of $pauseMs", async (read) => {
  const post = { seq: 1, subject: "", timeMs: 0, headers: undefined, data: new Uint8Array() };
  const page = Array.from({ length: read.found }, () => post);
  const posts = delayPosts({ next: async () => page, hasBacklog: () => read.hasBacklog }, () => 0);
  expect([await posts.next(false), posts.pauseMs()]).toEqual([page, read.pauseMs]);
});
