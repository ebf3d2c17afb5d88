/** A call just inside each limit that the manual states for a publication works. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { withDaemons } from "../support/programs/cli.ts";
import { KIB, listOf } from "../support/sized-inputs.ts";
import { startLocalSpace } from "../support/spaces/local-space.ts";
import { clientOf, issueToken, messageOf, startAgent, startListener } from "./support.ts";

let space: Awaited<ReturnType<typeof startLocalSpace>>;
/** Its agent returns the files that it gets, and asks back for `ask`. */
let caller: ReturnType<typeof clientOf>;

beforeAll(async () => {
  space = await startLocalSpace(withDaemons());
  const token = await issueToken(space, "shop");
  await startAgent(space);
  await space.json("agent", "publish", "desk", "--role", "triage", "--caller", "shop", "--rate", "1000");
  const listener = await startListener(space.state);
  space.defer(listener.kill);
  caller = clientOf(`${listener.url}/desk`, token);
});
afterAll(() => space.stop());

const filePart = (name: string, bytes: number) => ({
  filename: name,
  raw: Buffer.alloc(bytes, name).toString("base64"),
});

async function sendFiles(files: readonly object[]) {
  const task = await caller.send(messageOf("", { parts: [{ text: "files" }, ...files] }));
  expect(task).toMatchObject({ status: { state: "TASK_STATE_COMPLETED" } });
  return task.artifacts.flatMap(({ parts }) => parts).filter(({ filename }) => filename !== undefined);
}

test("a call can have 1 MiB and 32 parts", async () => {
  // Base64 takes four bytes for three.
  const bytesEach = ((KIB * KIB - 4 * KIB) * 3) / 4 / 31;
  const files = listOf(31, (n) => filePart(`f${n}`, Math.floor(bytesEach)));
  expect(await sendFiles(files)).toHaveLength(31);
});

test("an answer includes files of 256 KiB", async () => {
  const file = filePart("large", 256 * KIB);
  const [{ raw }] = await sendFiles([file]);
  expect(raw === file.raw).toBe(true);
});

test("a task takes 100 messages", async () => {
  let task = await caller.send(messageOf("ask"));
  const { id: taskId } = task;
  for (let sent = 1; sent < 100; sent += 1) task = await caller.send(messageOf("ask", { taskId }));
  expect(task).toMatchObject({ id: taskId, status: { state: "TASK_STATE_INPUT_REQUIRED" } });
});

test("a page has 100 tasks, or 10 with artifacts", async () => {
  for (let sent = 0; sent < 100; sent += 1) await caller.send(messageOf("hello"));
  expect((await caller.call("ListTasks", { pageSize: 100 })).tasks).toHaveLength(100);
  expect((await caller.call("ListTasks", { pageSize: 10, includeArtifacts: true })).tasks).toHaveLength(10);
});
