/** Finds where a run failed. */
import type { RunError, RunStep, RunSummary } from "../../../shared/workflows/client/index.ts";
import { innermost } from "../../../shared/workflows/contract/waiting.ts";

/** `file` is the path of an imported file, or empty for the main one. */
export type Place = { readonly file: string; readonly line: number };

/** Messages are cut at different lengths in a step and in its run. */
const COMPARED_CHARACTERS = 200;

/** An error names an imported file only in its excerpt, which then starts with `FILE:LINE |`. */
export function placeOf({ line, frame = "" }: RunError): Place | undefined {
  return line === undefined
    ? undefined
    : { file: new RegExp(`^(?!\\d+ \\|)(.*?):${line} \\|`).exec(frame)?.[1] ?? "", line };
}

/**
 * Returns the step whose error ended or paused the run. There is none if the program itself threw, although it may
 * have caught the errors of other steps before.
 */
export function failingStep<T extends RunStep & { setback?: string | undefined }>(
  run: Pick<RunSummary, "state" | "error">,
  steps: readonly T[],
): T | undefined {
  if (run.state === "paused") return steps.findLast(({ state }) => state === "refused");
  if (run.state !== "failed") return undefined;
  // An expired checkpoint is recorded as a normal result, from which the engine raises this error.
  if (run.error?.code === "L4007")
    return steps.findLast(({ setback, line }) => setback === "expired" && line === run.error?.line);
  const isCause = ({ state, error }: RunStep): boolean =>
    state === "failed" &&
    error !== undefined &&
    error.code === run.error?.code &&
    run.error.message.startsWith(error.message.slice(0, COMPARED_CHARACTERS));
  // Of several attempts with the same error, the last one ended the run.
  return innermost(steps.filter(isCause))
    .toSorted((a, b) => (a.endedAt ?? 0) - (b.endedAt ?? 0))
    .at(-1);
}
