/** Matches the prompts in an agent's transcript with the workflow steps that sent them. */
import type { LogEntry } from "../../../shared/agents/contract/manager-shapes.ts";
import type { RunStep } from "../../../shared/workflows/client/index.ts";

/** A step's start is measured by the broker's clock, and an entry by that of the agent's machine. */
const CLOCK_SKEW_MS = 5000;

/** Returns the run that sent the entry, if it is a workflow's prompt. The runner writes this prefix, not the sender. */
export const runOfEntry = ({ kind, text }: LogEntry): string | undefined =>
  kind === "prompt" ? /^(?:turn|ask) from run ([\w-]+): /.exec(text)?.[1] : undefined;

/** `steps` are one agent's. It takes one turn at a time, so a prompt belongs to the step that ended next. */
export function stepOfEntry<T extends RunStep>({ at, text }: LogEntry, steps: readonly T[]): T | undefined {
  const endOf = ({ endedAt }: RunStep): number => endedAt ?? Number.MAX_SAFE_INTEGER;
  return steps
    .filter((step) => text.startsWith(`${step.kind} `) && step.startedAt <= at + CLOCK_SKEW_MS && endOf(step) >= at)
    .toSorted((a, b) => endOf(a) - endOf(b) || a.startedAt - b.startedAt)[0];
}
