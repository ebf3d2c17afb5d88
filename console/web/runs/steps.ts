/** Loads a run's steps and arranges them by branch. */
import { hasDeadline } from "../../../shared/checkpoints/contract/deadline.ts";
import type { Run, RunStep } from "../../../shared/workflows/client/index.ts";
import { takesAnswer } from "../../../shared/workflows/contract/waiting.ts";
import { type Result, call } from "../data/api.ts";
import { type Live, useLive } from "../data/live.ts";
import { clock } from "../ui/format.ts";
import { failingStep } from "./failure.ts";

type Step = RunStep & Partial<Pick<Result<"timeline">["steps"][number], "setback" | "answer">>;

/** `index` is the step's place in start order, and `branch` names its branch of the enclosing scope. */
export type Row = Step & { readonly index: number; readonly branch: string };
/** `position` is the cursor for the next request, which returns only the steps that have changed since. */
export type Steps = {
  readonly position: number;
  readonly byKey: ReadonlyMap<string, Step>;
  readonly rows: readonly Row[];
};

export function useSteps(runId: string | undefined): Live<Steps> {
  const load = async (previous?: Steps): Promise<Steps> => {
    if (runId === undefined) return { position: 0, byKey: new Map(), rows: [] };
    const { steps, position } = await call("timeline", { runId, changedAfter: previous?.position ?? 0 });
    if (previous !== undefined && steps.length === 0) return previous;
    const byKey = new Map(previous?.byKey);
    for (const step of steps) byKey.set(step.key, { ...byKey.get(step.key), ...step });
    return { position, byKey, rows: arrange(byKey) };
  };
  return useLive(runId ?? "", load, runId === undefined ? [] : [`run:${runId}`]);
}

/** Puts each scope's branches under it. A key has the form `SCOPE/b:BRANCH/STEP`. */
function arrange(steps: ReadonlyMap<string, Step>): Row[] {
  const rows = [...steps.values()].map((step, index) => {
    const [, scope = "", branch = ""] = /^(.*)\/b:(.*)\/[^/]*$/s.exec(step.key) ?? [];
    return { ...step, index, branch, scope: steps.has(scope) ? scope : "" };
  });
  const byScope = Map.groupBy(rows, ({ scope }) => scope);
  const within = (scope: string): Row[] =>
    [...Map.groupBy(byScope.get(scope) ?? [], ({ branch }) => branch).values()]
      .flat()
      .flatMap((row) => [row, ...within(row.key)]);
  return within("");
}

/** The key of the row that stands for the program itself. A step's key starts with a slash. */
export const PROGRAM_KEY = "program";

/** Finds the row at which a run failed or was paused. If no step was the cause, it adds a row for the program. */
export function withFailure(run: Run, rows: readonly Row[]): { rows: readonly Row[]; failing?: Row | undefined } {
  // The error of a run that has continued is that of a later run.
  if (run.continuedAs !== undefined) return { rows };
  const step = failingStep(run, rows);
  if (step !== undefined || run.state !== "failed") return { rows, failing: step };
  const { error, endedAt = run.createdAt } = run;
  const place = { key: PROGRAM_KEY, index: -1, depth: 0, branch: "", startedAt: endedAt, endedAt };
  const name = error?.line === undefined ? "Error" : `Error at line ${error.line}`;
  const failing: Row = { ...place, kind: "program", name, state: "failed" };
  return { rows: [...rows, failing], failing };
}

const WAITS: Readonly<Record<string, string>> = {
  sleep: "a timer",
  spawn: "the agent to start",
  turn: "the agent to finish its turn",
  ask: "the agent's answer",
  wait: "an event",
  waitUntil: "a condition",
  call: "the endpoint's reply",
  child: "the child run",
  exec: "the command",
  parallel: "its branches",
  fanOut: "its branches",
  race: "the first branch",
};

/** A timeline's rows lack their deadlines, so only a step that `isComplete` can be said to have none. */
export function waitsFor(step: RunStep, isComplete = false): string {
  const { kind, deadline } = step;
  if (kind === "defer") return "This clean-up is registered or running";
  const subject = `Waiting for ${takesAnswer(step) ? "a person's answer" : (WAITS[kind] ?? "its result")}`;
  if (hasDeadline(deadline)) return `${subject} until ${clock(deadline)}`;
  return isComplete && takesAnswer(step) ? `${subject}, with no deadline` : subject;
}
