/** Opens the worktree of a change in the user's editor or in a shell. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, lstatSync } from "node:fs";
import { join } from "node:path";
import { agentsOf } from "../../client/agents.ts";
import type { Change } from "../../contract/workspace.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import type { Target } from "../../../cli/core/connection/target.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { isLocal } from "../../../cli/agents/team/personas.ts";
import { oneLine } from "../../../cli/core/output/text.ts";
import type { HandTool } from "../../../cli/workflows/run/step-views.ts";

type Context = { readonly session: Session | undefined; readonly target: Target; readonly out: Output };
/** Resolves when the user leaves the tool. */
export type OpenWorktree = (tool: HandTool) => Promise<void>;

const MAX_OPENED_FILES = 20;

/** Returns undefined unless the worktree is the caller's, and on this machine. */
export async function worktreeOpener(
  { session, target, out }: Context,
  change: Change,
): Promise<OpenWorktree | undefined> {
  if (session === undefined || !isLocal(target)) return undefined;
  const listed = await agentsOf(session)
    .worktrees({ sizes: false })
    .catch((thrown: unknown) => {
      // An actor may answer a question without the right to list worktrees.
      const { code, message } = toCotalError(thrown);
      if (code !== ErrorCode.PermissionDenied) out.note(oneLine(`The worktree cannot be opened: ${message}`));
      return undefined;
    });
  const cwd = listed?.worktrees.find(({ worktree, run }) => worktree === change.worktree && run === change.run)?.path;
  if (cwd === undefined || !existsSync(cwd)) return undefined;
  return async (tool) => {
    const [script, ...args] = tool === "editor" ? editorCommand(cwd, change) : ['exec "${SHELL:-/bin/sh}"'];
    out.lines(`The worktree is ${oneLine(cwd)}. Leave the ${tool} to continue.`);
    const [code] = (await once(
      spawn("/bin/sh", ["-c", script, "sh", ...args], { cwd, stdio: "inherit" }),
      "exit",
    )) as unknown[];
    if (tool === "editor" && code !== 0) out.lines("The editor failed. Check VISUAL and EDITOR.");
  };
}

/** As in Git, the setting is a shell command. It gets the changed files, because not every editor opens a directory. */
function editorCommand(cwd: string, { files }: Change): [script: string, ...args: string[]] {
  const editor = process.env["VISUAL"] || process.env["EDITOR"] || "vi";
  // A link that the coder made could lead out of the worktree.
  const existing = files.filter((file) => existsSync(join(cwd, file)) && lstatSync(join(cwd, file)).isFile());
  // The prefix keeps a name such as `+command` from being read as an option.
  const paths = existing.slice(0, MAX_OPENED_FILES).map((file) => `./${file}`);
  return [`${editor} "$@"`, ...(paths.length === 0 ? ["."] : paths)];
}
