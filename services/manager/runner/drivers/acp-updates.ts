/** Collects the updates of one ACP turn into transcript entries, a final text and a token count. */
import type { SessionUpdate, ToolCallUpdate } from "@agentclientprotocol/sdk";
import type { Transcript } from "../transcript.ts";
import { tokensOf } from "./vendors.ts";

const MAX_TEXT_LENGTH = 100_000;
const MAX_INPUT_LENGTH = 500;

export type TurnUpdates = {
  readonly add: (update: SessionUpdate) => void;
  /** Fills in a tool call's fields from earlier updates, because a permission request may give only its id. */
  readonly complete: (toolCall: ToolCallUpdate) => ToolCallUpdate;
  /** Tool calls divide what the agent writes into passages. `text` is the last passage that is not blank. */
  readonly finish: () => { readonly text: string; readonly tokens: number | undefined };
};

export function collectUpdates(transcript: Transcript): TurnUpdates {
  const running = new Map<string, ToolCallUpdate>();
  let passage = "";
  let text = "";
  let tokens: number | undefined;
  const complete: TurnUpdates["complete"] = (call) => ({ ...running.get(call.toolCallId), ...call });
  const endPassage = (): void => {
    transcript.add("text", passage);
    text = passage.trim() || text;
    passage = "";
  };
  const trackTool = (update: ToolCallUpdate): void => {
    const call = complete(update);
    const title = call.title ?? "Tool call";
    if (!running.has(call.toolCallId)) {
      endPassage();
      transcript.add("tool", title);
    }
    running.set(call.toolCallId, call);
    if (call.status !== "completed" && call.status !== "failed") return;
    running.delete(call.toolCallId);
    // Most agents report the input only after they have announced the call.
    const input = call.rawInput === undefined ? "" : transcript.clean(JSON.stringify(call.rawInput), MAX_INPUT_LENGTH);
    transcript.add("tool", `${title}: ${call.status} ${input}`);
  };
  return {
    add: (update) => {
      if (update.sessionUpdate === "tool_call" || update.sessionUpdate === "tool_call_update") trackTool(update);
      if (update.sessionUpdate !== "agent_message_chunk") return;
      if (update.content.type === "text") passage += update.content.text.slice(0, MAX_TEXT_LENGTH - passage.length);
      const used = tokensOf(update);
      if (used !== undefined) tokens = (tokens ?? 0) + used;
    },
    complete,
    finish: () => {
      endPassage();
      return { text, tokens };
    },
  };
}
