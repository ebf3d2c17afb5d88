/** Reads who answered a run's checkpoint. The web console uses it too, so it imports no schema. */
import type { RunStep } from "./shapes.ts";

export type StepAnswer = { readonly by: string; readonly verdict: "approved" | "denied" | "answered" };

/** `by` is the `owner.actor` that the provisioner verified. */
export function answerOf({ kind, result }: Pick<RunStep, "kind" | "result">): StepAnswer | undefined {
  if (kind !== "checkpoint") return undefined;
  const { by, value } = (result ?? {}) as {
    by?: string;
    value?: { approved?: unknown; choice?: unknown; edited?: unknown } | null;
  };
  if (by === undefined) return undefined;
  if (value?.edited === true) return { by, verdict: "answered" };
  if (value?.approved === false) return { by, verdict: "denied" };
  // A choice such as "retry" approves of nothing.
  return { by, verdict: value?.approved === true && value.choice === undefined ? "approved" : "answered" };
}
