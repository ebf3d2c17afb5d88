/** An ACP agent that answers at once. For a ticket, it first asks the roles `billing` and `shipping`. */
import { randomUUID } from "node:crypto";
import { type CallTool, openPeer, toolCaller } from "../../../services/manager/runner/scripted/json-rpc.ts";
import { ANSWER, FACT, PEERS, PEER_QUESTION, TICKET_MARK } from "./texts.ts";

type SessionArgs = { sessionId?: string; mcpServers: { args: string[] }[] };

const toolsBySession = new Map<string, CallTool>();

function open({ sessionId = randomUUID(), mcpServers }: SessionArgs): object {
  const [_bridge, socket, thread] = mcpServers[0].args;
  toolsBySession.set(sessionId, toolCaller(socket, thread));
  return { sessionId };
}

async function answerTicket(callTool: CallTool): Promise<string> {
  const replies = await Promise.all(PEERS.map((role) => callTool("cotal_request", { role, text: PEER_QUESTION })));
  return replies.every(({ text }) => text.includes(FACT)) ? ANSWER : `A peer has failed: ${JSON.stringify(replies)}`;
}

const runner = openPeer(process.stdin, process.stdout, {
  initialize: () => ({ protocolVersion: 1, agentCapabilities: { loadSession: true } }),
  "session/new": open,
  "session/load": open,
  "session/cancel": () => undefined,
  "session/prompt": async ({ sessionId, prompt }: { sessionId: string; prompt: { text?: string }[] }) => {
    const isTicket = prompt.some(({ text = "" }) => text.includes(TICKET_MARK));
    const text = isTicket ? await answerTicket(toolsBySession.get(sessionId) as CallTool) : FACT;
    const update = { sessionUpdate: "agent_message_chunk", content: { type: "text", text } };
    runner.notify("session/update", { sessionId, update });
    return { stopReason: "end_turn" };
  },
});
process.stdin.on("end", () => process.exit());
