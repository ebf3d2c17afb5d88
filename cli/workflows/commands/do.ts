/** `cotal do`: takes a task to a landed commit, by running the workflow `do.js`. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { type Command, Option } from "commander";
import { z } from "zod";
import { assetPath } from "../../../launcher/program-path.ts";
import { agentsOf } from "../../../shared/agents/client/agents.ts";
import { LandResult } from "../../../shared/agents/contract/workspace.ts";
import type { BudgetOption } from "../../../shared/workflows/contract/budget.ts";
import type { Run } from "../../../shared/workflows/contract/shapes.ts";
import { isLocal } from "../../agents/team-personas.ts";
import { choosesSpace } from "../../core/connection/target.ts";
import { Exit, UsageError } from "../../core/exit.ts";
import { examples } from "../../core/output/help.ts";
import type { Output } from "../../core/output/output.ts";
import { indented, oneLine, table } from "../../core/output/text.ts";
import { type Invocation, handle } from "../../program.ts";
import { type AgentOptions, checkAgents, chooseAgents, installAgent } from "../do/agents.ts";
import { requireBranch, warnOfCheckout } from "../do/checkout.ts";
import { startSpace } from "../do/start-space.ts";
import { chooseTestCommand } from "../do/test-command.ts";
import { budgetOption } from "../run/budget.ts";
import { withProjectRuns } from "../run/connect.ts";
import { loadProgram } from "../run/program-file.ts";
import { followRun, printRun, runItem } from "../run/progress.ts";

type DoOptions = AgentOptions &
  BudgetOption & { readonly check?: string; readonly pr?: boolean; readonly detach?: boolean };

const WORKFLOW = "do.js";
/** The task must fit in a commit message, and in the reviewer's prompt. */
const MAX_TASK_LENGTH = 10_000;
const MAX_SUBJECT_LENGTH = 72;
const Outcome = LandResult.extend({ tested: z.boolean().optional() });

export function registerDo(program: Command): void {
  const command = program
    .command("do <task>")
    .description("Have agents code, test and review a task on a branch, and land the change if you accept it.")
    .option("--coder <agent>", "a preset or persona (default: an installed agent, or scripted)")
    .option("--reviewer <agent>", "a preset or persona (default: another installed agent, if there is one)")
    .option("--fallback <agent>", "a preset or persona that continues if the coder's or reviewer's quota ends")
    .option("--check <command>", "the tests: a command of cotal.yaml, or a shell command (default: the project's)")
    .option("--sandbox", "confine the agents and the tests to the task's worktree, so that they need no approvals")
    .addOption(
      new Option(
        "--permissions <mode>",
        "what happens when an agent wants to use a tool (default: allow with --sandbox, or its persona's, or ask)",
      ).choices(["ask", "allow", "deny"]),
    )
    .addOption(budgetOption())
    .option("--pr", "open a pull request with gh instead of landing")
    .option("-d, --detach", "print the run's id and return at once")
    .addHelpText(
      "after",
      examples(
        'do "Make the login test pass" --sandbox',
        'do "Add a --verbose flag" --coder claude --check "make test" --pr',
      ),
    );
  handle<DoOptions>(command, (invocation, task) => doTask(invocation, task));
}

/** With `store`, it prepares the run and passes it on instead of starting it. */
export async function doTask(
  invocation: Invocation<DoOptions>,
  text = "",
  store?: (args: object, plan: string[][]) => Promise<Exit>,
): Promise<Exit> {
  const { options, out } = invocation;
  const task = text.trim();
  if (task === "" || task.length > MAX_TASK_LENGTH) {
    throw new UsageError(`the task must have 1 to ${MAX_TASK_LENGTH} characters`, {
      next: "describe it in a sentence, and put long details in a committed file",
    });
  }
  if (options.check?.trim() === "") throw new UsageError("--check is empty", { next: "give a command, or omit it" });
  if (options.fallback?.trim() === "")
    throw new UsageError("--fallback is empty", { next: "name an agent, or omit it" });
  if (!choosesSpace(options)) requireBranch(".");
  if (!(await startSpace(options, out))) return Exit.Refused;

  return withProjectRuns(invocation, async (runs, project, session) => {
    const target = invocation.target();
    const local = isLocal(target) ? project : undefined;
    const branch = local === undefined ? undefined : requireBranch(local);
    const own = join(local ?? ".", WORKFLOW);
    const file = existsSync(own) ? own : assetPath(`examples/workflows/${WORKFLOW}`);
    const workflow = loadProgram(file, out);
    if (workflow === undefined || session === undefined) return Exit.Refused;

    const chosen = await chooseAgents(options, local !== undefined, out);
    const place = {
      agents: agentsOf(session),
      target,
      project: local,
      permissions: options.permissions,
      fallback: options.fallback,
      sandbox: options.sandbox,
    };
    const coder = await installAgent(place, "coder", chosen.coder);
    const reviewer = await installAgent(place, "reviewer", chosen.reviewer);
    await checkAgents(place, { coder: coder.persona, reviewer: reviewer.persona }, out);
    const tests = chooseTestCommand(target, local, options.check);
    const input = {
      task,
      coder: coder.persona,
      reviewer: reviewer.persona,
      check: tests?.name ?? null,
      checkLabel: tests?.label ?? null,
      commitMessage: commitMessage(coder.isScripted ? `[scripted] ${task}` : task),
      pr: options.pr === true,
    };
    if (local !== undefined) warnOfCheckout(out, local, input.pr);
    const args = { source: workflow.source, name: WORKFLOW, input, budget: options.budget };
    const plan = [
      ["coder", coder.label],
      ["reviewer", reviewer.label],
      ["tests", tests?.label ?? "none found, so the change will not be tested; name them with --check"],
      ...(coder.isSandboxed
        ? [["sandbox", reviewer.isSandboxed ? "the agents and the tests" : "the coder and the tests"]]
        : []),
      ...(file === own ? [["workflow", own]] : []),
    ];
    if (store !== undefined) return store(args, plan);
    const started = await runs.start(args);
    out.item(
      { ...runItem(started), output: null, project },
      `Started run ${started.runId}.`,
      ...table(plan.map(([name = "", value = ""]) => [`  ${name}`, oneLine(value)])),
    );
    if (local !== undefined && process.platform === "linux" && !coder.isSandboxed)
      out.note("The coder's code runs with your rights. With --sandbox it is confined, and needs no approvals.");
    if (options.detach === true) {
      out.note(`Follow it with: cotal run show ${started.runId} --follow`);
      return Exit.Done;
    }
    out.note("The run continues if you press Ctrl-C.");
    return followRun({ runs, session, target, out }, started.runId, (run) => reportEnd(out, run, branch));
  });
}

function commitMessage(task: string): string {
  const subject = Array.from(task.split("\n")[0] ?? "");
  if (subject.length <= MAX_SUBJECT_LENGTH) return task.replace(/\n+/, "\n\n");
  return `${subject.slice(0, MAX_SUBJECT_LENGTH - 1).join("")}…\n\n${task}`;
}

/** Succeeds only if the run's output says that the change landed or has a pull request. */
function reportEnd(out: Output, run: Run, branch: string | undefined): Exit {
  const { log: _log, ...fields } = run;
  const { landed, commit = "", url, tested } = Outcome.safeParse(run.output).data ?? {};
  if (run.state === "completed" && (landed === true || url !== undefined)) {
    const on = branch === undefined ? "" : ` on ${branch}`;
    const done = landed === true ? `Landed ${commit.slice(0, 12)}${on}.` : `Opened the pull request ${url}`;
    out.item(runItem(fields), out.style("green", oneLine(done)), ...(tested === false ? ["No tests were run."] : []));
    return Exit.Done;
  }
  if (run.state === "failed" && run.error !== undefined) {
    out.item(runItem(fields), out.style("red", `The run failed: ${indented(run.error.message, 4)}`));
  } else printRun(out, run);
  out.note(
    `See its steps with: cotal run show ${run.runId}`,
    "Any work that has not landed is kept. List it with: cotal run worktree list",
  );
  return Exit.Refused;
}
