/**
 * Finds what agents reported about the work that a checkpoint asks about. A checkpoint's own text is too short for that, so
 * the reports come from the run's steps. The CLI and the console share this.
 */
import { z } from "zod";
import { agentLabel } from "../../../shared/agents/contract/persona-label.ts";
import { LandResult } from "../../contract/workspace.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { toCotalError } from "../../../shared/core/contract/errors.ts";
import { readAllSteps } from "../../../shared/workflows/client/runs.ts";
import type { Runs } from "../../../shared/workflows/client/types.ts";
import { questionIn } from "../../contract/question.ts";
import type { RunStep } from "../../../shared/workflows/contract/shapes.ts";

/** `text` is the agent's, so it is neither evidence nor safe to print as it is. */
export type Report = { readonly title: string; readonly text: string };

const CONCURRENCY = 4;

const Handle = z.object({ agent: z.string(), worktree: z.string() });
const LandInput = z.object({ change: z.object({ worktree: z.string() }) });
/** The note of a turn that ends with questions only repeats them. */
const Reported = z.object({ note: z.string().trim().min(1), questions: z.undefined().optional() });
const PlanTaskOutput = z.object({ partOfPlan: z.string(), summary: z.string().default("") });

/** `steps` are all the run's, with their inputs. Every round has a report, because a later one describes only its correction. */
export async function readReports(runs: Runs, steps: readonly RunStep[], checkpoint: RunStep): Promise<Report[]> {
  if (checkpoint.kind !== "checkpoint") return [];
  const { prompt, change } = questionIn(checkpoint.input);
  if (change === undefined) {
    // A task's question about a setback quotes only the two ends of a long report.
    const last = steps.findLast(({ kind, name }) => kind === "turn" && name === "code");
    const reports = checkpoint.name === "decide" && last !== undefined ? reportsOf([last]) : [];
    return reports.filter(({ text }) => !prompt.includes(text));
  }
  const ofTasks = await mapConcurrent(steps, CONCURRENCY, (step) => reportsOfPlanTask(runs, step));
  return [...ofTasks.flat(), ...reportsOf(undeliveredTurns(steps, change.worktree))];
}

/** Returns the turns in a worktree since its work last landed or was pushed. */
function undeliveredTurns(steps: readonly RunStep[], worktree: string): RunStep[] {
  const handles = steps.flatMap(({ kind, result }) => (kind === "spawn" && Handle.safeParse(result).data) || []);
  const agents = handles.filter((handle) => handle.worktree === worktree).map(({ agent }) => agent);
  const isDelivery = ({ kind, input, result }: RunStep): boolean => {
    if (kind !== "land" || LandInput.safeParse(input).data?.change.worktree !== worktree) return false;
    const { landed, url, pushed } = LandResult.safeParse(result).data ?? {};
    return landed === true || (url ?? pushed) !== undefined;
  };
  const later = steps.slice(steps.findLastIndex(isDelivery) + 1);
  return later.filter(({ kind, agent = "" }) => kind === "turn" && agents.includes(agent));
}

function reportsOf(turns: readonly RunStep[]): Report[] {
  const written = turns.flatMap(({ agent = "agent", result }) => {
    const text = Reported.safeParse(result).data?.note;
    return text === undefined ? [] : { agent, text };
  });
  return written.map(({ agent, text }, index) => {
    const position = written.length === 1 ? "" : ` ${index + 1} of ${written.length}`;
    return { title: `The ${agentLabel(agent)}'s report${position}`, text };
  });
}

/** A task on a plan's integration branch asks no question of its own. */
async function reportsOfPlanTask(runs: Runs, { child, result }: RunStep): Promise<Report[]> {
  const output = PlanTaskOutput.safeParse(result).data;
  if (child === undefined || output === undefined) return [];
  const task = `Task ${output.partOfPlan}`;
  try {
    // This needs no replay.
    const { steps } = await readAllSteps(runs, child, { changedAfter: 0 });
    const turns = steps.filter(({ kind }) => kind === "turn");
    return reportsOf(turns).map(({ title, text }) => ({ title: `${task}. ${title}`, text }));
  } catch (thrown) {
    const why = `the whole is in run ${child}, which cannot be read (${toCotalError(thrown).message})`;
    return [{ title: `${task}. Only the end of the coder's report, because ${why}`, text: output.summary }];
  }
}
