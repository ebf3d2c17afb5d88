/** Prepares the run of a review, for `cotal review`, its trigger and its MCP tool: its commits, reviewer and tests. */
import { agentsOf } from "../../client/agents.ts";
import { sameProgramText } from "../../contract/review-text.ts";
import type { PullRequestInfo } from "../../contract/review-run.ts";
import { REVIEW_WORKFLOW } from "../../contract/task.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { shippedFile } from "../../../shared/core/shipped-files.ts";
import { readWorkflow } from "../../../shared/workflows/client/read-workflow.ts";
import type { BudgetOption } from "../../../shared/workflows/contract/budget.ts";
import type { StartArgs } from "../../../shared/workflows/contract/shapes.ts";
import type { IssueRef } from "../../../shared/workflows/contract/forge-events.ts";
import { isLocal } from "../../../cli/agents/team/personas.ts";
import { warn } from "../../../cli/core/connection/project-notices.ts";
import { chooseTests } from "../setup/test-command.ts";
import { checkAgents, chooseAgents, installAgent, presetOf } from "../task/agents.ts";
import { withDefaults } from "../task/defaults.ts";
import { reviewerChoice } from "../task/models.ts";
import { agentsIn, chooseRepository } from "../task/repository.ts";
import { warnOfSkippedTeardown } from "../task/teardown.ts";
import type { Context, TaskOptions } from "../task/task.ts";
import { type Commits, checkoutOf, findCommits, hasCheckedOut } from "./commits.ts";

export type ReviewOptions = Omit<TaskOptions, "pr" | "fix"> & {
  /** What the change is meant to do. */
  readonly task?: string | undefined;
  readonly comment?: boolean | undefined;
  /** With `false`, neither a blocking opinion nor a missing model fails the review. */
  readonly strict?: boolean | undefined;
  /** Lets someone else's pull request run without a sandbox. */
  readonly trust?: boolean | undefined;
};

/** What to review. A trigger learns its pull request from each event. */
export type Wanted =
  | { readonly kind: "branch"; readonly branch: string | undefined; readonly base: string | undefined }
  | { readonly kind: "pull-request"; readonly pull: IssueRef }
  | { readonly kind: "any-pull-request" };

export type Subject = { readonly commits?: Commits; readonly pull?: PullRequestInfo };

export type PreparedReview = Subject & {
  readonly args: StartArgs & BudgetOption;
  /** Pairs of a name and a value, which describe the choices to the user. */
  readonly plan: string[][];
  readonly isSandboxed: boolean;
};

export const reviewSource = (): string => readWorkflow(shippedFile("coding/workflows/review.ts")).source;

/** `author` is the program that wrote the change, if that is known. Another one is preferred as the reviewer. */
export async function prepareReview(
  context: Context,
  wanted: Wanted,
  typed: ReviewOptions,
  author?: string,
): Promise<PreparedReview> {
  const { target, session, project, out } = context;
  const local = isLocal(target) ? project : undefined;
  const { name: repository } = (await chooseRepository(context, typed.repository)) ?? {};
  const subject = await findSubject(context, local, wanted, { ...typed, repository });
  await warnOfSkippedTeardown(context, repository);
  const isForeign = wanted.kind === "any-pull-request" || subject.pull?.isOwn === false;
  const mustConfine = isForeign && typed.trust !== true && local !== undefined;
  if (mustConfine) out.note("Someone else's code runs only in a sandbox. To accept the risk instead, add --trust.");
  const { options } = withDefaults(local ?? ".", typed);

  const agents = agentsIn(session, repository);
  const chosen = await chooseAgents(
    {
      ...(author !== undefined && { coder: author }),
      ...(options.reviewer !== undefined && { reviewer: options.reviewer }),
    },
    { project: local, agents },
    out,
  );
  const { permissions, fallback, sandbox, budget } = options;
  const isConfined = mustConfine || options.isConfined;
  const settings = {
    agents,
    target,
    project: local,
    permissions,
    fallback,
    sandbox,
    isConfined,
    confinesByDefault: local !== undefined && sandbox !== false && options.trust !== true,
    hasOnlyReviewer: true,
  };
  const reviewer = await installAgent(settings, "reviewer", chosen.reviewer, reviewerChoice(options));
  await checkAgents(settings, { reviewer: reviewer.persona }, out);

  const isOwnProgram = author !== undefined && (await presetOf(agents, reviewer.persona)) === author;
  if (isOwnProgram) out.note(sameProgramText(author));

  const { check, coverage } = options;
  const request = { check, coverage, budget, coder: { ...reviewer, program: chosen.reviewer } };
  const { check: tests, setup } = await chooseTests(context, local, request);
  const input = {
    // Lists of runs show this.
    task: wanted.kind === "any-pull-request" ? "Review a pull request" : `Review ${describeSubject(subject)}`,
    ...(repository !== undefined && { repository }),
    purpose: options.task ?? "",
    reviewer: reviewer.persona,
    isScripted: reviewer.isScripted,
    ...(isOwnProgram && { sameProgram: author }),
    isLenient: options.strict === false,
    check: tests?.name ?? null,
    checkLabel: tests?.label ?? null,
    ...(subject.commits && { commits: { base: subject.commits.base, commit: subject.commits.commit } }),
    ...(subject.pull && { pull: { number: subject.pull.number, url: subject.pull.url } }),
    isTrusted: options.trust === true,
    comment: options.comment === true || wanted.kind === "any-pull-request",
    status: wanted.kind === "any-pull-request",
  };
  const plan = [
    ...(repository === undefined ? [] : [["repository", repository]]),
    ["change", describeSubject(subject)],
    ["reviewer", reviewer.label],
    ...(setup === undefined ? [] : [["setup", setup]]),
    ["tests", tests?.label ?? "none found, so the change cannot pass; name them with --check"],
    ...(reviewer.isSandboxed ? [["sandbox", "the reviewer and the tests"]] : []),
  ];
  const args = { source: reviewSource(), name: REVIEW_WORKFLOW, input, budget };
  return { ...subject, args, plan, isSandboxed: reviewer.isSandboxed };
}

/** Such as `pull request #12` or `feature-x against origin/main`. */
export function describeSubject({ commits, pull }: Subject): string {
  if (commits !== undefined) return `${commits.name} against ${commits.baseName}`;
  return pull === undefined ? "each pull request" : `pull request #${pull.number}`;
}

async function findSubject(
  { session, target, out }: Context,
  local: string | undefined,
  wanted: Wanted,
  { trust, repository }: ReviewOptions,
): Promise<Subject> {
  const refuse = (problem: string, next: string): Error => notExecuted(ErrorCode.FailedPrecondition, problem, next);
  if (wanted.kind === "any-pull-request") return {};
  if (wanted.kind === "branch") {
    if (local === undefined)
      throw refuse("this space's manager does not have your commits", "open a pull request, and use --pr");
    const commits = findCommits(checkoutOf(local), { ...wanted, state: target.state });
    const { baseName, newerBaseName } = commits;
    if (newerBaseName !== undefined) {
      const problem = `${baseName} is behind ${newerBaseName}, so the review includes commits that are already there`;
      warn(out, problem, `to leave them out, use --base ${newerBaseName}`);
    }
    for (const path of commits.dirtySubmodules)
      warn(out, `the uncommitted changes in the submodule ${path} are not reviewed`, "commit them there first");
    return { commits };
  }
  const pull = await agentsOf(session).pullRequest({
    pull: wanted.pull,
    ...(repository !== undefined && { repository }),
  });
  // The test command, the personas and cotal.yaml are read from the checkout.
  if (local !== undefined && !pull.isOwn && pull.isOpen && trust !== true && hasCheckedOut(local, pull)) {
    const problem = `your checkout has commits of #${pull.number}, so its author could choose the commands that review it`;
    throw refuse(problem, `switch to ${pull.target}, or accept the risk with --trust`);
  }
  return { pull };
}
