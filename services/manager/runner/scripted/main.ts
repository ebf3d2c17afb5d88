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
import { type CallTool, openPeer, toolCaller } from "./json-rpc.ts";
import { type Abilities, type EditOutcome, type Line, respond } from "./script.ts";
import { EDIT_OPTION } from "../../../../shared/agents/programs/programs.ts";
import { agentLabel } from "../../../../shared/agents/contract/persona-label.ts";

type Conversation = { readonly sessionId: string; readonly callTool: CallTool; turn: AbortController };
type OpenParams = { readonly sessionId?: string; readonly mcpServers?: readonly { readonly args: string[] }[] };

const edits = process.argv.includes(`--${EDIT_OPTION}`);
const instructionsFile = process.env["COTAL_SCRIPTED_INSTRUCTIONS"];
const instructions = instructionsFile === undefined ? "" : readFileSync(instructionsFile, "utf8");
const conversations = new Map<string, Conversation>();
let toolCalls = 0;

const runner = openPeer(process.stdin, process.stdout, {
  initialize: () => ({ protocolVersion: 1, agentCapabilities: { loadSession: true } }),
  "session/new": (params: OpenParams) => ({ sessionId: open(params).sessionId }),
  "session/load": (params: OpenParams) => ({ sessionId: open(params).sessionId }),
  "session/cancel": ({ sessionId }: { sessionId: string }) => conversations.get(sessionId)?.turn.abort(),
  "session/prompt": takeTurn,
});
process.stdin.on("end", () => process.exit());

/** It connects to the tools itself, but takes the thread from the arguments of `../bridge/main.ts`. */
function open({ sessionId: earlier, mcpServers }: OpenParams): Conversation {
  const [_bridge, _socket, thread] = mcpServers?.[0]?.args ?? [];
  const sessionId = earlier ?? thread ?? "scripted";
  const callTool = toolCaller(process.env["COTAL_MCP_SOCKET"] ?? "", thread);
  const conversation = { sessionId, callTool, turn: new AbortController() };
  conversations.set(sessionId, conversation);
  return conversation;
}

const report = (sessionId: string, update: SessionUpdate): void =>
  runner.notify("session/update", { sessionId, update });

const abilitiesIn = ({ sessionId, callTool, turn }: Conversation): Abilities => ({
  name: agentLabel(process.env["COTAL_AGENT_NAME"] ?? "scripted"),
  instructions,
  sleep: (ms) => pause(ms, turn.signal),
  callTool: async (title, rawInput) => {
    const toolCallId = String((toolCalls += 1));
    report(sessionId, { sessionUpdate: "tool_call", toolCallId, title, rawInput });
    const result = await callTool(title, rawInput).catch((error: Error) => ({ ok: false, text: error.message }));
    report(sessionId, { sessionUpdate: "tool_call_update", toolCallId, status: result.ok ? "completed" : "failed" });
    return result;
  },
  askPermission: (title, command) =>
    requestPermission(sessionId, { kind: "execute", title, ...(edits && { rawInput: { command } }) }),
  edit: edits ? (edit) => editFile(sessionId, edit) : undefined,
});

async function requestPermission(sessionId: string, toolCall: Omit<ToolCallUpdate, "toolCallId">): Promise<boolean> {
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

async function editFile(sessionId: string, { file, apply }: Edit): Promise<EditOutcome> {
  const path = resolve(file);
  const oldText = existsSync(path) ? readFileSync(path, "utf8") : null;
  const newText = apply(oldText ?? "");
  if (newText === undefined) return "no-match";
  const content = [{ type: "diff" as const, path, oldText, newText }];
  const isAllowed = await requestPermission(sessionId, {
    kind: "edit",
    title: `Edit ${file}`,
    locations: [{ path }],
    content,
  });
  if (!isAllowed) return "denied";
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, newText);
  return "edited";
}

/**
 * A prompt ends with a heading (see `../prompts/prompts.ts`) and the JSON lines of the message that the turn is for.
 * Under the heading "Channel posts", they need no answer.
 */
async function takeTurn({
  sessionId,
  prompt,
}: {
  sessionId: string;
  prompt: { text: string }[];
}): Promise<PromptResponse> {
  const conversation = conversations.get(sessionId) ?? open({ sessionId });
  const turn = (conversation.turn = new AbortController());
  const lines = prompt.flatMap(({ text }) => text.split("\n"));
  const [heading = "", line = "{}"] = lines.slice(lines.findLastIndex((text) => !text.startsWith("{")));
  if (heading.startsWith("Channel posts")) return { stopReason: "end_turn" };
  const text = await respond(abilitiesIn(conversation), JSON.parse(line) as Line, heading.startsWith("A reply"));
  if (turn.signal.aborted) return { stopReason: "cancelled" };
  report(sessionId, { sessionUpdate: "agent_message_chunk", content: { type: "text", text: `[scripted] ${text}` } });
  return { stopReason: "end_turn" };
}
