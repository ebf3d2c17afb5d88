/** The decisions of the traffic monitor. */
import { expect, test } from "vitest";
import { type Client, findExcess } from "../../../../services/delivery/monitor/clients.ts";
import { neverExpires } from "../../../../services/delivery/monitor/endless-pulls.ts";
import { senderOf } from "../../../../shared/messaging/contract/senders.ts";

const UID = "a".repeat(26);
const LIMITS = { maxConnections: 2, maxMessageRate: 100 };
const client = (principal: string, cid: number, published = 0): Client => ({
  server: "s",
  cid,
  principal,
  published,
  connectedAt: cid,
});

test("only the newest connections beyond the limit are closed", () => {
  const clients = [client("a", 5), client("a", 1), client("b", 2), client("a", 3), client("b", 6)];
  expect(findExcess([], clients, 1, LIMITS)).toEqual([
    { reason: "connections", principal: "a", toClose: [clients[0]] },
  ]);
});

test("the message rate adds up a principal's connections, and ignores what was sent before the first listing", () => {
  const before = [client("a", 1), client("a", 2), client("b", 3, 9000)];
  const after = [client("a", 1, 101), client("a", 2, 100), client("b", 3, 9200), client("c", 4, 9000)];
  expect(findExcess(before, after, 2, LIMITS)).toEqual([
    { reason: "message-rate", principal: "a", toClose: after.slice(0, 2) },
  ]);
});

test("a pull never expires unless it sets expires or no_wait", () => {
  const endless = ["", "1", '{"batch":1}', '{"expires":0}', '{"expires":5,"Expires":0}', '{"no_wait":false}'];
  const bounded = [' {"batch":1,"expires":5}', '{"no_wait":true}', '{"no_wait":false,"EXPIRES":5}'];
  expect([...endless, ...bounded].filter(neverExpires)).toEqual(endless);
});

test.each([
  "cotal.main.chat.local.a_b.general",
  "cotal.main.inst.local.other.local.a_b",
  "cotal.main.svc.builder.local.a_b",
  `cotal.main.epj.manager.spawn.local.a_b.${UID}`,
  "$KV.cotal_presence_main.local.a_b",
  `$JS.API.CONSUMER.MSG.NEXT.DM_main.dm_local-a_b-${UID}`,
  `$JS.ACK.DLV_main.dlv_local-a_b-${UID}.1.1.1.0.0`,
])("%s identifies its sender", (subject) => {
  expect(senderOf("main", subject)).toEqual({ owner: "local", actor: "a_b" });
});

test("a role's queue identifies no sender", () => {
  expect(senderOf("main", `$JS.API.CONSUMER.MSG.NEXT.TASK_main.svc_local-victim-${UID}`)).toBeUndefined();
});
