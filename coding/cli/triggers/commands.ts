/** `cotal run trigger do` and `review`: triggers that start a task or a review. */
import { Command, Option } from "commander";
import { Exit } from "../../../cli/core/exit.ts";
import { examples } from "../../../cli/core/output/help.ts";
import { type Invocation, handle } from "../../../cli/program.ts";
import { startSpace } from "../../../cli/core/connection/start-space.ts";
import { withProjectRuns } from "../../../cli/workflows/run/connect.ts";
import { Trigger } from "../../../cli/webhooks/triggers/store.ts";
import { type TriggerOptions, termsOf, withTerms } from "../../../cli/webhooks/commands/trigger-terms.ts";
import { renewIdentity, save } from "../../../cli/webhooks/commands/trigger.ts";
import { doTask, registerDo } from "../commands/do.ts";
import { reviewerOptions } from "../commands/review.ts";
import { type PreparedReview, type ReviewOptions, prepareReview } from "../review/prepare.ts";
import { planOptions } from "../plan/start.ts";
import type { AgentOptions } from "../task/agents.ts";
import { prepareForRepositories } from "./task-repositories.ts";

/** GitHub and Gitea have different names for a push. `readDelivery` adds a new target branch, and the merge queue. */
const PULL_REQUEST_EVENTS = ["opened", "reopened", "synchronize", "synchronized"].map(
  (action) => `pull_request.${action}`,
);

export function registerTaskTriggers(trigger: Command): void {
  const doCommand = withTerms(trigger.command("do <task>"), "do")
    .description("Create or replace a trigger that works like cotal do. The event's text is added to the task.")
    .addHelpText("after", examples('run trigger do "Fix this issue" --label cotal --sender alice --pr'));
  const original = new Command();
  registerDo(original);
  for (const option of original.commands[0]?.options ?? [])
    if (
      !["--detach", "--continue", "--repository", ...planOptions().map(({ long }) => long)].includes(option.long ?? "")
    )
      doCommand.addOption(option);
  handle(doCommand, setTask);

  const reviewCommand = withTerms(trigger.command("review"), "review", ["--event", "--label", "--scheme"])
    .description(
      "Create or replace a trigger that runs cotal review on each new or updated pull request, comments, and sets a commit status.",
    )
    .addOption(new Option("--any-sender", "review the pull requests of everyone who can open one").conflicts("sender"))
    .addHelpText("after", examples("run trigger review --sender alice,bob --sandbox"));
  for (const option of reviewerOptions()) reviewCommand.addOption(option);
  handle(reviewCommand, setReview);
}

async function setTask(invocation: Invocation<TriggerOptions & AgentOptions>, task = ""): Promise<Exit> {
  const terms = termsOf(invocation.options, "do");
  const options = {
    ...invocation.options,
    repository: undefined,
    ...((await renewIdentity(invocation)) && { as: terms.actor }),
  };
  return doTask({ ...invocation, options }, task, async (prepareIn, session) => {
    const prepared = await prepareForRepositories(terms, prepareIn, session, invocation.out);
    if (prepared === undefined) return Exit.Refused;
    const { start, repositories, plan } = prepared;
    return save(invocation, Trigger.parse({ ...terms, repositories, isTask: true, start }), plan);
  });
}

async function setReview(invocation: Invocation<TriggerOptions & Omit<ReviewOptions, "repository">>): Promise<Exit> {
  const { options: given, out } = invocation;
  const terms = termsOf({ ...given, scheme: "github", event: PULL_REQUEST_EVENTS }, "review");
  const options = { ...given, ...((await renewIdentity(invocation)) && { as: terms.actor }) };
  if (!(await startSpace(options, out))) return Exit.Refused;
  return withProjectRuns({ ...invocation, options }, async (_runs, project, session) => {
    if (session === undefined) return Exit.Refused;
    const context = { target: invocation.target(), session, project, out, directory: process.cwd() };
    const prepareIn = (repository: string | undefined): Promise<PreparedReview> =>
      prepareReview(context, { kind: "any-pull-request" }, { ...options, repository });
    const prepared = await prepareForRepositories(terms, prepareIn, session, out);
    if (prepared === undefined) return Exit.Refused;
    const { start, repositories, plan } = prepared;
    return save(invocation, Trigger.parse({ ...terms, repositories, isTask: false, isReview: true, start }), plan);
  });
}
