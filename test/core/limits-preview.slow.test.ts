/** A dry run predicts exactly what lowering a limit removes (§8). */
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { createCopyLimitReader } from "../../services/delivery/fanout/limit.ts";
import { previewLimits } from "../../services/provisioner/messaging/limits-preview.ts";
import { dlvDurable } from "../../shared/core/contract/names.ts";
import { LimitsPreviewAnswer } from "../../shared/spaces/contract/provisioner-shapes.ts";
import { failure } from "../support/refusal.ts";
import type { Sessions } from "../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { backstopOf, copiesOf, markerOf } from "../support/messaging/stored-copies.ts";
import { until } from "../support/until.ts";
import { LONG_TIMEOUT } from "../support/broker/request-timeout.ts";
import type { Minted } from "../support/spaces/clients.ts";

const HOUR = 3600;

let space: TestSpace;
let store: NatsConnection;
let sessions: Sessions;
const members: Minted[] = [];

beforeAll(async () => {
  space = await startSpace();
  ({ sessions } = space);
  store = await space.store();
  const from = await sessions.minted({ actor: "poster", subscribe: [], publish: [">"] });
  for (const actor of ["one", "two", "three"]) {
    const member = await space.mint({ actor, subscribe: ["p.>"], publish: [] });
    members.push(member);
    for (const channel of actor === "one" ? ["p.a"] : ["p.a", "p.b"]) {
      await space.call("durable-join", { channel, cursor: 0 }, { as: member, endpoint: "delivery" });
    }
  }
  let last = 0;
  for (let n = 0; n < 12; n += 1) last = (await from.send("p.a", `a${n}`)).seq;
  for (let n = 0; n < 5; n += 1) last = (await from.send("p.b", `b${n}`)).seq;
  await until("the fan-out has passed it", async () => ((await markerOf(store))?.sequence ?? 0) >= last);
});
afterAll(() => space.stop());

const preview = async (args: object) => LimitsPreviewAnswer.parse(await space.call("limits-preview", args));
const stored = () => Promise.all(members.map(async (member) => (await copiesOf(store, member.view)).length));
const keyOf = ({ view: { principal, uid } }: Minted): string => `${principal.owner}.${principal.actor}.${uid}`;

test("W8.12 has no limit by default, and setup keeps changes", async () => {
  const shown = async () => ((await space.call("limits-show", {})) as { delivery: object }).delivery;
  expect(await shown()).toEqual({ maxAgeSeconds: null, maxPerSubject: null });
  await space.call("limits-set", { store: "delivery", maxAgeSeconds: 2 * HOUR, maxPerSubject: 500 });
  await space.provisioner.kill();
  await space.provisioner.restart();
  expect(await shown()).toEqual({ maxAgeSeconds: 2 * HOUR, maxPerSubject: 500 });
  await space.call("limits-set", { store: "delivery", maxAgeSeconds: null });
  expect(await shown()).toEqual({ maxAgeSeconds: null, maxPerSubject: 500 });
});

describe("W8.15 a dry run", () => {
  test.each([
    ["lowering the limit", 1000, 4],
    ["setting a first limit", null, 3],
    ["setting the limit to one", null, 1],
  ])(
    "W8.12 W8.15 %s: predicts each member's losses without changing anything",
    async (_from, before, maxPerSubject) => {
      await space.call("limits-set", { store: "delivery", maxPerSubject: before });
      const had = await stored();
      const told = await preview({ store: "delivery", maxPerSubject });
      expect(await stored()).toEqual(had);
      expect((await space.call("limits-show", {})) as object).toMatchObject({ delivery: { maxPerSubject: before } });
      const lost = had.map((count) => Math.max(0, count - maxPerSubject));
      expect(told).toMatchObject({ store: "delivery", whole: true, messages: lost.reduce((sum, one) => sum + one, 0) });
      expect(told).toMatchObject({ before: { maxPerSubject: before }, after: { maxAgeSeconds: null, maxPerSubject } });
      const byMember = new Map(told.most.map((one) => [one.of, one.messages]));
      expect(members.map((member) => byMember.get(keyOf(member)) ?? 0)).toEqual(lost);
      await space.call("limits-set", { store: "delivery", maxPerSubject });
      expect(await stored()).toEqual(had.map((count, at) => count - (lost[at] ?? 0)));
      // The group's marker is not a copy, so it stays.
      expect(await markerOf(store)).toMatchObject({ v: 1 });
      expect(await backstopOf(store, (members[1] as Minted).view)).toMatchObject({ waiting: maxPerSubject });
    },
  );
});

describe("W8.15 by age", () => {
  const dlv = "DLV_main";
  const filter = "cotal.main.dlv.>";
  const later = (): number => Date.now() + 3 * HOUR * 1000;
  const age = { maxAgeSeconds: 2 * HOUR, maxPerSubject: null };

  test("counts messages by their timestamps", async () => {
    const had = await stored();
    expect(await preview({ store: "delivery", maxAgeSeconds: 2 * HOUR })).toMatchObject({ messages: 0, whole: true });
    const told = await previewLimits(store, dlv, age, { filter, nowMs: later() });
    expect(told.subjects.map(({ messages, kept }) => [messages, kept])).toEqual(had.map((count) => [count, 0]));
    expect(await preview({ store: "chat", maxAgeSeconds: 2 * HOUR })).toMatchObject({ messages: 0, whole: true });
    const chat = await previewLimits(store, "CHAT_main", age, {
      filter: "cotal.main.chat.>",
      nowMs: later(),
    });
    expect(chat.subjects.map(({ messages }) => messages)).toEqual([12, 5]);
  });

  test("counts only the older of two messages around the cutoff", async () => {
    await space.call("limits-set", { store: "delivery", maxPerSubject: null });
    const subject = "cotal.main.dlv.x.y.z";
    await store.request(subject, "first", LONG_TIMEOUT);
    await new Promise((resolve) => setTimeout(resolve, 50));
    await store.request(subject, "second", LONG_TIMEOUT);
    const answer = await store.request(
      `$JS.API.STREAM.MSG.GET.${dlv}`,
      JSON.stringify({ last_by_subj: subject }),
      LONG_TIMEOUT,
    );
    const { message } = answer.json() as { message: { time: string } };
    // The limit falls right before the second.
    const nowMs = Date.parse(message.time) + 2 * HOUR * 1000;
    const told = await previewLimits(store, dlv, age, { filter: subject, nowMs });
    expect(told.subjects).toEqual([{ subject, messages: 1, kept: 1 }]);
  });

  test("reports when there are too many subjects to check", async () => {
    const told = await previewLimits(store, dlv, age, { filter, nowMs: later(), maxAgeChecks: 2 });
    expect(told.whole).toBe(false);
    expect(told.subjects).toHaveLength(2);
  });

  test("its temporary broker resources expire", async () => {
    const [first] = members as [Minted];
    await previewLimits(store, dlv, age, { filter, nowMs: later() });
    const names = async () =>
      (await store.request(`$JS.API.CONSUMER.NAMES.${dlv}`, "", LONG_TIMEOUT)).json() as { consumers: string[] };
    await until("no counting consumer is left", async () => {
      return (await names()).consumers.every((name) => name.startsWith("dlv_"));
    });
    expect((await names()).consumers).toContain(dlvDurable(first.view.principal, first.view.uid));
  });
});

test("W8.13 the stamp is at most five seconds stale, and an interrupted change reads as none", async () => {
  let now = 0;
  const stamp = createCopyLimitReader(store, "main", () => now);
  await space.call("limits-set", { store: "delivery", maxPerSubject: 500 });
  expect(await stamp()).toBe("500");
  await space.call("limits-set", { store: "delivery", maxPerSubject: 400 });
  now = 2499;
  expect(await stamp()).toBe("500");
  now = 2500;
  expect(await stamp()).toBe("400");
  const info = (await store.request("$JS.API.STREAM.INFO.DLV_main", "", LONG_TIMEOUT)).json() as { config: object };
  const cutShort = { ...info.config, max_msgs_per_subject: Number.MAX_SAFE_INTEGER };
  await store.request("$JS.API.STREAM.UPDATE.DLV_main", JSON.stringify(cutShort), LONG_TIMEOUT);
  now = 5000;
  expect(await stamp()).toBe("none");
  await space.call("limits-set", { store: "delivery", maxPerSubject: 1000 });
});

test.each([
  [{ store: "delivery", maxAgeSeconds: HOUR }, "3600 seconds"],
  [{ store: "delivery", maxAgeSeconds: 7199 }, "7199 seconds"],
  [{ store: "delivery", maxPerSubject: 0 }, "count of 0"],
  [{ store: "delivery" }, "nothing to set"],
])("W8.12 %j is refused by name, by the change and by its dry run", async (args, words) => {
  const before = await space.call("limits-show", {});
  for (const command of ["limits-set", "limits-preview"]) {
    const error = await failure(space.call(command, args));
    expect(error).toMatchObject({ code: "bad-request" });
    expect(error.message).toContain(words);
  }
  expect(await space.call("limits-show", {})).toEqual(before);
});
