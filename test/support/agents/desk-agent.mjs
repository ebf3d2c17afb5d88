/**
 * An ACP agent that asks the role `peer`, and answers with the peer's text and a copy of each attached file. For a
 * message with `approve`, it first asks for permission. For one with `hold FILE`, it ignores cancellations until that exists.
 */
import { randomUUID } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { openPeer, toolCaller } from "../../../services/manager/runner/scripted/json-rpc.ts";

const sessions = new Map();

function open({ sessionId = randomUUID(), mcpServers }) {
  const [_bridge, socket, thread] = mcpServers[0].args;
  sessions.set(sessionId, { callTool: toolCaller(socket, thread), files: [] });
  return { sessionId };
}

async function respond(sessionId, { text, replyTo, attachedFiles = [], saveFilesIn }) {
  const session = sessions.get(sessionId);
  let answer = text;
  if (replyTo === undefined) {
    session.files = attachedFiles.map(({ name, path }) => [`copy-${name}`, `copy of ${readFileSync(path, "utf8")}`]);
    const [, awaited] = /hold (\S+)/.exec(text) ?? [];
    while (awaited !== undefined && !existsSync(awaited)) await sleep(20);
    if (text.includes("approve")) {
      const toolCall = {
        toolCallId: randomUUID(),
        title: `Look up ${text}`,
        kind: "execute",
        rawInput: { command: text },
      };
      const options = [
        { optionId: "yes", name: "Allow", kind: "allow_once" },
        { optionId: "no", name: "Deny", kind: "reject_once" },
      ];
      await runner.request("session/request_permission", { sessionId, toolCall, options });
    }
    const asked = await session.callTool("cotal_request", { role: "peer", text: `check ${text}` });
    answer = asked.ok ? JSON.parse(asked.text).text : undefined;
    if (answer === undefined) return `Waiting with ${text}`;
  }
  if (session.files.length > 0) mkdirSync(saveFilesIn, { recursive: true });
  for (const [name, content] of session.files) writeFileSync(join(saveFilesIn, name), content);
  return `The peer says: ${answer}`;
}

const runner = openPeer(process.stdin, process.stdout, {
  initialize: () => ({ protocolVersion: 1, agentCapabilities: { loadSession: true } }),
  "session/new": open,
  "session/load": open,
  "session/cancel": () => undefined,
  "session/prompt": async ({ sessionId, prompt }) => {
    const text = await respond(sessionId, JSON.parse(prompt.at(-1).text.split("\n").at(-1)));
    const update = { sessionUpdate: "agent_message_chunk", content: { type: "text", text } };
    runner.notify("session/update", { sessionId, update });
    return { stopReason: "end_turn" };
  },
});
process.stdin.on("end", () => process.exit());
