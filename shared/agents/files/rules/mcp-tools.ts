/** What a permission rule matches among the tools of MCP servers. */
import type { PermissionRule } from "../permission-rules.ts";
import { withoutTool } from "./commands.ts";
import { matchesText } from "./wildcard.ts";

export type McpTool = { readonly server: string; readonly tool: string };

/** Agent programs replace punctuation in names, each in its own way. */
const fold = (name: string): string => name.toLowerCase().replace(/[^\p{L}\p{N}*?]+/gu, "_");

export const isSameTool = (a: McpTool, b: McpTool): boolean =>
  fold(a.server) === fold(b.server) && fold(a.tool) === fold(b.tool);

export const coversServer = (pattern: string, server: string): boolean => matchesText(fold(pattern), fold(server));

/** For a rule that allows. */
export const allowsTool = ({ server, tool = "*" }: PermissionRule, called: McpTool): boolean =>
  server !== undefined && matchesText(server, called.server) && matchesText(tool, called.tool);

/** For a rule that denies or asks. */
export const coversTool = ({ server, tool = "*" }: PermissionRule, called: McpTool): boolean =>
  server !== undefined && coversServer(server, called.server) && matchesText(fold(tool), fold(called.tool));

/** People also write a tool as a `command`, as in `reset_password`, `accounts.reset_password` or `mcp__accounts`. */
export function namesTool(command: string, { server, tool }: McpTool): boolean {
  const text = withoutTool(command).replace(/\s*\(.*$|[: ]\*$/s, "");
  const names = [tool, `${server}_${tool}`, `mcp_${server}_${tool}`, `mcp_${server}`].map(fold);
  return [text, text.split(/\s/)[0] ?? ""]
    .filter((pattern) => /[^*?]/.test(pattern))
    .some((pattern) => names.some((name) => matchesText(fold(pattern), name)));
}
