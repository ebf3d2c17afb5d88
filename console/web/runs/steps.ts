/** Loads a run's steps and arranges them by branch. */
import type { RunStep } from "../../../shared/workflows/client/index.ts";
import { call } from "../data/api.ts";
import { type Live, useLive } from "../data/live.ts";
import { clock } from "../ui/format.ts";

/** `index` is the step's place in start order, and `branch` names its branch of the enclosing scope. */
export type Row = RunStep & { readonly index: number; readonly branch: string };
/** `position` is the cursor for the next request, which returns only the steps that have changed since. */
type Steps = { readonly position: number; readonly byKey: ReadonlyMap<string, RunStep>; readonly rows: readonly Row[] };

export function useSteps(runId: string): Live<Steps> {
  const load = async (previous?: Steps): Promise<Steps> => {
    const { steps, position } = await call("timeline", { runId, changedAfter: previous?.position ?? 0 });
    if (previous !== undefined && steps.length === 0) return previous;
    const byKey = new Map(previous?.byKey);
    for (const step of steps) byKey.set(step.key, { ...byKey.get(step.key), ...step });
    return { position, byKey, rows: arrange(byKey) };
  };
  return useLive(runId, load, [`run:${runId}`]);
}

/** Puts each scope's branches under it. A key has the form `SCOPE/b:BRANCH/STEP`. */
function arrange(steps: ReadonlyMap<string, RunStep>): Row[] {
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

const WAITS: Readonly<Record<string, string>> = {
  checkpoint: "a person's answer",
  sleep: "a timer",
  spawn: "the agent to start",
  turn: "the agent to finish its turn",
  ask: "the agent's answer",
  wait: "an event",
  waitUntil: "a condition",
  call: "the endpoint's reply",
  parallel: "its branches",
  fanOut: "its branches",
  race: "the first branch",
};

export function waitsFor({ kind, deadline }: RunStep): string {
  return `Waiting for ${WAITS[kind] ?? "its result"}${deadline === undefined ? "" : ` until ${clock(deadline)}`}`;
}
