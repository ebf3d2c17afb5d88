/**
 * An ACP agent that passes each prompt to the model unchanged, and offers it no tools. It reports only the prompt's
 * tokens as its usage, so that the benchmark can compare them.
 */
import { randomUUID } from "node:crypto";
import { openPeer } from "../../../services/manager/runner/scripted/json-rpc.ts";
import { type ChatMessage, complete } from "./model.ts";

type Prompt = { readonly sessionId: string; readonly prompt: readonly { readonly text: string }[] };

const conversations = new Map<string, ChatMessage[]>();

const runner = openPeer(process.stdin, process.stdout, {
  initialize: () => ({ protocolVersion: 1 }),
  "session/new": () => ({ sessionId: randomUUID() }),
  "session/prompt": async ({ sessionId, prompt }: Prompt) => {
    const content = prompt.map((block) => block.text).join("\n");
    const messages: ChatMessage[] = [...(conversations.get(sessionId) ?? []), { role: "user", content }];
    const { text, promptTokens } = await complete(messages);
    conversations.set(sessionId, [...messages, { role: "assistant", content: text }]);
    const update = { sessionUpdate: "agent_message_chunk", content: { type: "text", text } };
    runner.notify("session/update", { sessionId, update });
    return { stopReason: "end_turn", usage: { totalTokens: promptTokens, inputTokens: promptTokens, outputTokens: 0 } };
  },
});
process.stdin.on("end", () => process.exit());
