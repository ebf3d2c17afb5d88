/** `cotal do`: takes a task to a landed commit, by running the workflow `do.js`. */
import { type Command, Option } from "commander";
import { z } from "zod";
import { INSTALL_BUBBLEWRAP, findBubblewrap } from "../../../shared/agents/sandbox/bubblewrap.ts";
import { agentsOf } from "../../client/agents.ts";
import { describeCheckoutNeeds } from "../../contract/checkout-needs.ts";
import { checkFact } from "../../contract/evidence-text.ts";
import { CheckStatus } from "../../contract/evidence.ts";
import { LandResult } from "../../contract/workspace.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import type { Run } from "../../../shared/workflows/contract/shapes.ts";
import { choosesSpace } from "../../../cli/core/connection/target.ts";
import { Exit, UsageError } from "../../../cli/core/exit.ts";
import { examples } from "../../../cli/core/output/help.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { indented, oneLine } from "../../../cli/core/output/text.ts";
import { type Invocation, handle } from "../../../cli/program.ts";
import { followTask } from "../progress/follow.ts";
import { startLines } from "../progress/start-lines.ts";
import { readAttached } from "../task/attach.ts";
import { requireBranch } from "../task/checkout.ts";
import { type PreparedTask, prepareTask } from "../task/prepare.ts";
import { startSpace } from "../../../cli/core/connection/start-space.ts";
import { modelOptions } from "../task/models.ts";
import { MAX_ATTEMPTS } from "../../../shared/agents/files/team-do.ts";
import { type TaskOptions, parseAttempts, parseTask } from "../task/task.ts";
import { type PlanFlags, doPlan, planOptions, wantsPlan } from "../plan/start.ts";
import { budgetOption } from "../../../cli/workflows/run/budget.ts";
import { withProjectRuns } from "../../../cli/workflows/run/connect.ts";
import { printRun, runItem } from "../../../cli/workflows/run/progress.ts";
import { retryingSlowReads } from "../../../cli/core/connection/slow-space.ts";

type DoOptions = TaskOptions & {
  readonly detach?: boolean;
  readonly verbose?: boolean;
  readonly continue?: string | true;
  readonly attach?: string[];
};

const Outcome = LandResult.extend({
  tested: z.boolean().optional(),
  tests: CheckStatus.nullish().catch(null),
  noNewFailures: z.boolean().optional().catch(undefined),
});
const Accepted = z.object({ accepted: z.literal(true), landed: z.literal(false), tested: z.literal(false) });
const RUN_ID = /^[a-z2-7]{16}$/;

export function registerDo(program: Command): void {
  const command = program
    .command("do [task]")
    // The task is required, but `--continue` may take it as its value.
    .usage("[options] <task>")
    .description("Have agents code, test and review a task on a branch, and land the change if you accept it.")
    .option(
      "--continue [run]",
      "follow up on a task that has ended, with its conversation, work and options (default: your latest)",
    )
    .option(
      "--repository <name>",
      'one of the space\'s repositories, such as acme/shop (default: that of this clone; with ".", never another)',
    )
    .option("--coder <agent>", "a preset or persona, or a list for attempts (default: an installed agent, or scripted)")
    .option("--attempts <n>", `give the task to n coders, at most ${MAX_ATTEMPTS}, and pick one result`, Number)
    .option(
      "--attach <file>",
      "give the coder a screenshot or log; up to 5 files of 10 MiB each",
      (file: string, files: string[] | undefined) => [...(files ?? []), file],
    )
    .option("--reviewer <agent>", "a preset or persona (default: another installed agent, if there is one)")
    .option("--fallback <agent>", "a preset or persona that continues if the coder's or reviewer's quota ends")
    .option("--check <command>", "the tests: a command of cotal.yaml, or a shell command (default: the project's)")
    .addOption(new Option("--reconfigure", "ask again how to set up and test this project").conflicts("check"))
    .option("--no-coverage", "do not measure which changed lines the tests run")
    .option("--allow-old-failures", "treat a change with no new failures like one whose tests pass")
    .option(
      "--sandbox",
      "let the agents use tools without asking, and confine every kind of agent to the task's worktree",
    )
    .option(
      "--no-sandbox",
      "run the agents' code with your rights, instead of in the sandbox that they have by default",
    )
    .addOption(
      new Option(
        "--permissions <mode>",
        "what happens when an agent wants to use a tool (default: allow with --sandbox, or its persona's, or ask)",
      ).choices(["ask", "allow", "deny"]),
    )
    .option("--choose-permissions", "ask again whether to use your own allow rules or the sandbox in this project")
    .addOption(budgetOption())
    .option("--pr", "open a pull request on GitHub or Gitea instead of landing")
    .option("--follow", "like --pr, and have the coder address failed checks, conflicts and comments until the merge")
    .option("--verbose", "show every step of the workflow instead of the task's stages")
    .option("--no-defaults", "ignore the options under do in cotal.yaml")
    .option("-d, --detach", "print the run's id and return at once")
    .addHelpText(
      "after",
      examples(
        'do "Make the login test pass" --sandbox',
        'do "Add a --verbose flag" --coder claude --check "make test" --pr',
        'do "Fix this layout" --attach screenshot.png --attempts 2 --coder claude,codex',
        'do --plan "Move the API from callbacks to promises"',
        'do --continue "Also update the README"',
      ),
    );
  for (const option of [...modelOptions(), ...planOptions()]) command.addOption(option);
  handle<DoOptions & PlanFlags>(command, (invocation, task) =>
    (wantsPlan(invocation.options) ? doPlan : doTask)(invocation, task),
  );
}

/** Returns undefined if the workflow has errors, after printing them. */
type PrepareIn = (repository: string | undefined) => Promise<PreparedTask | undefined>;

/** With `store`, it starts no run, and lets that function prepare one for each repository. */
export async function doTask(
  invocation: Invocation<DoOptions>,
  text?: string,
  store?: (prepareIn: PrepareIn, session: Session) => Promise<Exit>,
): Promise<Exit> {
  const { options, out } = invocation;
  // In `--continue TEXT`, the option has taken the task as its value.
  const value = options.continue === true ? undefined : options.continue;
  if (text === undefined && RUN_ID.test(value ?? ""))
    throw new UsageError("--continue needs a text after the run", { next: "say what the coder should do next" });
  const task = parseTask(text ?? value ?? "");
  const follows = options.continue === undefined ? undefined : { run: text === undefined ? undefined : value };
  if (options.check?.trim() === "") throw new UsageError("--check is empty", { next: "give a command, or omit it" });
  if (options.fallback?.trim() === "")
    throw new UsageError("--fallback is empty", { next: "name an agent, or omit it" });
  if (options.repository?.trim() === "")
    throw new UsageError("--repository is empty", { next: "write it like acme/shop, or omit it" });
  parseAttempts(options);
  if (store !== undefined && options.attach !== undefined)
    throw new UsageError("a trigger cannot have --attach", { next: "commit the file, and name it in the task" });
  const attached = readAttached(options.attach);
  if (!choosesSpace(options)) requireBranch(".");
  if (!(await startSpace(options, out))) return Exit.Refused;

  return withProjectRuns(invocation, async (runs, project, session) => {
    const target = invocation.target();
    if (session === undefined) return Exit.Refused;
    const files = await Promise.all(attached.map(({ name, bytes }) => agentsOf(session).upload(name, bytes)));
    const context = { target, session: retryingSlowReads(session, out), project, out, directory: process.cwd() };
    const isForTrigger = store !== undefined;
    const prepareIn: PrepareIn = (repository) =>
      prepareTask(context, task, { ...options, repository, files, isForTrigger }, follows);
    if (store !== undefined) return store(prepareIn, session);
    const prepared = await prepareIn(options.repository);
    if (prepared === undefined) return Exit.Refused;
    const { args, plan, branch, lacksSandbox } = prepared;
    const started = await runs.start(args);
    const verbose = options.verbose === true;
    const hasStages = !verbose && options.detach !== true;
    out.item({ ...runItem(started), output: null, project }, ...startLines(started.runId, plan, hasStages));
    if (lacksSandbox) {
      out.note("The coder's code runs with your rights. To confine it, use --sandbox.");
      if (findBubblewrap(process.env) === undefined) out.note(`For --sandbox, ${INSTALL_BUBBLEWRAP}`);
    }
    if (options.detach === true) {
      out.note(`Follow it with: cotal run show ${started.runId} --follow`);
      return Exit.Done;
    }
    if (verbose) out.note("The run continues if you press Ctrl-C.");
    return followTask({ runs, session, target, out }, started.runId, {
      verbose,
      reportEnd: (run) => reportEnd(out, run, branch, options.fix !== undefined),
    });
  });
}

/** Succeeds only if the change landed or was pushed, or if a person accepted the answer and the task is no fix. */
export function reportEnd(out: Output, run: Run, branch: string | undefined, isFix = false): Exit {
  const { log: _log, ...fields } = run;
  const {
    landed,
    commit = "",
    url,
    takenOver,
    pushed,
    tested,
    tests,
    noNewFailures,
    checkoutNeeds,
  } = Outcome.safeParse(run.output).data ?? {};
  if (run.state === "completed" && (landed === true || (url ?? pushed) !== undefined)) {
    const on = pushed ? ` on ${pushed.branch}, and pushed it` : branch === undefined ? "" : ` on ${branch}`;
    const withUrl = `${landed === true ? "Merged" : takenOver ? "Updated" : "Opened"} the pull request ${url}`;
    const onlyPushed = `Pushed the branch ${pushed?.branch} to ${pushed?.remote}. Open its pull request yourself.`;
    const done = url === undefined ? (landed === true ? `Landed ${commit.slice(0, 12)}${on}.` : onlyPushed) : withUrl;
    const result = tests && tests !== "passed" ? checkFact({ status: tests, output: "" }).text : undefined;
    const comparison = noNewFailures === true ? ", but with no new failures" : "";
    const caveat = result && out.style("yellow", `Its tests did not pass: ${result}${comparison}.`);
    const last = caveat ?? (tested === false ? "No tests were run." : undefined);
    out.item(
      runItem(fields),
      out.style("green", oneLine(done)),
      ...(last === undefined ? [] : [last]),
      ...describeCheckoutNeeds(checkoutNeeds),
    );
    return Exit.Done;
  }
  if (run.state === "completed" && Accepted.safeParse(run.output).success) {
    out.item(runItem(fields), "The coder's answer was accepted. Nothing was changed or committed.");
    // What `cotal review --fix` found is still there, so its exit code must not say that the change is fine.
    return isFix ? Exit.Refused : Exit.Done;
  }
  if (run.state === "failed" && run.error !== undefined) {
    out.item(runItem(fields), out.style("red", `The run failed: ${indented(run.error.message, 4)}`));
  } else printRun(out, run);
  out.note(
    `See its steps with: cotal run show ${run.runId}`,
    "Any work that has not landed is kept. List it with: cotal run worktree list",
    ...(run.endedAt === undefined ? [] : [`Follow up with: cotal do --continue ${run.runId} "WHAT TO DO NEXT"`]),
  );
  return Exit.Refused;
}
