/** Finds the client that started a hook or an MCP server, through any shells and wrappers such as `npx`. */
import { tryReadFile } from "../../../shared/core/files.ts";
import { hasProcFiles, readStat, runPs } from "../../../shared/daemon/process/process-identity.ts";

/** A wrapper's command line repeats the command that it runs. */
const WRAPPER = /\s(?:hook (?:claude|codex|gemini)\b|mcp\s.*--(?:as|creds)\b)/s;

/** Returns the wrappers of a process, nearest first, and then its client. */
export async function parentsOf(pid: number): Promise<number[]> {
  const parents: number[] = [];
  for (let { parent } = await inspect(pid); parent > 0;) {
    parents.push(parent);
    const next = await inspect(parent);
    parent = WRAPPER.test(next.command) ? next.parent : 0;
  }
  return parents;
}

/** The parent of a process that has exited is 0. */
async function inspect(pid: number): Promise<{ parent: number; command: string }> {
  if (hasProcFiles()) {
    const command = tryReadFile(`/proc/${pid}/cmdline`)?.replaceAll("\0", " ") ?? "";
    return { parent: readStat(pid)?.parent ?? 0, command };
  }
  const line = await runPs(["-ww", "-o", "ppid=", "-o", "command=", "-p", String(pid)]).catch(() => "0");
  return { parent: Number.parseInt(line, 10), command: line };
}
