/** Reads what a tool call would do. Each agent program reports that differently, and some leave parts out. */
import type { Diff, ToolCallUpdate, ToolKind } from "@agentclientprotocol/sdk";
import type { PresetName } from "../../../../shared/agents/files/persona.ts";
import type { McpTool } from "../../../../shared/agents/files/rules/mcp-tools.ts";
import { isObject } from "../../../../shared/core/contract/json.ts";
import { at } from "../../../../shared/agents/programs/presets/preset.ts";

export type CallFacts = {
  readonly kind: ToolKind;
  /** The text that a shell would run. */
  readonly command?: string | undefined;
  /** Where the command runs. Undefined if that is not known, or if the call asks for more than to run the command. */
  readonly directory?: string | undefined;
  readonly paths: readonly string[];
  readonly mcp?: McpTool | undefined;
  /** Whether the call may change a file that is not in `paths`. */
  readonly hidesPaths?: boolean;
  /** Whether it removes a file, which some programs report as an edit. */
  readonly deletes?: boolean;
};

const OPENCODE_QUESTIONS = ["external_directory", "doom_loop"];
const DIRECTORY_FIELDS = new Set(["cwd", "directory", "workdir", "dir_path"]);
/** Fields that change neither what a command does nor what it may do. */
const PLAIN_FIELDS = new Set(["command", "description", "timeout", "run_in_background", "is_background"]);
const PATH_FIELD = /^(?:(?:\w*_)?(?:file_?)?paths?|(?:old|new|move)Path|source|destination|target|from|to)$/i;

/** Claude Code otherwise stays in the directory of its last `cd`, and its requests do not say which that is. */
export const fixedDirectoryEnvironment = (preset: PresetName): Record<string, string> =>
  preset === "claude" ? { CLAUDE_BASH_MAINTAIN_PROJECT_WORKING_DIR: "1" } : {};

/** Returns the MCP server and tool that a call is for, from fields that the model cannot set. */
export function mcpToolOf(call: unknown): McpTool | undefined {
  const meta = at(call, "_meta");
  const named = (server: unknown, tool: unknown) =>
    typeof server === "string" && typeof tool === "string" ? { server, tool } : undefined;
  const held = at(meta, "cotal", "mcp");
  if (held !== undefined) return named(at(held, "server"), at(held, "tool"));
  // Only Codex's adapter sets this mark, and it then writes the input too.
  if (at(meta, "is_mcp_tool_call") === true) return named(at(call, "rawInput", "server"), at(call, "rawInput", "tool"));
  const gemini = at(meta, "gemini-cli", "mcp");
  if (gemini !== undefined) return named(at(gemini, "server_name"), at(gemini, "tool_name"));
  // Qwen Code and Claude Code.
  const name = at(meta, "toolName") ?? at(meta, "claudeCode", "toolName");
  const [prefix, server, ...tool] = typeof name === "string" ? name.split("__") : [];
  return prefix === "mcp" && tool.length > 0 ? named(server, tool.join("__")) : undefined;
}

/** Returns the arguments of an MCP call. Codex's adapter wraps them. */
export const argumentsOf = (call: ToolCallUpdate): unknown =>
  at(call, "_meta", "is_mcp_tool_call") === true ? at(call, "rawInput", "arguments") : call.rawInput;

/** Adds the mark that `mcpToolOf` reads. */
export const asMcpCall = (call: ToolCallUpdate, mcp: McpTool): ToolCallUpdate => ({
  ...call,
  _meta: { cotal: { mcp } },
});

/** A model agent's call of a service's command. Rules name the service as its `server`, and the command as its `tool`. */
export const asCommandCall = (mcp: McpTool): ToolCallUpdate => ({
  toolCallId: "",
  _meta: { cotal: { mcp, isCommand: true } },
});

/** OpenCode names an MCP tool only in the title, as `SERVER_TOOL`. `servers` are those of the persona. */
export function withOpenCodeTool(call: ToolCallUpdate, servers: readonly string[]): ToolCallUpdate {
  const title = call.title ?? "";
  if (call.kind !== "other" || !/^[\w-]+_[\w-]+$/.test(title) || OPENCODE_QUESTIONS.includes(title)) return call;
  const known = servers.filter((name) => title.startsWith(`${name}_`)).toSorted((a, b) => b.length - a.length);
  const [server = title.slice(0, title.indexOf("_"))] = known;
  return asMcpCall(call, { server, tool: title.slice(server.length + 1) });
}

export const diffsOf = ({ content }: ToolCallUpdate): Diff[] => (content ?? []).filter((item) => item.type === "diff");

export const textsOf = ({ content }: ToolCallUpdate): string[] =>
  (content ?? []).flatMap((item) => (item.type === "content" && item.content.type === "text" ? item.content.text : []));

/** `cwd` is the agent's working directory, with links resolved. */
export function readToolCall(call: ToolCallUpdate, preset: PresetName, cwd: string): CallFacts {
  const input = isObject(call.rawInput) ? call.rawInput : {};
  // Codex labels a command by what it seems to do, such as `read`.
  const reported = preset === "codex" && "command" in input ? "execute" : (call.kind ?? "other");
  // Programs guess the kind of an MCP tool from its server's hints, or call it a command.
  const mcp = mcpToolOf(call);
  const kind = mcp === undefined ? reported : "other";
  const diffs = diffsOf(call);
  const located = new Set(call.locations?.map(({ path }) => path));
  const changed = new Set(diffs.map(({ path }) => path));
  // OpenCode lists the files of a patch, with the targets of moves.
  const files = Array.isArray(input["files"]) ? input["files"].filter(isObject) : [];
  const named = [input, ...files]
    .flatMap((fields) => Object.entries(fields))
    .flatMap(([name, value]) => (PATH_FIELD.test(name) ? value : []));
  const paths = [...new Set([...located, ...changed, ...named.filter((value) => typeof value === "string")])];
  if (kind === "execute") {
    return { kind, paths, ...(preset === "gemini" ? geminiCommand(call, cwd) : commandIn(call, input, preset, cwd)) };
  }
  // Codex names the target of a move only in its diff, which it leaves out if that is very large.
  const lacksDiff = preset === "codex" && kind === "edit" && changed.size < located.size;
  return {
    kind,
    paths,
    mcp,
    hidesPaths: lacksDiff || ("patchText" in input && files.length === 0) || (kind === "move" && paths.length < 2),
    deletes: diffs.some((diff) => at(diff, "_meta", "kind") === "delete"),
  };
}

type Command = Pick<CallFacts, "command" | "directory">;

function commandIn(call: ToolCallUpdate, input: Record<string, unknown>, preset: PresetName, cwd: string): Command {
  const { command } = input;
  if (typeof command !== "string") return {};
  const given = Object.entries(input).filter(([, value]) => value !== false && value !== null && value !== "");
  const [other, ...more] = given.filter(([name]) => !PLAIN_FIELDS.has(name));
  // Codex describes a request for network access in text.
  if (more.length > 0 || (preset === "codex" && textsOf(call).length > 0)) return { command };
  // OpenCode always names the directory, once it has reported the whole input.
  if (other === undefined) return { command, directory: preset === "opencode" ? undefined : cwd };
  const [name, value] = other;
  return { command, directory: DIRECTORY_FIELDS.has(name) && typeof value === "string" ? value : undefined };
}

/**
 * Gemini CLI sends no input. The title of its shell tool is the command itself, and the text starts with the directory.
 * A directory that the model chose cannot be told apart from the model's description, which follows it.
 */
function geminiCommand(call: ToolCallUpdate, cwd: string): Command {
  const [text = ""] = textsOf(call);
  if (!call.toolCallId.startsWith("run_shell_command") || !/^\[(?:in|current working directory) /.test(text)) return {};
  const directory = text.startsWith(`[current working directory ${cwd}]`) ? cwd : undefined;
  return { command: call.title ?? undefined, directory };
}
