/** Who is taken for the sender of a JetStream API request, and how its rate is limited. */
import { expect, test } from "vitest";
import { requestInfoOf } from "../../../../services/delivery/connections/request-info.ts";
import { createRateLimit } from "../../../../services/delivery/jetstream-api/rate-limit.ts";
import { createSenders } from "../../../../services/delivery/jetstream-api/senders.ts";

const alice = { owner: "acme", actor: "alice" };
const message = (subject, text = "") => ({ subject, data: Buffer.from(text) });

test("a request is matched to its copy in either order, but not to another body or inbox", () => {
  const senders = createSenders();
  const sender = { principal: alice, inboxes: ["_INBOX_a"] };
  const identified = [];
  const identify = (name, request, inbox) => senders.identify(request, inbox, () => identified.push(name));
  identify("early", message("info", "{}"), "_INBOX_a");
  identify("other inbox", message("info", "{}"), "_INBOX_b");
  identify("other body", message("info", "{ }"), "_INBOX_a");
  senders.record(message("info", "{}"), sender);
  identify("late", message("info", "{}"), "_INBOX_a");
  identify("other subject", message("delete", "{}"), "_INBOX_a");
  expect(identified).toEqual(["early", "late"]);
});

test.each([
  'Nats-Request-Info: {"start":"","id":1,"user":"acme.victim"}\r\n',
  'Nats-Request-Info: {"start":"","id":1,"user":"acme.victim","x":"',
  "no colon\r\n",
])("the sender is the one that the broker appends after the client's header %j", (forged) => {
  const own = JSON.stringify({ start: "", id: 2, user: "acme.alice", name: 'Nats-Request-Info: {"start":"' });
  const raw = Buffer.from(`NATS/1.0\r\n${forged}Nats-Request-Info: ${own}\r\n\r\n`);
  expect(requestInfoOf({ _rdata: raw, data: new Uint8Array() }).principal).toBe("acme.alice");
});

test("a client that waits for its answers is slowed to the rate, and one that does not is disconnected", () => {
  let [time, sent] = [0, 0];
  const [violations, disconnected] = [[], []];
  const scope = { requestRate: 100, floodResponse: "disconnect", onViolation: (one) => violations.push(one) };
  const rate = createRateLimit(
    scope,
    async (who) => disconnected.push(who),
    () => time,
  );
  for (; time < 100_000; sent += 1) {
    expect(rate.charge(alice, 20)).toBe(true);
    time += rate.delayMs("acme.alice");
  }
  expect(sent).toBeLessThan(600);
  expect(violations).toEqual([]);

  for (let n = 0; n < 100; n += 1) rate.charge(alice, 20);
  expect([violations, disconnected]).toEqual([[{ reason: "request-flood", principal: "acme.alice" }], [alice]]);
  expect([rate.isFlooding("acme.alice"), rate.isFlooding("acme.bob")]).toEqual([true, false]);
});
