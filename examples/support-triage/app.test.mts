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

void test("the writer has a conversation for each thread", async () => {
  const write = async (thread: string) => (await app.session.request({ role: "writer" }, "Hi.", { thread })).result();
  assert.equal((await write("a")).text, "Thank you for writing. Hi.");
  assert.equal((await write("b")).text, "Thank you for writing. Hi.");
  assert.equal((await write("a")).text, "One more thing: Hi.");
});
