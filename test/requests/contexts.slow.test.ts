/** The operator finds requests by the id of their A2A context. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { clientOf, issueToken, messageOf, startAgent, startListener } from "../a2a/support.ts";
import { withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

let space: LocalSpace;
let token: string;

beforeAll(async () => {
  space = await startLocalSpace(withDaemons("workflow", "a2a"));
  await startAgent(space);
  token = await issueToken(space, "shop", "--capability", "run");
});
afterAll(() => space.stop());

async function publish(name: string, ...flags: string[]): Promise<string> {
  await space.json("agent", "publish", name, ...flags, "--caller", "shop");
  return String((await space.json("agent", "published")).find((each) => each["name"] === name)?.["url"]);
}

const send = (url: string, text: string, contextId: string) =>
  clientOf(url, token).send(messageOf(text, { contextId }));
const list = (thread: string) => space.json("task", "list", "--thread", thread);
const shownThread = async (id: unknown) =>
  /^ +thread +(.*)$/m.exec((await space.run("task", "show", String(id))).out)?.[1];

test("task list finds a context at every publication, and task show names it until it is erased", async () => {
  const [support, sales] = [await publish("support", "--role", "triage"), await publish("sales", "--role", "triage")];
  await send(support, "hello", "ticket-17");
  await send(support, "hello", "ticket-18");
  await send(sales, "fail", "ticket-17");
  const found = await list("ticket-17");
  expect(found).toMatchObject([{ publication: "sales" }, { publication: "support" }]);
  expect(await list(String(found[1]["thread"]))).toEqual([found[1]]);
  expect(await shownThread(found[1]["id"])).toBe("ticket-17");
  const [retry] = await space.json("task", "retry", String(found[0]["id"]));
  expect(await shownThread(retry["id"])).toBe("ticket-17");

  await space.run("task", "erase", "--caller", "shop", "--thread", "ticket-17", "--yes");
  expect(await list("ticket-17")).toEqual([]);
  expect(await shownThread(found[1]["id"])).toBeUndefined();
  expect(await list("ticket-18")).toHaveLength(1);
});

test("it finds the requests of a published workflow's runs, also those of a later task", async () => {
  const workflow = join(space.root, "ticket.js");
  writeFileSync(workflow, 'await cotal.request({ role: "triage" }, "hello", { name: "ask" });');
  const url = await publish("tickets", "--workflow", workflow);
  for (const contextId of ["order-1", "order-2"]) await send(url, "hello", contextId);
  expect(await list("order-1")).toMatchObject([{ sender: expect.stringContaining(".run_") }]);
  await send(url, "hello", "order-1");
  expect(await list("order-1")).toHaveLength(2);
});

test("it finds a context of a publication that the space does not store", async () => {
  await space.json("agent", "publish", "private", "--role", "triage", "--caller", "shop", "--local");
  const listener = await startListener(space.state);
  space.defer(listener.kill);
  for (const contextId of ["visit-1", "visit-2"]) await send(`${listener.url}/private`, "hello", contextId);
  const found = await list("visit-1");
  expect(found).toHaveLength(1);
  expect(await shownThread(found[0]["id"])).toBe("visit-1");
});
