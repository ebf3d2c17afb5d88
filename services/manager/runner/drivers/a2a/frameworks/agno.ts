/**
 * Adapts to Agno's server. Its card names the route for streams, and each other method has a route of its own. Its
 * tasks cannot be read with standard requests, and it sends the complete task after the final status.
 */
import { type Task, TaskState } from "@a2a-js/sdk";
import { z } from "zod";
import { parseJson } from "../../../../../../shared/core/contract/json.ts";
import type { TaskEvent } from "../wire/events.ts";
import type { Framework, ServerAccess } from "./framework.ts";

const STREAM_ROUTE = /\/v1\/message:stream$/;

const StoredRun = z.object({
  result: z.object({
    status: z.object({ state: z.string() }),
    history: z.array(z.object({ parts: z.array(z.object({ text: z.string().optional() })) })).default([]),
  }),
});
/** The reply for an agent without a database. Agents that Agno only forwards to get another. */
const NoSuchRun = z.object({ detail: z.literal("Task not found") });

export const agno: Framework = {
  recognizes: ({ supportedInterfaces }) =>
    supportedInterfaces.every(({ url, protocolBinding }) => protocolBinding === "JSONRPC" && STREAM_ROUTE.test(url)),
  isStreamOnly: true,
  route,
  correctEvent,
  checkFinalTask: assertRunCompleted,
  isPrivate: ({ metadata }) => metadata?.["agno_content_category"] === "reasoning",
};

/** The reason for a failure is only in the task's history. */
function correctEvent(event: TaskEvent): TaskEvent {
  if (event.$case !== "task") return event;
  const { status, history } = event.value;
  if (status === undefined || status.state === TaskState.TASK_STATE_COMPLETED) return event;
  return { $case: "task", value: { ...event.value, status: { ...status, message: history.at(-1) ?? status.message } } };
}

function route(send: typeof fetch): typeof fetch {
  return (input, init) => {
    const url = input instanceof Request ? input.url : input.toString();
    const { method } = JSON.parse(typeof init?.body === "string" ? init.body : "{}") as { method?: string };
    return send(method === "tasks/cancel" ? url.replace(STREAM_ROUTE, "/v1/tasks:cancel") : url, init);
  };
}

/**
 * Agno's stream also ends as `completed` if the run has failed or is paused. Its last message then has no metrics, and
 * only the stored run says what happened. Throws unless the run has completed, or Agno cannot know.
 */
async function assertRunCompleted(task: Task, { url, send, signal }: ServerAccess): Promise<void> {
  const hasMetrics = task.history.at(-1)?.metadata?.["metrics"] !== undefined;
  if (task.status?.state !== TaskState.TASK_STATE_COMPLETED || hasMetrics) return;
  const params = { id: task.id, contextId: task.contextId };
  const response = await send(url.replace(STREAM_ROUTE, "/v1/tasks:get"), {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ jsonrpc: "2.0", id: 1, method: "tasks/get", params }),
    signal,
  });
  const reply = parseJson(await response.text());
  if (response.status === 500 || NoSuchRun.safeParse(reply).success)
    throw new Error(
      "its run did not complete; give the agent a db, so that Agno can say whether it has failed or is paused",
    );
  const { status, history = [] } = StoredRun.safeParse(reply).data?.result ?? {};
  if (status === undefined || status.state === "completed") return;
  if (status.state === "working") throw new Error("its run is paused, and Agno cannot continue it over A2A");
  const output = (history.at(-1)?.parts ?? []).map(({ text = "" }) => text).join("");
  throw new Error(`its run ended as ${status.state}; its last output was: ${output}`);
}
