/** Finds the steps that a run is waiting for. The web console uses it too, so it imports only types. */
import type { RunStep } from "./shapes.ts";

export const takesAnswer = ({ kind, held, participant }: RunStep): boolean =>
  kind === "checkpoint" || held === true || participant !== undefined;

export const waitsForAgent = ({ kind, state }: RunStep): boolean =>
  state === "pending" && (kind === "turn" || kind === "ask");

/** Leaves out the steps that contain another of them. A nested step's key starts with its parent's key. */
export const innermost = <T extends RunStep>(steps: readonly T[]): T[] =>
  steps.filter(({ key }) => !steps.some((other) => other.key.startsWith(`${key}/`)));

/** A clean-up is pending from its registration, so it is not a reason to wait. */
export const awaitedSteps = <T extends RunStep>(steps: readonly T[]): T[] =>
  innermost(steps.filter(({ state, kind }) => state === "pending" && kind !== "defer"));
