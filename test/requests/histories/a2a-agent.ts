/** Plays an A2A server, on the protocol's official SDK. */
import { randomUUID } from "node:crypto";
import { TaskState } from "@a2a-js/sdk";
import { AgentEvent } from "@a2a-js/sdk/server";
import { startA2aServer } from "../../agents/a2a/server.ts";
import { handle } from "./behaviour.ts";
import type { Holder, Model } from "./model.ts";

const STATES = {
  answered: TaskState.TASK_STATE_COMPLETED,
  "needs-input": TaskState.TASK_STATE_INPUT_REQUIRED,
  failed: TaskState.TASK_STATE_FAILED,
};

export function playA2aAgent(model: Model, holder: Holder) {
  const interrupts = new Map<string, () => void>();
  const execute = async ({ taskId, contextId, userMessage, task }, bus) => {
    const working = { state: TaskState.TASK_STATE_WORKING };
    bus.publish(AgentEvent.task(task ?? { id: taskId, contextId, status: working, artifacts: [], history: [] }));
    bus.publish(AgentEvent.statusUpdate({ taskId, contextId, status: working }));
    const { promise: interrupted, resolve } = Promise.withResolvers<void>();
    interrupts.set(taskId, resolve);
    const means = { conversation: contextId, interrupted, requester: userMessage.metadata["ai.cotal.requester"] };
    const ending = await handle(model, holder, userMessage.parts[0].content.value, means);
    if (ending === undefined) return;
    const parts = [{ content: { $case: "text", value: ending.text }, filename: "", mediaType: "" }];
    const status = { state: STATES[ending.state], message: { messageId: randomUUID(), role: 2, parts } };
    bus.publish(AgentEvent.statusUpdate({ taskId, contextId, status }));
  };
  const cancelTask = async (taskId, bus) => {
    bus.publish(AgentEvent.statusUpdate({ taskId, status: { state: TaskState.TASK_STATE_CANCELED } }));
    interrupts.get(taskId)?.();
  };
  return startA2aServer({ executor: { execute, cancelTask } });
}
