/** Reads instruction files from a commit, as a manager does for a reviewer. */
import { execa } from "execa";
import type { Git } from "../../../coding/manager/processes/git.ts";
import { commitSource } from "../../../coding/manager/worktrees/base-instructions.ts";

const run = async (cwd: string, args: readonly string[]) => (await execa("git", args, { cwd })).stdout;
const list = async (cwd: string, args: readonly string[]) => (await run(cwd, args)).split("\0");

export const lastCommitOf = (cwd: string) => commitSource({ run, list } as unknown as Git, cwd, "HEAD");
