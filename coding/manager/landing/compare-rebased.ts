/** Compares the tests of a rebased change that fails its check with those of the branch, by name. */
import { basename } from "node:path";
import { nameFacts } from "../../contract/comparison-text.ts";
import type { TestComparison } from "../../contract/evidence.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import type { Copy } from "../processes/sandboxes.ts";
import {
  asBaseline,
  compareRun,
  hasNoNewFailure,
  isReported,
  withDoubt,
  withPlainRuns,
} from "../evidence/by-name/old-failures.ts";
import type { TestReport } from "../evidence/by-name/report.ts";
import { NO_FAILURES } from "../evidence/by-name/reported-run.ts";
import { type CheckRequest, type CheckResult, type FullRun, hasPassed, runCheck } from "../evidence/check.ts";
import { type ConfirmRequest, confirmChange } from "../evidence/observe/confirm.ts";
import { discardChanges } from "../worktrees/checkouts.ts";
import type { Preparation } from "../worktrees/records.ts";
import { prepareTemporary, withTemporaryCheckout } from "../worktrees/temporary.ts";

type Rebased = {
  /** The branch's commit, and the change's on top of it. */
  readonly tip: string;
  readonly rebased: string;
  /** How the check failed. */
  readonly run: FullRun;
  /** The comparison that was shown before the rebase. */
  readonly accepted: Pick<TestComparison, "result" | "noLongerRun"> | undefined;
};
type Branch = { readonly run: FullRun; readonly report: TestReport };

/** Returns why the change must not land. `request.original` is the checkout of the rebased change. */
export async function compareRebased(request: ConfirmRequest, change: Rebased): Promise<string | undefined> {
  const { tools, original, plan } = request;
  const { run, accepted } = change;
  const plainFailure = `the check exited with ${run.exitCode}\n${run.output}`.trim();
  const branch = await testBranch(request, change.tip);
  if (branch === undefined) return plainFailure;

  const oldFailures = branch.report;
  await discardChanges(tools.git, original.path, change.rebased);
  const checked = await test(request, original, { oldFailures, watch: plan.watch });
  if (!isReported(checked)) return plainFailure;
  let comparison = withPlainRuns(compareRun(oldFailures, checked), branch.run, run);
  if (comparison.result === "no-new-failures")
    comparison = withDoubt(comparison, (await confirmChange({ ...request, oldFailures }, checked)).reason);

  const facts = nameFacts(comparison).map(({ text }) => text);
  if (!hasNoNewFailure(comparison))
    return ["the check failed", ...facts, comparison.output ?? run.output].join("\n").trim();
  if (comparison.result === "no-new-failures" || hasAcceptedDoubt(accepted, comparison)) return undefined;
  return [`the result of the check is not confirmed: ${comparison.reason}`, ...facts].join("\n");
}

/** Whoever accepted the change must not have done so with better evidence than this. */
function hasAcceptedDoubt(accepted: Rebased["accepted"], { noLongerRun }: TestComparison): boolean {
  if (accepted?.result !== "unconfirmed" || noLongerRun.count > accepted.noLongerRun.count) return false;
  return noLongerRun.names.every((name) => accepted.noLongerRun.names.includes(name));
}

/** Returns nothing unless the branch has tests that fail, and a report of them. */
async function testBranch(request: ConfirmRequest, commit: string): Promise<Branch | undefined> {
  const { tools, original, command, signal } = request;
  try {
    const checkout = { original, name: `${basename(original.path)}-base`, commit };
    return await withTemporaryCheckout(tools, checkout, async (copy) => {
      await prepareTemporary(tools, copy, signal);
      const { run } = await test(request, copy, {});
      if (hasPassed(run)) return undefined;
      await discardChanges(tools.git, copy.path, commit);
      const report = asBaseline(command, (await test(request, copy, { oldFailures: NO_FAILURES })).report);
      return report && { run, report };
    });
  } catch (thrown) {
    // The setup may work only with the change.
    if (toCotalError(thrown).code !== ErrorCode.FailedPrecondition) throw thrown;
    return undefined;
  }
}

function test(
  { tools, command, signal }: ConfirmRequest,
  copy: Copy,
  options: Pick<CheckRequest, "oldFailures" | "watch">,
): Promise<CheckResult> {
  const onSetup = (preparation: Preparation): Copy => Object.assign(copy, preparation);
  return runCheck(tools, copy, { command, signal, onSetup, ...options });
}
