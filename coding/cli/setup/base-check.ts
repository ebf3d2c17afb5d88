/** Tries a project's commands on its last commit, in a worktree of their own. */
import { randomBytes } from "node:crypto";
import type { Agents } from "../../client/agents.ts";
import { checkFact } from "../../contract/evidence-text.ts";
import type { TestEvidence } from "../../contract/evidence.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { warn } from "../../../cli/core/connection/project-notices.ts";
import type { Output } from "../../../cli/core/output/output.ts";

/** `text` completes "because". `mayKeep` is false if a task would stop at once with these commands. */
export type Doubt = Pick<TestEvidence, "notCopied"> & {
  readonly text: string;
  readonly output: string;
  readonly mayKeep: boolean;
};

/** Always the same, so that the next check removes a worktree that an interrupted one left. */
const WORKTREE = "cotal-do-base-check";

/**
 * Returns nothing if the tests ran and passed. The manager stores their result, so the task does not run them again.
 * `persona` is the coder's, whose sandbox and shell apply.
 */
export async function checkBase(
  agents: Agents,
  out: Output,
  { persona, name, label }: { readonly persona: string; readonly name: string; readonly label: string },
): Promise<Doubt | undefined> {
  // One that is left over may have an older commit, or the result of another setup.
  const worktree = (await tryToRemove(agents, out, WORKTREE))
    ? WORKTREE
    : `${WORKTREE}-${randomBytes(4).toString("hex")}`;
  try {
    const { evidence } = await agents.diff({ worktree, persona, check: name });
    const { before, notCopied } = evidence?.tests ?? {};
    if (before === undefined || before.status === "passed" || before.status === "flaky") return undefined;
    const text = `before any change, the tests are: ${checkFact(before, label).text}`;
    return { text, output: before.output, mayKeep: before.status !== "cannot-run", notCopied };
  } catch (thrown) {
    if (!isCode(thrown, ErrorCode.FailedPrecondition)) throw thrown;
    return { text: "the worktree cannot be prepared", output: toCotalError(thrown).message, mayKeep: false };
  } finally {
    await tryToRemove(agents, out, worktree);
  }
}

/** Returns whether the name can be used. */
async function tryToRemove(agents: Agents, out: Output, worktree: string): Promise<boolean> {
  try {
    await agents.removeWorktree({ worktree });
    return true;
  } catch (thrown) {
    // Another task's check may be using it, and will remove it.
    if (isCode(thrown, ErrorCode.NotFound) || isCode(thrown, ErrorCode.Conflict)) return true;
    const message = `the worktree ${worktree} has not been removed yet: ${toCotalError(thrown).message}`;
    warn(out, message, `if it stays, run cotal run worktree remove ${worktree}`);
    return false;
  }
}
