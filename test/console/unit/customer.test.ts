/** Whom the form for erasing a customer starts with. */
import { expect, test } from "vitest";
import { callerIn } from "../../../console/web/request-admin/customer.ts";

const own = { sender: "o.shop", requester: "o.shop", thread: "t" };
const child = { sender: "o.lead", requester: "o.shop", thread: "for/1" };
const ofRun = { sender: "o.run", requester: "o.shop", thread: "steps" };

test.each([
  ["no filter", [own], {}, undefined],
  ["no requests", [], { thread: "t" }, undefined],
  ["a thread", [own], { thread: "t" }, "o.shop"],
  ["a thread name that two senders use", [own, { sender: "o.bob", thread: "t" }], { thread: "t" }, undefined],
  ["a requester", [own, child], { requester: "shop" }, "o.shop"],
  ["a sender that works for another", [child], { sender: "lead" }, "o.lead"],
  ["the A2A context of a run", [ofRun], { thread: "customer-17" }, "o.shop"],
  ["a run's own thread", [ofRun], { thread: "steps" }, "o.run"],
])("with %s", (_name, requests, filter, expected) => {
  expect(callerIn(requests, filter)?.address).toBe(expected);
});
