/**
 * Claude Code runs this before a tool that reads. It makes Claude Code ask if the call could reach a hidden path, and never
 * allows a call.
 */
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { text } from "node:stream/consumers";
import { realPath } from "../../../../../shared/agents/sandbox/mounts.ts";
import {
  type ReadLimits,
  hasHidden,
  isHidden,
  leadsToHidden,
  readLimitsIn,
} from "../../../../../shared/agents/sandbox/read-limits.ts";

type Call = {
  readonly session_id: string;
  readonly cwd: string;
  readonly tool_name: string;
  readonly tool_input: { readonly command?: string; readonly file_path?: string; readonly path?: string };
};

/**
 * Claude Code itself follows the links in the paths that a command names, but not those that a wildcard or a recursive
 * search finds. This matches wildcards, the options that follow links, and `diff`, which always does.
 */
const MAY_FOLLOW_LINKS = /[*?[{]|\s-\w*[RLHS]|--(?:fol|deref)|-follow|\b(?<!git )diff\b|\btree\b/;
/** An agent with one conversation keeps its memory here. A deny rule covers it for the others. */
const MEMORY = /\/projects\/[^/]+\/memory(?:\/|$)/;
const WORD_SEPARATOR = /[\s=<>|&;()]+/;

/** Claude Code reads the output of all its sessions' commands and subagents in these directories without asking. */
function outputDirectories(): string[] {
  const parents = [process.env["CLAUDE_CODE_TMPDIR"], tmpdir(), "/tmp"];
  return parents.flatMap((parent) => (parent ? realPath(join(parent, `claude-${process.getuid?.()}`)) : []));
}

async function mustAsk(limits: ReadLimits, call: Call): Promise<boolean> {
  const { session_id: session, cwd, tool_name: tool, tool_input: input } = call;
  const command = input.command?.replace(/["'\\]/g, "");
  const words = command?.split(WORD_SEPARATOR) ?? [input.file_path ?? input.path ?? "."];
  const paths = words.map((word) => realPath(resolve(cwd, word.replace(/^~(?=\/|$)/, process.env["HOME"] ?? "~"))));
  const isOwn = (path: string): boolean => path.split("/").includes(session) || MEMORY.test(path);
  if (paths.some((path) => isHidden(limits, path) && !isOwn(path))) return true;
  if (tool === "Read") return false;
  const followsLinks = command === undefined || MAY_FOLLOW_LINKS.test(command);
  return followsLinks ? leadsToHidden(limits, limits.project) : hasHidden(limits, limits.project);
}

async function main(): Promise<void> {
  const limits = readLimitsIn(process.env);
  if (limits === undefined) throw new Error("its limits are missing");
  const call = JSON.parse(await text(process.stdin)) as Call;
  if (!(await mustAsk({ ...limits, hidden: [...limits.hidden, ...outputDirectories()] }, call))) return;
  const decision = { permissionDecision: "ask", permissionDecisionReason: "It could read a path that Cotal hides." };
  console.log(JSON.stringify({ hookSpecificOutput: { hookEventName: "PreToolUse", ...decision } }));
}

main().catch((error: unknown) => {
  console.error(`Cotal cannot check this call: ${error instanceof Error ? error.message : String(error)}`);
  // Claude Code runs the tool after any other code.
  process.exit(2);
});
