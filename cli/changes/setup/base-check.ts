/** Tries a project's commands on its last commit, in a worktree of their own. */
import type { Agents } from "../../../shared/agents/client/agents.ts";
import { checkFact } from "../../../shared/changes/contract/evidence-text.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";

/** `text` completes "because". `mayKeep` is false if a task would stop at once with these commands. */
export type Doubt = { readonly text: string; readonly output: string; readonly mayKeep: boolean };

/** Always the same, so that the next check removes a worktree that an interrupted one left. */
const WORKTREE = "cotal-do-base-check";

/**
 * Returns nothing if the tests ran and passed. The manager stores their result, so the task does not run them again.
 * `persona` is the coder's, whose sandbox and shell apply.
 */
export async function checkBase(
  agents: Agents,
  { persona, name, label }: { readonly persona: string; readonly name: string; readonly label: string },
): Promise<Doubt | undefined> {
  await removeWorktree(agents);
  try {
    const { evidence } = await agents.diff({ worktree: WORKTREE, persona, check: name });
    const before = evidence?.tests?.before;
    if (before === undefined || before.status === "passed" || before.status === "flaky") return undefined;
    const text = `before any change, the tests are: ${checkFact(before, label).text}`;
    return { text, output: before.output, mayKeep: before.status !== "cannot-run" };
  } catch (thrown) {
    if (!isCode(thrown, ErrorCode.FailedPrecondition)) throw thrown;
    return { text: "the worktree cannot be prepared", output: toCotalError(thrown).message, mayKeep: false };
  } finally {
    await removeWorktree(agents);
  }
}

async function removeWorktree(agents: Agents): Promise<void> {
  try {
    await agents.removeWorktree({ worktree: WORKTREE });
  } catch (thrown) {
    // Another task's check may be using it, and will remove it.
    if (!isCode(thrown, ErrorCode.NotFound) && !isCode(thrown, ErrorCode.Conflict)) throw thrown;
  }
}
