/** Prepares the run of a task, for `cotal do`, its triggers and the console: its workflow, agents and tests. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { assetPath } from "../../../launcher/program-path.ts";
import { agentsOf } from "../../../shared/agents/client/agents.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import type { BudgetOption } from "../../../shared/workflows/contract/budget.ts";
import type { StartArgs } from "../../../shared/workflows/contract/shapes.ts";
import { isLocal } from "../../agents/team-personas.ts";
import type { Target } from "../../core/connection/target.ts";
import type { Output } from "../../core/output/output.ts";
import { loadProgram } from "../run/program-file.ts";
import { type AgentOptions, checkAgents, chooseAgents, installAgent } from "./agents.ts";
import { requireBranch, warnOfCheckout } from "./checkout.ts";
import { commitMessage } from "./task.ts";
import { chooseTestCommand } from "./test-command.ts";

export type TaskOptions = AgentOptions & BudgetOption & { readonly check?: string; readonly pr?: boolean };
/** `project` is where the space's agents work, if that is known. */
type Context = {
  readonly target: Target;
  readonly session: Session;
  readonly project: string | undefined;
  readonly out: Output;
};
type PreparedTask = {
  readonly args: StartArgs & BudgetOption;
  /** Pairs of a name and a value, which describe the choices to the user. */
  readonly plan: string[][];
  /** Where the change would land. Undefined if the manager is not local. */
  readonly branch: string | undefined;
  /** Whether the coder's code runs with this user's rights, although a sandbox could confine it. */
  readonly lacksSandbox: boolean;
};

const WORKFLOW = "do.js";

/** Returns undefined if the workflow has errors, after printing them. */
export async function prepareTask(
  { target, session, project, out }: Context,
  task: string,
  options: TaskOptions,
): Promise<PreparedTask | undefined> {
  const local = isLocal(target) ? project : undefined;
  const branch = local === undefined ? undefined : requireBranch(local);
  const own = join(local ?? ".", WORKFLOW);
  const file = existsSync(own) ? own : assetPath(`examples/workflows/${WORKFLOW}`);
  const workflow = loadProgram(file, out);
  if (workflow === undefined) return undefined;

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
  const lacksSandbox = local !== undefined && process.platform === "linux" && !coder.isSandboxed;
  return { args, plan, branch, lacksSandbox };
}
