/** Prepares the run of a task, for `cotal do`, its triggers and the console: its workflow, agents and tests. */
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { BudgetOption } from "../../../shared/workflows/contract/budget.ts";
import type { StartArgs } from "../../../shared/workflows/contract/shapes.ts";
import { taskOf } from "../../contract/task.ts";
import type { Persona } from "../../../shared/agents/files/persona.ts";
import { isLocal } from "../../../cli/agents/team/personas.ts";
import { signedInAuthor } from "../../../shared/local/sign-in/sign-in.ts";
import {
  checkAgents,
  chooseAgents,
  installAgent,
  isPreset,
  presetOf,
  programWithDefaultPermissions,
} from "./agents.ts";
import { requireBranch, warnOfCheckout } from "./checkout.ts";
import { withDefaults } from "./defaults.ts";
import { coderChoice, isChosen, reviewerChoice } from "./models.ts";
import { UsageError } from "../../../cli/core/exit.ts";
import { plural } from "../../../cli/core/output/text.ts";
import { checkDestination } from "./destination.ts";
import { type Chosen, followUp } from "./earlier.ts";
import { choosePermissions } from "./permission-choice.ts";
import { agentsIn, chooseTaskRepository } from "./repository.ts";
import { type Context, type TaskOptions, WORKFLOW, commitMessage, parseAttempts } from "./task.ts";
import { warnOfSkippedTeardown } from "./teardown.ts";
import { chooseWorkflow } from "./workflow.ts";
import { FEATURES, requireFeature } from "./workflow-features.ts";
import { chooseTests } from "../setup/test-command.ts";

export type PreparedTask = {
  readonly args: StartArgs & BudgetOption;
  /** Pairs of a name and a value, which describe the choices to the user. */
  readonly plan: string[][];
  /** Where the change would land. Undefined if the manager is not local. */
  readonly branch: string | undefined;
  /** Whether the coder's code runs with this user's rights, although a sandbox could confine it. */
  readonly lacksSandbox: boolean;
};

/** No agent types a longer command exactly, and the coder's persona has a limited size. */
const MAX_PREAPPROVED_LENGTH = 1000;

/** Returns undefined if the workflow has errors, after printing them. With `follows`, the task is a follow-up. */
export async function prepareTask(
  context: Context,
  task: string,
  typed: TaskOptions,
  follows?: { readonly run: string | undefined },
): Promise<PreparedTask | undefined> {
  const { target, session, project, out } = context;
  const local = isLocal(target) ? project : undefined;
  const branch = local === undefined ? undefined : requireBranch(local);
  const workflow = chooseWorkflow(local ?? ".", out);
  if (workflow === undefined) return undefined;
  // A follow-up has the options of its task instead.
  const { options: given, rows: defaultRows } =
    follows === undefined ? withDefaults(local ?? ".", typed) : { options: typed, rows: [] };
  const { named, count } = parseAttempts(given);
  if (given.model !== undefined && new Set(named).size > 1)
    throw new UsageError("--model is for one kind of coder, but --coder names several", {
      next: "set model in their personas",
    });
  const { files = [] } = given;
  if (follows !== undefined) requireFeature(workflow, FEATURES.continue);
  if (count > 1) requireFeature(workflow, FEATURES.attempts);
  if (files.length > 0) requireFeature(workflow, FEATURES.attach);
  if (given.isPartOfPlan === true) requireFeature(workflow, FEATURES.plan);
  const followed = follows && (await followUp(context, follows.run, given));
  const { options = given, earlier, issue } = followed ?? {};
  const { name: repository, isOneOfSeveral } = (await chooseTaskRepository(context, options.repository)) ?? {};
  if (isOneOfSeveral === true) requireFeature(workflow, FEATURES.repository);
  if ((given.fix ?? options.untrusted) !== undefined) requireFeature(workflow, FEATURES.fix);
  if (options.follow === true) requireFeature(workflow, FEATURES.follow);
  if (options.allowOldFailures === true) requireFeature(workflow, FEATURES.oldFailures);

  const agents = agentsIn(session, repository);
  const wanted = { ...options, ...(named[0] !== undefined && { coder: named[0] }) };
  const chosen = await chooseAgents(wanted, { project: local, agents }, out);
  // A reviewer that Cotal chose is a second installed program, and attempts gain from different ones.
  const mayVary = local !== undefined && options.reviewer === undefined && !isChosen(coderChoice(options));
  const second = mayVary ? [chosen.reviewer] : [];
  const otherCoders = (named.length > 0 ? named.slice(1) : second).slice(0, count - 1);
  const coderNames = [chosen.coder, ...otherCoders];
  const choice = await choosePermissions(
    context,
    local,
    { ...options, choosePermissions: given.choosePermissions, isForTrigger: given.isForTrigger },
    coderNames.some((name) => programWithDefaultPermissions({ target, project: local }, name) === "claude"),
  );
  // A remembered sandbox confines a persona too, but does not replace its permissions.
  const hasOnlyPresets = [...coderNames, chosen.reviewer, options.fallback ?? chosen.coder].every(isPreset);
  const remembersSandbox = choice.sandbox && options.sandbox !== false;
  const sandbox = options.sandbox === true || (remembersSandbox && hasOnlyPresets);
  const isConfined = remembersSandbox && !sandbox ? true : options.isConfined;
  // For someone else's code, the user has either a sandbox or has said to trust it.
  const confinesByDefault = local !== undefined && options.sandbox !== false && options.untrusted === undefined;
  const place = {
    agents,
    target,
    project: local,
    permissions: options.permissions,
    fallback: options.fallback,
    sandbox,
    isConfined: isConfined === true || (options.untrusted === "confined" && local !== undefined),
    confinesByDefault,
  };
  const installCoder = async (name: string, preapproved?: Persona["preapproved"]) => {
    const agent = await installAgent({ ...place, preapproved }, "coder", name, coderChoice(options));
    const [known] = (await place.agents.personas(agent.persona)).personas;
    return { ...agent, program: known?.agent ?? name };
  };
  // The search for tests needs a coder, so the coders are installed again once the checks are known.
  const firstCoder = await installCoder(chosen.coder);
  const reviewer = await installAgent(place, "reviewer", chosen.reviewer, reviewerChoice(options));
  await checkAgents(place, { coder: firstCoder.persona, reviewer: reviewer.persona }, out);
  for (const name of otherCoders) {
    const other = await installCoder(name);
    await checkAgents(place, { coder: other.persona }, out);
    if (other.hasChosenSandbox !== firstCoder.hasChosenSandbox)
      throw notExecuted(ErrorCode.FailedPrecondition, "only some of the coders have a sandbox", "add --sandbox");
  }
  const destination = await checkDestination(context, { ...options, repository }, firstCoder.persona);
  // This comes before the search for tests, which may already create a worktree.
  await warnOfSkippedTeardown(context, repository);
  const { fallback, permissions, budget } = options;
  // A follow-up that asks again does not take over the earlier task's command.
  const { reconfigure } = given;
  const givenCheck = reconfigure === true ? undefined : options.check;
  // A follow-up tests what its task did, wherever it is typed: `givenCheck` has a package's command.
  const isFromRoot = earlier !== undefined && local !== undefined && context.directory !== undefined;
  const found = await chooseTests(isFromRoot ? { ...context, directory: local } : context, local, {
    check: givenCheck,
    reconfigure,
    coverage: options.coverage,
    budget,
    coder: firstCoder,
  });
  const { check: tests, quickChecks } = found;
  if (quickChecks.length > 0) requireFeature(workflow, FEATURES.quickChecks);
  if (quickChecks.length > 0 && tests === undefined) {
    const next = "declare the command test, or rename a quick check to test";
    throw notExecuted(ErrorCode.FailedPrecondition, "cotal.yaml has quick checks, but the project has no tests", next);
  }
  // In a sandbox, the coder's own commands can read its key, and the checks that Cotal runs cannot.
  const mayRunChecks = !firstCoder.isSandboxed && !reviewer.isSandboxed;
  const checks = mayRunChecks ? found.scripts.filter(({ length }) => length <= MAX_PREAPPROVED_LENGTH) : [];
  const claudeRules = [...choice.claudeRules];
  const hasPreapproved = checks.length + claudeRules.length > 0;
  const programs: (typeof firstCoder)[] = [];
  for (const name of coderNames)
    programs.push(await installCoder(name, hasPreapproved ? { checks, claudeRules } : undefined));
  const [coder = firstCoder] = programs;
  const coders = Array.from({ length: count }, (_, index) => programs[index % programs.length] ?? coder);
  const check = found.isForPackage === true ? tests?.label : givenCheck;
  const recorded: Chosen = {
    ...chosen,
    ...coderChoice(options),
    reviewerModel: options.reviewerModel,
    reviewerEffort: options.reviewerEffort,
    isConfined,
    fallback,
    check,
    ...(options.coverage === false && { coverage: false }),
    permissions,
    sandbox,
    isSandboxed: coder.hasChosenSandbox,
    ...(options.sandbox === false && { hasNoSandbox: true }),
    project,
  };
  // A local manager commits with the identity of the user's own Git. A caller with a credentials file has no sign-in.
  const author = local === undefined ? await signedInAuthor(target).catch(() => undefined) : undefined;
  const input = {
    task,
    ...(repository !== undefined && { repository }),
    coder: coder.persona,
    coderName: coder.program,
    reviewer: reviewer.persona,
    reviewerName: chosen.reviewer === chosen.coder ? coder.program : await presetOf(place.agents, reviewer.persona),
    check: tests?.name ?? null,
    checkLabel: tests?.label ?? null,
    ...(quickChecks.length > 0 && { quickChecks: [...quickChecks] }),
    commitMessage: commitMessage(coder.isScripted ? `[scripted] ${task}` : task),
    pr: options.pr === true || options.follow === true,
    ...(options.follow === true && { follow: true }),
    ...(options.allowOldFailures === true && { allowOldFailures: true }),
    chosen: JSON.parse(JSON.stringify(recorded)) as Chosen,
    ...(issue && { issue }),
    ...(author && { author }),
    ...(earlier && { earlier }),
    ...(options.untrusted && { untrusted: options.untrusted }),
    ...(JSON.parse(JSON.stringify(given.fix ?? {})) as object),
    ...(count > 1 && { coders: coders.map(({ persona, program }) => ({ coder: persona, coderName: program })) }),
    ...(files.length > 0 && { attachedFiles: [...files] }),
  };
  if (local !== undefined) warnOfCheckout(out, local);
  const args = { source: workflow.source, name: WORKFLOW, input, budget };
  const plan = [
    ...(repository === undefined ? [] : [["repository", repository]]),
    ...(earlier
      ? [["continues", `run ${earlier.run}${earlier.change ? ", with its work" : ""}: ${taskOf(earlier)}`]]
      : []),
    ...coders.map(({ label }, index) => [count === 1 ? "coder" : `attempt ${index + 1}`, label]),
    ...(files.length > 0 ? [["attached", files.map(({ name }) => name).join(", ")]] : []),
    ["reviewer", reviewer.label],
    ...(found.setup === undefined ? [] : [["setup", found.setup]]),
    ...quickChecks.map(({ label }) => ["quick check", label]),
    // The CLI cannot read the commands of such a manager.
    ...(local === undefined ? [["quick checks", "skipped if there are any, because the manager is not local"]] : []),
    ["tests", tests?.label ?? "none found, so the change will not be tested; name them with --check"],
    ...(options.coverage === false ? [["coverage", "not measured"]] : []),
    ...(options.allowOldFailures === true ? [["old failures", "allowed"]] : []),
    ...(coder.isSandboxed
      ? [["sandbox", reviewer.isSandboxed ? "the agents and the tests" : "the coder and the tests"]]
      : []),
    ...(claudeRules.length > 0
      ? [["allowed", `${plural(claudeRules.length, "rule")} of your Claude Code settings`]]
      : []),
    // Options that the earlier task supplied.
    ...(permissions === given.permissions ? [] : [["permissions", String(permissions)]]),
    ...(destination === undefined ? [] : [["result", destination]]),
    ...defaultRows,
    ...(workflow.file === undefined ? [] : [["workflow", workflow.file]]),
  ];
  const lacksSandbox =
    local !== undefined && process.platform === "linux" && !coder.isSandboxed && options.sandbox !== false;
  return { args, plan, branch, lacksSandbox };
}
