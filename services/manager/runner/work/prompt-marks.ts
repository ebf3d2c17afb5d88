/**
 * Remembers with which inputs the agent has been prompted, for a workflow's turn that must not be repeated.
 *
 * Invariant: a mark is durable before the prompt, and is removed only after the turn's result is.
 */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { digestHex, digestOf } from "../../../../shared/core/contract/canonical.ts";
import { makeFolderDurably } from "../../../../shared/core/durable-files.ts";
import { AgentFile, replaceFile } from "../files.ts";

/** Returns false if the input already has a mark. `dir` is the agent's directory. */
export function markPrompted(dir: string, turnKey: string, inputKey: string): boolean {
  const folder = join(dir, AgentFile.Prompted, turnKey);
  const mark = join(folder, digestHex(digestOf(inputKey)));
  if (existsSync(mark)) return false;
  makeFolderDurably(folder);
  replaceFile(mark, "");
  return true;
}

export function removeMarks(dir: string, turnKey: string): void {
  rmSync(join(dir, AgentFile.Prompted, turnKey), { recursive: true, force: true });
}
