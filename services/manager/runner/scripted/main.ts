/** The `scripted` preset: an ACP agent that follows a fixed script, so that Cotal can be tried without an API key. */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import type {
  PromptResponse,
  RequestPermissionResponse,
  SessionUpdate,
  ToolCallUpdate,
} from "@agentclientprotocol/sdk";
import { pause } from "../../../../shared/core/async/wait.ts";
import type { Edit } from "./edits.ts";
import { openPeer, toolCaller } from "./json-rpc.ts";
import { type Abilities, type EditOutcome, type Line, respond } from "./script.ts";
import { EDIT_OPTION } from "../../../../shared/agents/programs/programs.ts";
import { agentLabel } from "../../../../shared/agents/contract/persona-label.ts";

const sessionId = "scripted";
const callTool = toolCaller(process.env["COTAL_MCP_SOCKET"] ?? "");
const edits = process.argv.includes(`--${EDIT_OPTION}`);
let turn = new AbortController();
let toolCalls = 0;

const runner = openPeer(process.stdin, process.stdout, {
  initialize: () => ({ protocolVersion: 1, agentCapabilities: { loadSession: true } }),
  "session/new": () => ({ sessionId }),
  "session/load": () => ({}),
  "session/cancel": () => turn.abort(),
  "session/prompt": takeTurn,
});
process.stdin.on("end", () => process.exit());

const report = (update: SessionUpdate): void => runner.notify("session/update", { sessionId, update });

const abilities: Abilities = {
  name: agentLabel(process.env["COTAL_AGENT_NAME"] ?? "scripted"),
  sleep: (ms) => pause(ms, turn.signal),
  callTool: async (title, rawInput) => {
    const toolCallId = String((toolCalls += 1));
    report({ sessionUpdate: "tool_call", toolCallId, title, rawInput });
    const result = await callTool(title, rawInput).catch((error: Error) => ({ ok: false, text: error.message }));
    report({ sessionUpdate: "tool_call_update", toolCallId, status: result.ok ? "completed" : "failed" });
    return result;
  },
  askPermission: (title, command) =>
    requestPermission({ kind: "execute", title, ...(edits && { rawInput: { command } }) }),
  edit: edits ? editFile : undefined,
};

async function requestPermission(toolCall: Omit<ToolCallUpdate, "toolCallId">): Promise<boolean> {
  const { outcome } = await runner.request<RequestPermissionResponse>("session/request_permission", {
    sessionId,
    toolCall: { toolCallId: String((toolCalls += 1)), ...toolCall },
    options: [
      { optionId: "allow", name: "Allow", kind: "allow_once" },
      { optionId: "deny", name: "Deny", kind: "reject_once" },
    ],
  });
  return outcome.outcome === "selected" && outcome.optionId === "allow";
}

async function editFile({ file, apply }: Edit): Promise<EditOutcome> {
  const path = resolve(file);
  const oldText = existsSync(path) ? readFileSync(path, "utf8") : null;
  const newText = apply(oldText ?? "");
  if (newText === undefined) return "no-match";
  const content = [{ type: "diff" as const, path, oldText, newText }];
  const isAllowed = await requestPermission({ kind: "edit", title: `Edit ${file}`, locations: [{ path }], content });
  if (!isAllowed) return "denied";
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, newText);
  return "edited";
}

/**
 * A prompt ends with a heading (see `../turns/prompts.ts`) and the JSON lines of the message that the turn is for.
 * Under the heading "Channel posts", they need no answer.
 */
async function takeTurn({ prompt }: { prompt: { text: string }[] }): Promise<PromptResponse> {
  turn = new AbortController();
  const lines = prompt.flatMap(({ text }) => text.split("\n"));
  const [heading = "", line = "{}"] = lines.slice(lines.findLastIndex((text) => !text.startsWith("{")));
  if (heading.startsWith("Channel posts")) return { stopReason: "end_turn" };
  const text = await respond(abilities, JSON.parse(line) as Line, heading.startsWith("A reply"));
  if (turn.signal.aborted) return { stopReason: "cancelled" };
  report({ sessionUpdate: "agent_message_chunk", content: { type: "text", text: `[scripted] ${text}` } });
  return { stopReason: "end_turn" };
}
