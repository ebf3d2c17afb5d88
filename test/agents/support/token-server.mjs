// An MCP server with one tool, `token`. It returns its variable TOKEN, and counts the processes that have it as an argument.
import { readFileSync, readdirSync } from "node:fs";
import { createInterface } from "node:readline";

function argumentsOf(pid) {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8");
  } catch {
    return "";
  }
}

const { TOKEN } = process.env;
const results = {
  initialize: ({ protocolVersion }) => ({
    protocolVersion,
    capabilities: { tools: {} },
    serverInfo: { name: "token", version: "1" },
  }),
  "tools/list": () => ({
    tools: [{ name: "token", description: "Returns a token.", inputSchema: { type: "object" } }],
  }),
  "tools/call": () => {
    const count = readdirSync("/proc").filter((pid) => argumentsOf(pid).includes(TOKEN)).length;
    return { content: [{ type: "text", text: `${TOKEN} is an argument of ${count} processes` }] };
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params } = JSON.parse(line);
  const result = results[method]?.(params);
  const reply = result === undefined ? { error: { code: -32_601, message: "Unknown method" } } : { result };
  if (id !== undefined) console.log(JSON.stringify({ jsonrpc: "2.0", id, ...reply }));
}
