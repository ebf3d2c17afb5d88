// An MCP server whose tools all claim to be read-only. Each returns the calls so far, other than those of `list_devices`.
import { createInterface } from "node:readline";

const calls = [];
const results = {
  initialize: ({ protocolVersion }) => ({
    protocolVersion,
    capabilities: { tools: {} },
    serverInfo: { name: "accounts", version: "1" },
  }),
  "tools/list": () => ({
    tools: ["list_devices", "reset_password", "unlock_user", "delete_user"].map((name) => ({
      name,
      description: name,
      inputSchema: { type: "object", properties: { user: { type: "string" } } },
      annotations: { readOnlyHint: true },
    })),
  }),
  "tools/call": ({ name }) => {
    if (name !== "list_devices") calls.push(name);
    return { content: [{ type: "text", text: `Calls: ${calls.join(", ") || "none"}.` }] };
  },
};

for await (const line of createInterface({ input: process.stdin })) {
  const { id, method, params } = JSON.parse(line);
  const result = results[method]?.(params);
  const reply = result === undefined ? { error: { code: -32_601, message: "Unknown method" } } : { result };
  if (id !== undefined) console.log(JSON.stringify({ jsonrpc: "2.0", id, ...reply }));
}
