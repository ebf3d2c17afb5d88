/** Tests the commit that is about to land, in a temporary worktree. It may have needed no rebase. */
import { basename } from "node:path";
import type { CheckStatus } from "../../contract/evidence.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { compareRebased } from "./compare-rebased.ts";
import { type CheckResult, hasPassed, runCheck } from "../evidence/check.ts";
import { hasNoNewFailure, mayGiveReport } from "../evidence/by-name/old-failures.ts";
import type { Watch } from "../evidence/observe/access-times.ts";
import { confirmChange } from "../evidence/observe/confirm.ts";
import { planForChange } from "../evidence/observe/plan.ts";
import type { Tools } from "../worktrees/checkouts.ts";
import { doubtLostTests } from "../evidence/compare-runs.ts";
import type { Copy } from "../processes/sandboxes.ts";
import type { Preparation, WorktreeRecord } from "../worktrees/records.ts";
import { prepareTemporary, withTemporaryCheckout } from "../worktrees/temporary.ts";

const STREAM_CHARACTERS = 8000;

type Request = {
  readonly record: WorktreeRecord;
  /** The change's commit before the rebase. */
  readonly commit: string;
  /** The commit that it was rebased onto. */
  readonly tip: string;
  readonly check: string;
  /** Whether the tests that fail on `tip` may fail. */
  readonly allowOldFailures: boolean;
  readonly signal: AbortSignal;
};

type Tested = Pick<Request, "record" | "commit" | "check">;

/** How the check ended when `diff` ran it on exactly the files of this commit, if it did. */
async function earlierResult({ git }: Tools, { record, commit, check }: Tested): Promise<WorktreeRecord["tested"]> {
  const tree = await git.treeOf(record.repository, commit);
  return record.tested?.tree === tree && record.tested.check === check ? record.tested : undefined;
}

/** Whether a change that needs no rebase may land without another run of its check. */
export async function hasPassedBefore(
  tools: Tools,
  request: Tested & Pick<Request, "allowOldFailures">,
): Promise<boolean> {
  const earlier = await earlierResult(tools, request);
  if (earlier === undefined) return false;
  return hasPassed(earlier) || (request.allowOldFailures && hasNoNewFailure(earlier.byName));
}

/** Returns the status of the tests, or why the change must not land. */
export async function checkRebased(
  tools: Tools,
  checkout: Copy,
  { record, commit, tip, check, allowOldFailures, signal }: Request,
): Promise<{ readonly tests: CheckStatus } | { readonly problem: string }> {
  const command = tools.commands.require(check);
  const earlier = await earlierResult(tools, { record, commit, check });
  const hadOnlyOldFailures = earlier?.status === "failed" && earlier.byName?.result === "no-new-failures";
  const wasConfirmed = earlier?.status === "passed" || earlier?.status === "flaky" || hadOnlyOldFailures;
  const rebased = await tools.git.run(checkout.path, ["rev-parse", "HEAD"]);
  const plan = await planForChange({ git: tools.git, repository: record.repository, commit: rebased }, tip);
  const test = (copy: Copy, watch?: Watch): Promise<CheckResult> => {
    const onSetup = (preparation: Preparation): Copy => Object.assign(copy, preparation);
    return runCheck(tools, copy, { command, signal, onSetup, watch, streamCharacters: STREAM_CHARACTERS });
  };

  await prepareTemporary(tools, checkout, signal);
  if (checkout.dependencies === undefined && record.dependencies !== undefined)
    return { problem: `the setup ${checkout.setup?.join("\n")}` };
  const known = wasConfirmed ? "confirmed-before" : undefined;
  const result = await test(checkout, plan.watch);
  if (allowOldFailures && mayGiveReport(command, plan.project, result.run)) {
    const request = { tools, original: checkout, command, signal, plan, known } as const;
    const problem = await compareRebased(request, { tip, rebased, run: result.run, accepted: earlier?.byName });
    return problem === undefined ? { tests: "failed" } : { problem };
  }
  let run = await confirmChange({ tools, original: checkout, command, signal, plan, known }, result);
  if (run.counts === undefined) run = doubtLostTests(earlier?.counts, run);
  else if (run.status === "passed" && run.counts.skipped > 0) {
    // Only the branch's own tests show whether the change is what skips them.
    const branch = { original: checkout, name: `${basename(checkout.path)}-base`, commit: tip };
    try {
      const before = await withTemporaryCheckout(tools, branch, async (copy) => {
        await prepareTemporary(tools, copy, signal);
        return test(copy);
      });
      run = doubtLostTests(before.run.counts, run);
    } catch (thrown) {
      // The setup may work only with the change.
      if (toCotalError(thrown).code !== ErrorCode.FailedPrecondition) throw thrown;
      run = doubtLostTests(earlier?.counts, run);
    }
  }

  const { status, reason, exitCode, output } = run;
  if (!hasPassed(run)) {
    const how = exitCode === undefined ? `failed: ${reason}` : `exited with ${exitCode}`;
    return { problem: `the check ${how}\n${output}`.trim() };
  }
  // Whoever accepted the change did so with better evidence than this.
  if (status === "unconfirmed" && wasConfirmed)
    return { problem: `the result of the check is not confirmed: ${reason}\n${output}`.trim() };
  return { tests: status };
}
