/** `cotal review`: tests and reviews a branch or a pull request that Cotal did not write. */
import { type Command, Option } from "commander";
import type { Run } from "../../../shared/workflows/contract/shapes.ts";
import type { IssueRef } from "../../../shared/workflows/contract/forge-events.ts";
import { choosesSpace } from "../../../cli/core/connection/target.ts";
import { Exit, UsageError } from "../../../cli/core/exit.ts";
import { examples } from "../../../cli/core/output/help.ts";
import { type Invocation, handle } from "../../../cli/program.ts";
import { budgetOption } from "../../../cli/workflows/run/budget.ts";
import { withProjectRuns } from "../../../cli/workflows/run/connect.ts";
import { runItem } from "../../../cli/workflows/run/progress.ts";
import { followTask } from "../progress/follow.ts";
import { startLines } from "../progress/start-lines.ts";
import { requireRepository } from "../review/commits.ts";
import { assertFixable, fixTask } from "../review/fix.ts";
import { type PreparedReview, type ReviewOptions, type Wanted, prepareReview } from "../review/prepare.ts";
import { reportReview, resultOf } from "../review/report.ts";
import { requireBranch } from "../task/checkout.ts";
import { modelOptions } from "../task/models.ts";
import { startSpace } from "../../../cli/core/connection/start-space.ts";
import { parseTask } from "../task/task.ts";
import { doTask } from "./do.ts";
import { retryingSlowReads } from "../../../cli/core/connection/slow-space.ts";

type Flags = ReviewOptions & {
  readonly pr?: IssueRef;
  readonly base?: string;
  readonly fix?: boolean;
  readonly verbose?: boolean;
};

/** `12`, `#12`, or an address such as `https://example.com/acme/shop/pull/12/files`. */
const PULL_REQUEST =
  /^#?(?<number>[1-9]\d{0,9})$|^(?<url>https?:\/\/\S+\/pulls?\/(?<inUrl>[1-9]\d{0,9}))(?:[/?#]\S*)?$/;

function parsePullRequest(text: string): IssueRef {
  const { number, url, inUrl } = PULL_REQUEST.exec(text.trim())?.groups ?? {};
  if (number !== undefined) return { number: Number(number) };
  if (url !== undefined) return { number: Number(inUrl), url };
  throw new UsageError("--pr takes the number or the address of a pull request", { next: "write it like --pr 12" });
}

/** The options that a trigger's reviews have too. */
export const reviewerOptions = (): Option[] => [
  new Option("--reviewer <agent>", "a preset or persona (default: the one that reviews for cotal do)"),
  ...modelOptions().filter(({ long }) => long?.startsWith("--reviewer")),
  new Option("--fallback <agent>", "a preset or persona that continues if the reviewer's quota ends"),
  new Option("--check <command>", "the tests: a command of cotal.yaml, or a shell command (default: the project's)"),
  new Option("--no-coverage", "do not measure which changed lines the tests run"),
  new Option("--sandbox", "confine the reviewer and the tests, so that the reviewer needs no approvals"),
  new Option(
    "--no-sandbox",
    "run the reviewer's tests with your rights, instead of in the sandbox that it has by default",
  ),
  new Option("--permissions <mode>", "what happens when the reviewer wants to use a tool, as for cotal do").choices([
    "ask",
    "allow",
    "deny",
  ]),
  new Option("--trust", "accept that someone else's pull request runs with your rights, without a sandbox"),
  new Option("--strict", "fail for a blocking opinion of the reviewer, or if no model reviewed the change (default)"),
  new Option("--no-strict", "pass in both cases, if the tests pass and the reviewer reproduces no problem"),
  budgetOption(),
  new Option("--no-defaults", "ignore the options under do in cotal.yaml"),
];

export function registerReview(program: Command): void {
  const command = program
    .command("review [branch]")
    .description(
      "Test a branch or a pull request, have an agent review it, and run the tests that it writes to prove its findings. " +
        "Without a branch, it reviews the current one with your uncommitted work. Your checkout is not changed.",
    )
    .option("--base <ref>", "the branch or commit to compare with (default: the repository's default branch)")
    .addOption(
      new Option("--pr <number>", "review a pull request on GitHub or Gitea")
        .argParser(parsePullRequest)
        .conflicts("base"),
    )
    .option("--repository <name>", "one of the space's repositories, such as acme/shop (default: that of this clone)")
    .option("--task <text>", "tell the reviewer what the change is meant to do", parseTask)
    .option("--comment", "post the result on the pull request, replacing that of an earlier review")
    .option("--fix", "then have a coder fix what was found, as cotal do would")
    .option("--coder <agent>", "the preset or persona for --fix");
  for (const option of reviewerOptions()) command.addOption(option);
  command
    .option("--verbose", "show every step of the workflow instead of its stages")
    .addHelpText("after", examples("review", "review feature-x --reviewer codex", "review --pr 12 --comment"));
  handle<Flags>(command, review);
}

function wantedBy({ pr: pull, base, comment, trust, coder, fix, check }: Flags, branch: string | undefined): Wanted {
  if (check?.trim() === "") throw new UsageError("--check is empty", { next: "give a command, or omit it" });
  if (coder !== undefined && fix !== true)
    throw new UsageError("--coder needs --fix", { next: "add --fix, or use --reviewer" });
  if (pull !== undefined && branch !== undefined) throw new UsageError("name a branch or --pr, but not both");
  if (pull !== undefined) return { kind: "pull-request", pull };
  if (comment === true || trust === true)
    throw new UsageError(`${comment === true ? "--comment" : "--trust"} needs a pull request`, {
      next: "add --pr NUMBER",
    });
  return { kind: "branch", branch, base };
}

async function review(invocation: Invocation<Flags>, branch?: string): Promise<Exit> {
  const { options, out } = invocation;
  const wanted = wantedBy(options, branch);
  if (!choosesSpace(options)) {
    requireRepository(".");
    if (options.fix === true) requireBranch(".");
  }
  if (!(await startSpace(options, out))) return Exit.Refused;

  const { pr: _pr, fix = false, ...given } = options;
  let ended: { prepared: PreparedReview; run: Run } | undefined;
  const exit = await withProjectRuns(invocation, async (runs, project, session) => {
    if (session === undefined) return Exit.Refused;
    const target = invocation.target();
    const prepared = await prepareReview(
      { target, session: retryingSlowReads(session, out), project, out, directory: process.cwd() },
      wanted,
      given,
    );
    if (fix) assertFixable(prepared, options.trust === true);
    const started = await runs.start(prepared.args);
    const verbose = options.verbose === true;
    out.item({ ...runItem(started), output: null, project }, ...startLines(started.runId, prepared.plan, !verbose));
    if (project !== undefined && process.platform === "linux" && !prepared.isSandboxed)
      out.note("The change and the reviewer's tests run with your rights. To confine them, use --sandbox.");
    const reportEnd = (run: Run): Exit => {
      ended = { prepared, run };
      return reportReview(out, run);
    };
    return followTask({ runs, session, target, out }, started.runId, { verbose, reportEnd });
  });

  const result = ended && resultOf(ended.run);
  if (!fix || ended === undefined || result === undefined) return exit;
  // The pull request may have got a new commit since it was first read.
  const subject = result.pull === undefined ? ended.prepared : { pull: result.pull };
  const task = fixTask(subject, result, ended.run.runId);
  if (task !== undefined) return doTask({ ...invocation, options: { ...given, ...task.options } }, task.text);
  out.note("No coder was started, because the review gives it nothing to fix.");
  return exit;
}
