/** Changing the member group count loses and duplicates nothing, despite crashes and stale writers. */
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { WriteCrashPoint } from "../../../shared/core/broker/storage/write.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import type { Lifecycle } from "../../../shared/messaging/rows.ts";
import { ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { type TestFanout, joining, startFanout } from "../../support/messaging/fanout.ts";
import { hasDied, regroupingOf, upTo } from "../support/regrouping.ts";
import { copiesOf, markerOf, rowsOf } from "../../support/messaging/stored-copies.ts";
import { until } from "../../support/until.ts";

const MANY = 60_000;

let fanout: TestFanout;
let around: ReturnType<typeof regroupingOf>;
beforeAll(async () => {
  fanout = await startFanout();
  around = regroupingOf(fanout);
  // The count exists once a writer has started.
  await around.written(1, async () => fanout.passed(await fanout.post("begin", "here")));
});
afterAll(async () => fanout.stop());

const texts = async (who: Lifecycle, of = fanout) => (await copiesOf(of.nc, who)).map(({ text }) => text);
const MOMENTS: readonly WriteCrashPoint["when"][] = ["before", "after"];

test("A.03 one of two conflicting changes wins, and each member gets each post once", async () => {
  const { crowd, written, allPassed, firstPassed, finished } = around;
  const members = crowd("both");
  await finished(1);
  await members.gather(6);
  let now = 1;
  for (const [one, other] of [
    [4, 3],
    [2, 5],
    [1, 6],
  ] as const) {
    await firstPassed(now, await members.say(3));
    await Promise.all([one, other].map((wanted) => fanout.regrouped(wanted).catch(() => undefined)));
    const settled = await markerOf(fanout.nc);
    now = settled?.state === undefined && settled?.of !== now ? (settled?.of ?? 0) : one;
    await finished(now);
    expect([one, other]).toContain(now);
    const markers = await Promise.all(upTo(now).map((group) => markerOf(fanout.nc, group)));
    expect(new Set(markers.map((row) => JSON.stringify([row?.of, row?.state, row?.sequence]))).size).toBe(1);
    await written(now, async () => allPassed(now, await members.say(2)));
    await members.expectExact();
  }
});

describe("A.03 W7.11 a join backfilled under the old count has no duplicates", () => {
  test("when the regroup crashes before or after each step", async () => {
    const { crowd, written, allPassed, finished, beginJoin } = around;
    const members = crowd("named");
    let [deaths, isOver] = [0, false];
    for (let at = 1; !isOver; at += 1) {
      for (const when of MOMENTS) {
        await finished(1);
        const cursor = await fanout.frontier();
        await written(1, async () => allPassed(1, await members.say(2)));
        const who = await fanout.member(`named_${at}_${when}`);
        await beginJoin(who, "named", cursor, 1, 3);
        members.add(who, 2);
        // The only group is caught up, so only the join remains.
        expect((await markerOf(fanout.nc))?.joins).toHaveLength(1);
        isOver = !(await hasDied(fanout.regrouped(2, { at, when })));
        deaths += Number(!isOver);
        await finished(2);
        await written(2, async () => allPassed(2, await members.say(1)));
        await members.expectExact();
        await members.expectJoined(who);
      }
    }
    // Seal, claim, pending joins, row, catch-up and new markers.
    expect(deaths).toBe(2 * 6);
  });

  test("when a stale process backfills just before the switch and crashes at each step", async () => {
    const { crowd, written, allPassed, firstPassed, finished, memberOf } = around;
    const members = crowd("late");
    for (let [at, isOver] = [1, false]; !isOver; at += 1) {
      await finished(2);
      const cursor = await fanout.frontier();
      await written(2, async () => allPassed(2, await members.say(2)));
      await firstPassed(2, await members.say(1));
      // The stale process finds both groups sealed and the second behind, then pauses.
      expect(await hasDied(fanout.regrouped(3, { at: 2, when: "after" }))).toBe(true);
      const [hasRead, mayGoOn] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      const wanted = async () => {
        hasRead.resolve();
        await mayGoOn.promise;
        return 3;
      };
      const late = hasDied(fanout.regrouped(wanted, { at, when: "after" }).catch(onlyLost));
      await hasRead.promise;
      // Another process catches the second group up and stops.
      await expect(fanout.regrouped(endingAt(2))).rejects.toThrow("ended");
      // A writer paused since before the seal starts a join under the old count.
      const who = await memberOf(1, 2, `late${at}`);
      const row = { v: 1, pattern: "late", state: "joining", join: cursor };
      await fanout.put(spaceNames("main").bucket.members, ledgerKey.member(who.principal, who.uid, "late"), row);
      members.add(who, 3);
      // A third process sees both caught up. The stale one resumes before its recheck.
      await fanout.regrouped(async () => {
        mayGoOn.resolve();
        isOver = !(await late);
        return 3;
      });
      await finished(3);
      await written(3, async () => allPassed(3, await members.say(1)));
      await members.expectExact();
      await members.expectJoined(who);
    }
  });
});

test("A.03 W8.10 new groups sweep a read list that only some old groups swept", async () => {
  const { written, allPassed, finished, memberOf } = around;
  await finished(2);
  const [one, other] = [await memberOf(0, 2, "one"), await memberOf(1, 2, "other")];
  const posted = await written(2, async (writers) => {
    const cursor = await fanout.frontier();
    for (const [n, who] of [one, other].entries()) await writers[n]?.ask(joining(who, "narrow", cursor));
    const seq = await fanout.post("narrow", "secret");
    await allPassed(2, seq);
    return seq;
  });
  expect(await texts(other)).toEqual(["secret"]);
  await fanout.list(other, ["elsewhere"]);
  // The first group sees a later list, and the second sees neither.
  await fanout.list(one, [">"]);
  const [narrowed, later] = [(await fanout.listed(other))?.seq ?? 0, (await fanout.listed(one))?.seq ?? 0];
  const first = fanout.run({ group: 0, groups: 2 });
  await until("the first group has swept", async () => ((await markerOf(fanout.nc, 0))?.acl ?? 0) >= later, MANY);
  await first.stop();
  // Both are caught up, so no old writer will sweep.
  expect(await markerOf(fanout.nc, 0)).toMatchObject({ sequence: posted });
  expect(await markerOf(fanout.nc, 1)).toMatchObject({ sequence: posted });
  expect((await markerOf(fanout.nc, 1))?.acl).toBeLessThan(narrowed);
  await finished(1);
  await written(1, async () => allPassed(1, await fanout.post("narrow", "last")));
  expect(await texts(one)).toEqual(["secret", "last"]);
  expect(await texts(other)).toEqual([]);
  expect(await rowsOf(fanout.nc, other)).toMatchObject([{ state: "left" }]);
});

test("A.03 W8.11 a paused writer for the old count can neither commit nor claim", async () => {
  const own = await startFanout();
  const who = await own.member("stopped");
  const first = own.run();
  await first.ask(joining(who, "z", await own.frontier()));
  await first.stop();
  const wanted = Array.from({ length: 30 }, (_, n) => `z${n}`);
  for (const words of wanted) await own.post("z", words);
  // Its claim is the first step, and its copies are the second.
  const script = join(import.meta.dirname, "../../support/messaging/fanout-child.ts");
  const child = spawn(process.execPath, [script, own.broker.url, "2", "stop"], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  try {
    let heard = "";
    child.stdout.on("data", (bytes: Buffer) => (heard += bytes.toString()));
    const state = () => readFileSync(`/proc/${child.pid}/stat`, "utf8").split(") ").at(-1)?.[0];
    await until("it stands still", () => state() === "T", MANY);
    expect(await own.regrouped(2)).toBe(2);
    const group = own.groupOf(who, 2);
    const next = own.run({ group, groups: 2 });
    await own.passed(await own.post("z", "after"), group);
    child.kill("SIGCONT");
    await until("it has found the seal", () => heard.includes("failed-precondition"), MANY);
    expect(heard.split("\n").slice(0, 2)).toEqual(["conflict", "failed-precondition"]);
    await own.passed(await own.post("z", "more"), group);
    await next.stop();
    expect(await texts(who, own)).toEqual([...wanted, "after", "more"]);
  } finally {
    child.kill("SIGKILL");
    await own.stop();
  }
});

/** A setting whose n-th read fails. */
function endingAt(times: number): () => Promise<number> {
  let asked = 0;
  return () => ((asked += 1) < times ? Promise.resolve(3) : Promise.reject(new Error("ended")));
}

/** The stale process may lose the race. */
function onlyLost(thrown: unknown): void {
  if (!isCode(thrown, ErrorCode.Conflict)) throw thrown;
}
