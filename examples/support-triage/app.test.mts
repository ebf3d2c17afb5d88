/** Tests the application in a real space. Run it with `node --test app.test.mts`. */
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { startApp } from "./app.mts";

const app = await startApp();
after(app.stop);

void test("an order is refunded only after an approval", async () => {
  assert.match(await app.handle("Refund order 19", () => false), /cannot refund/);
  assert.match(await app.handle("Where is order 19?", () => false), /is delivered/);
  assert.match(await app.handle("Refund order 19", () => true), /is refunded/);
});

void test("the lead combines the answers of its peers", async () => {
  const request = await app.session.request({ role: "lead" }, "Where is order 17?");
  assert.equal((await request.result()).text, "Order 17 is on its way. Deliveries take three days.");
});
