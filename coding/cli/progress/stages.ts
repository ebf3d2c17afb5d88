/** Derives the stages of a task or a plan from its run. It does no I/O. */
import type { AgentInfo } from "../../../shared/agents/contract/manager-shapes.ts";
import { totalUsage } from "../../../shared/agents/contract/usage.ts";
import type { WorktreeProgress } from "../../contract/workspace.ts";
import type { AgentActivity } from "../../../shared/agents/contract/activity.ts";
import { programName } from "../../../shared/workflows/contract/budget-text.ts";
import type { Run, RunStep } from "../../../shared/workflows/contract/shapes.ts";
import { type SentMessage, messageStages, wasInterrupted } from "./messages.ts";
import type { Stage } from "./stage.ts";
import { describeStep, plainLines, roleOf } from "./step-text.ts";
import { LOG_LIMIT_NOTICE, mayLackLines } from "../../../shared/workflows/contract/log-limit.ts";

/** What the managers report about the steps that are running. */
export type LiveFacts = {
  readonly agents: readonly AgentInfo[];
  /** By the agent's name. */
  readonly activities: ReadonlyMap<string, AgentActivity>;
  readonly tests: WorktreeProgress["tests"];
  readonly waits?: WorktreeProgress["waits"];
};

export type RunFacts = {
  readonly run: Pick<Run, "log" | "endedAt">;
  readonly steps: readonly RunStep[];
  /** The messages that this client has sent, which the run may not have read yet. */
  readonly sent?: readonly SentMessage[];
  readonly live?: LiveFacts;
};

export const NOTHING_LIVE: LiveFacts = { agents: [], activities: new Map(), tests: [] };

const MAX_OUTPUT_LINES = 6;
/** The branch in a key such as `/fanOut:attempts#0/b:attempt-2/turn:code#0`. */
const ATTEMPT = /^\/fanOut:attempts#\d+\/b:(?<attempt>[^/]+)\//;

export function stagesOf({ run, steps, sent = [], live = NOTHING_LIVE }: RunFacts): Stage[] {
  const hasEnded = run.endedAt !== undefined;
  const ofSteps = steps.flatMap((step) => {
    if (wasInterrupted(step, steps))
      return { ...timingOf(step), state: "info", text: `${roleOf(step)} was interrupted` } satisfies Stage;
    if (step.state !== "pending") return endedStage(step) ?? [];
    // A run ends before its steps have been stopped, and one of those may still take effect.
    if (hasEnded) return unfinishedStage(step) ?? [];
    return runningStage(step, live) ?? [];
  });
  // The workflow logs why it starts another round.
  const ofLog = run.log.map(({ id, at, text }): Stage => ({ key: `log ${id}`, state: "info", text, startedAt: at }));
  if (mayLackLines(run.log))
    ofLog.unshift({ key: "log limit", state: "info", text: LOG_LIMIT_NOTICE, startedAt: run.log[0]?.at ?? 0 });
  const lastStart = steps.at(-1)?.startedAt ?? 0;
  const ofWaits = (hasEnded ? [] : (live.waits ?? [])).map(({ message, next }): Stage => ({
    key: `wait ${lastStart} ${message}`,
    state: "warning",
    text: `Waiting, because ${message}`,
    detail: `To fix it, ${next}.`,
    startedAt: lastStart,
  }));
  // A log line has the time at which the previous step ended, which is often when the next one starts.
  return [...ofLog, ...messageStages(steps, sent, hasEnded), ...ofSteps, ...ofWaits].toSorted(
    (a, b) => a.startedAt - b.startedAt,
  );
}

function timingOf({ key, startedAt, endedAt }: RunStep): Pick<Stage, "key" | "attempt" | "startedAt" | "endedAt"> {
  return { key, attempt: ATTEMPT.exec(key)?.groups?.["attempt"], startedAt, endedAt };
}

function endedStage(step: RunStep): Stage | undefined {
  const text = describeStep(step);
  return text && { ...timingOf(step), ...text, cost: step.usage?.cost };
}

function unfinishedStage(step: RunStep): Stage | undefined {
  const { state, text } = describeStep(step) ?? {};
  return state === "running" ? { ...timingOf(step), state: "info", text: `${text}, but the run has ended` } : undefined;
}

/** Whether a manager may be performing the step. */
export const usesManager = ({ kind }: RunStep): boolean =>
  ["diff", "land", "call", "spawn", "turn", "ask"].includes(kind);

function runningStage(step: RunStep, { agents, activities, tests, waits = [] }: LiveFacts): Stage | undefined {
  const agent = step.kind === "spawn" ? undefined : agents.find(({ name }) => name === step.agent);
  const program = agent && programName(agent.agent);
  const text = describeStep(step, program);
  if (text === undefined) return undefined;
  const stage = { ...timingOf(step), ...text };
  if (agent !== undefined) return withAgent(stage, agent, program ?? roleOf(step), agents, activities.get(agent.name));

  if (waits.length > 0 && usesManager(step)) return { ...stage, state: "waiting" };

  const running = step.kind === "diff" && tests.find(({ worktree }) => worktree === (stage.attempt ?? worktree));
  if (!running) return stage;
  const output = plainLines(running.output).slice(-MAX_OUTPUT_LINES).join("\n");
  return { ...stage, output, ...(step.name === "base" && { text: "Running the tests before the change" }) };
}

function withAgent(
  stage: Stage,
  { state, detail, usageLimit }: AgentInfo,
  name: string,
  all: readonly AgentInfo[],
  activity: AgentActivity | undefined,
): Stage {
  // An agent that has had no turn has cost nothing.
  const { cost } = totalUsage(all.filter((each) => each.turns > 0 || each.state !== "idle"));
  const working = { ...stage, cost, activity, notice: detail };
  if (usageLimit !== undefined)
    return { ...working, state: "waiting", text: `${name} has reached its usage limit`, resetsAt: usageLimit.resetsAt };
  if (state === "waiting") return { ...working, state: "waiting", text: `${name} is waiting for an answer` };
  if (state === "paused" || state === "restarting")
    return { ...working, state: "waiting", text: `${name} is ${state}` };
  return working;
}
