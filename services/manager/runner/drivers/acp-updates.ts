/** Collects the updates of one ACP turn into transcript entries, a final text and a token count. */
import type { SessionUpdate, ToolCallUpdate } from "@agentclientprotocol/sdk";
import { isObject } from "../../../../shared/protocol/base/json.ts";
import type { RunnerContext } from "../context.ts";
import { collectText } from "../long-text.ts";
import { mustAsk } from "../presets/preset.ts";
import { CHANGES_FILES } from "../turns/rules.ts";
import { tokensOf } from "./vendors.ts";

const MAX_INPUT_LENGTH = 500;

/** Tool calls divide what the agent writes into passages. `text` is the last passage that is not blank. */
export type Collected = {
  readonly text: string;
  /** When `text` was written, on the clock of `performance.now()`. */
  readonly writtenAt: number;
  readonly tokens: number | undefined;
  readonly usedTools: boolean;
  /** Whether the last passage is blank. */
  readonly endedSilently: boolean;
};

export type TurnUpdates = {
  readonly add: (update: SessionUpdate) => void;
  /** Notes a permission request. Fills in the call's fields from earlier updates, as it may give only its id. */
  readonly asked: (toolCall: ToolCallUpdate) => ToolCallUpdate;
  /** Returns what has been collected since the last call. */
  readonly finish: () => Collected;
};

export function collectUpdates({ transcript, status, launch: { persona } }: RunnerContext): TurnUpdates {
  const running = new Map<string, ToolCallUpdate>();
  const passage = collectText();
  const nothing: Collected = { text: "", writtenAt: 0, tokens: undefined, usedTools: false, endedSilently: true };
  let collected = nothing;
  let chunkAt = 0;
  let messageId: string | undefined;
  let hasAsked = false;
  const complete = (call: ToolCallUpdate): ToolCallUpdate => ({ ...running.get(call.toolCallId), ...call });
  const endPassage = (): void => {
    const text = passage.take();
    messageId = undefined;
    transcript.add("text", text);
    const isBlank = text.trim() === "";
    collected = { ...collected, endedSilently: isBlank, ...(isBlank ? {} : { text: text.trim(), writtenAt: chunkAt }) };
  };
  const trackTool = (update: ToolCallUpdate): void => {
    const call = complete(update);
    const title = call.title ?? "Tool call";
    if (!running.has(call.toolCallId)) {
      endPassage();
      transcript.add("tool", title);
    }
    collected = { ...collected, usedTools: true };
    running.set(call.toolCallId, call);
    if (call.status !== "completed" && call.status !== "failed") return;
    running.delete(call.toolCallId);
    // Most agents report the input only after they have announced the call.
    const input = JSON.stringify(transcript.redactValue(call.rawInput)) ?? "";
    transcript.add("tool", `${title}: ${call.status} ${transcript.clean(input, MAX_INPUT_LENGTH)}`);
    // Agents do not all give a request the id of its call, so any request in the turn counts.
    if (call.status === "completed" && CHANGES_FILES.includes(call.kind) && mustAsk(persona) && !hasAsked) {
      status.warn("unasked", `it changed a file without asking: ${transcript.clean(title, MAX_INPUT_LENGTH)}`);
    }
  };
  return {
    add: (update) => {
      if (update.sessionUpdate === "tool_call" || update.sessionUpdate === "tool_call_update") trackTool(update);
      if (update.sessionUpdate !== "agent_message_chunk") return;
      if (update.content.type === "text" && update.content.text !== "") {
        if (messageId !== undefined && update.messageId !== messageId) passage.add("\n\n");
        messageId = update.messageId ?? undefined;
        passage.add(update.content.text);
        chunkAt = performance.now();
      }
      const used = tokensOf(update);
      if (used !== undefined) collected = { ...collected, tokens: (collected.tokens ?? 0) + used };
    },
    asked: (call) => {
      hasAsked = true;
      // A request may repeat only a part of the input, and leave out the directory of a command.
      const earlier = running.get(call.toolCallId)?.rawInput;
      const { rawInput } = call;
      return complete(
        isObject(earlier) && isObject(rawInput) ? { ...call, rawInput: { ...earlier, ...rawInput } } : call,
      );
    },
    finish: () => {
      endPassage();
      const result = collected;
      collected = nothing;
      return result;
    },
  };
}
