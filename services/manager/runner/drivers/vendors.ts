/** Reads what ACP leaves to each vendor: the cause of an error, token counts, and which tool wants permission. */
import type { ConditionCode } from "./driver.ts";

/** ACP's JSON-RPC error code for a missing sign-in. */
const AUTH_REQUIRED = -32000;

/** Each row matches the HTTP status or error text that an agent passes on from its model API. The first match wins. */
const OUTAGES: readonly (readonly [ConditionCode, RegExp, RegExp])[] = [
  ["auth", /^40[13]$/, /api[ _-]?key|unauthori[sz]ed|unauthenticated|authentication/i],
  ["billing", /^402$/, /insufficient[ _](?:quota|balance|credits)|credit balance/i],
  ["rate_limit", /^429$/, /rate[ _-]?limit|usage limit|quota|too many requests|resource[ _]exhausted/i],
  ["overloaded", /^(?:503|529)$/, /overloaded|service unavailable/i],
  ["model", /^404$/, /model[ _]not[ _]found/i],
  [
    "server",
    /^50[024]$/,
    /fetch failed|connection error|(?:cannot|unable to) connect|ECONN|ENOTFOUND|EAI_AGAIN|ETIMEDOUT/i,
  ],
];
const HTTP_STATUS = /(?:status|code|error|http|details)\W{1,6}([45]\d\d)\b/i;

function at(value: unknown, ...path: string[]): unknown {
  return path.reduce<unknown>((inner, key) => (inner instanceof Object ? Reflect.get(inner, key) : undefined), value);
}

export function explainError(error: unknown): { message: string; outage: ConditionCode | undefined } {
  const code = at(error, "code");
  const data = at(error, "data", "details") ?? (code === AUTH_REQUIRED ? "" : at(error, "data")) ?? "";
  const message = [at(error, "message"), typeof data === "string" ? data : JSON.stringify(data)]
    .filter(Boolean)
    .join(": ");
  const status = typeof code === "number" && code > 0 ? String(code) : (HTTP_STATUS.exec(message)?.[1] ?? "");
  const row = OUTAGES.find(([, statuses, words]) => statuses.test(status) || words.test(message));
  return { message, outage: row?.[0] ?? (code === AUTH_REQUIRED ? "auth" : undefined) };
}

/** Returns the tokens that a prompt response or a session update reports. */
export function tokensOf(message: unknown): number | undefined {
  const total = at(message, "usage", "totalTokens") ?? at(message, "_meta", "usage", "totalTokens");
  return typeof total === "number" && Number.isSafeInteger(total) && total >= 0 ? total : undefined;
}

/** Whether a tool call is for one of `tools` on our MCP server. Its title proves nothing: the model can choose it. */
export function isOwnTool(toolCall: unknown, tools: readonly string[]): boolean {
  const meta = at(toolCall, "_meta");
  const gemini = at(meta, "gemini-cli", "mcp");
  if (at(gemini, "server_name") === "cotal") return tools.some((tool) => tool === at(gemini, "tool_name"));
  const name = at(meta, "toolName") ?? at(meta, "claudeCode", "toolName");
  return tools.some((tool) => name === `mcp__cotal__${tool}`);
}
