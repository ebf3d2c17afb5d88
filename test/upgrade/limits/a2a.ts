/** The limits of a call to a publication. */
import { expect } from "vitest";
import { type clientOf, messageOf } from "../../a2a/support.ts";
import type { Limit } from "./documented.ts";
import { KIB, listOf } from "./inputs.ts";

/** A caller of the agent in test/a2a/support.ts, which returns the files that it gets, and asks back for `ask`. */
type Caller = ReturnType<typeof clientOf>;

const filePart = (name: string, bytes: number) => ({
  filename: name,
  raw: Buffer.alloc(bytes, name).toString("base64"),
});

async function sendFiles(caller: Caller, files: readonly object[]) {
  const task = await caller.send(messageOf("", { parts: [{ text: "files" }, ...files] }));
  expect(task).toMatchObject({ status: { state: "TASK_STATE_COMPLETED" } });
  return task.artifacts.flatMap(({ parts }) => parts).filter(({ filename }) => filename !== undefined);
}

async function sendLargestCall(caller: Caller) {
  // Base64 takes four bytes for three.
  const bytesEach = ((KIB * KIB - 4 * KIB) * 3) / 4 / 31;
  const files = listOf(31, (n) => filePart(`f${n}`, Math.floor(bytesEach)));
  expect(await sendFiles(caller, files)).toHaveLength(31);
}

async function receiveFileInAnswer(caller: Caller) {
  const file = filePart("large", 256 * KIB);
  const [{ raw }] = await sendFiles(caller, [file]);
  expect(raw === file.raw).toBe(true);
}

async function fillTask(caller: Caller) {
  let task = await caller.send(messageOf("ask"));
  const { id: taskId } = task;
  for (let sent = 1; sent < 100; sent += 1) task = await caller.send(messageOf("ask", { taskId }));
  expect(task).toMatchObject({ id: taskId, status: { state: "TASK_STATE_INPUT_REQUIRED" } });
}

async function listLargestPages(caller: Caller) {
  for (let sent = 0; sent < 100; sent += 1) await caller.send(messageOf("hello"));
  expect((await caller.call("ListTasks", { pageSize: 100 })).tasks).toHaveLength(100);
  expect((await caller.call("ListTasks", { pageSize: 10, includeArtifacts: true })).tasks).toHaveLength(10);
}

const PAGE = "guides/publish-a2a.md";

export const A2A_LIMITS: readonly Limit<Caller>[] = [
  [PAGE, "1 MiB and 32 parts", sendLargestCall],
  [PAGE, "256 KiB in all are included", receiveFileInAnswer],
  [PAGE, "Messages to one task | 100", fillTask],
  [PAGE, "A page has at most 100, or 10 with artifacts", listLargestPages],
];
