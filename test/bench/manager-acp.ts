/** A minimal ACP agent that answers each prompt with the time at which it arrived. */
import { createInterface } from "node:readline";

const RESULTS: Readonly<Record<string, object>> = {
  initialize: { protocolVersion: 1 },
  "session/new": { sessionId: "bench" },
  "session/prompt": { stopReason: "end_turn" },
};

const send = (message: object): boolean => process.stdout.write(`${JSON.stringify({ jsonrpc: "2.0", ...message })}\n`);

createInterface({ input: process.stdin }).on("line", (line) => {
  const { id, method } = JSON.parse(line) as { id?: number; method: string };
  const update = {
    sessionUpdate: "agent_message_chunk",
    content: { type: "text", text: String(process.hrtime.bigint()) },
  };
  if (method === "session/prompt") send({ method: "session/update", params: { sessionId: "bench", update } });
  if (id !== undefined) send({ id, result: RESULTS[method] ?? {} });
});
