/** Finds out where a task file is in the repository, and whether the coders' worktrees will have it. */
import { realpathSync } from "node:fs";
import { relative, resolve } from "node:path";
import { LINE_BREAK } from "../checklist/syntax.ts";
import type { Origin } from "./fit.ts";
import { runGit, runGitForBytes } from "../../../../cli/core/git.ts";

const git = (...args: string[]): string => runGit(".", args).stdout;

/** Ticks and line endings do not matter, because they change neither the instructions nor the line numbers. */
const TICKED_BOX = /\[[xX]\]/g;
const comparable = (text: string): string => text.split(LINE_BREAK).join("\n").replace(TICKED_BOX, "[ ]").trimEnd();

/** `text` is the file's. The tasks of a plan with `pr` start from the remote's branch. */
export function originOf(name: string, text: string, pr: boolean): Origin {
  const root = git("rev-parse", "--show-toplevel").trim();
  const path = relative(root, realPathOf(name));
  const blob = runGitForBytes(".", ["cat-file", "blob", `${pr ? "@{upstream}" : "HEAD"}:${path}`]);
  const committed = blob.status === 0 ? new TextDecoder().decode(blob.stdout) : "";
  return { name, path, isCommitted: committed !== "" && comparable(committed) === comparable(text) };
}

/** A pipe such as `/dev/stdin` has no real path. */
function realPathOf(name: string): string {
  try {
    return realpathSync(name);
  } catch {
    return resolve(name);
  }
}
