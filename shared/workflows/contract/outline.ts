/** The command `run-outline`, with which the operator draws a run in a tree of requests. */
import { z } from "zod";
import { PRINCIPAL_TOKEN } from "../../core/contract/grammar.ts";
import { RunArgs, RunSummary, StepState } from "./shapes.ts";

export const MAX_OUTLINE_STEPS = 200;

/** `actor` is the one that the run acts as, and so the sender of its requests. */
export const OutlineArgs = z.strictObject({
  runId: RunArgs.shape.runId.optional(),
  actor: z.string().regex(PRINCIPAL_TOKEN).optional(),
});
export type OutlineArgs = z.infer<typeof OutlineArgs>;

export const OutlineStep = z.object({
  kind: z.enum(["checkpoint", "turn", "child"]),
  name: z.string().optional(),
  state: StepState,
  startedAt: z.number(),
  endedAt: z.number().optional(),
  /** Of an answered checkpoint. */
  by: z.string().optional(),
  verdict: z.enum(["approved", "denied", "answered"]).optional(),
  agent: z.string().optional(),
  child: z.string().optional(),
});
export type OutlineStep = z.infer<typeof OutlineStep>;

export const RunOutline = z.object({
  run: RunSummary,
  /** The id of the A2A task that the run is for. */
  a2aTask: z.string().optional(),
  /** The fork in which that task goes on. */
  forkedAs: z.string().optional(),
  steps: z.array(OutlineStep),
  /** How many steps are beyond the limit. */
  omitted: z.int(),
});
export type RunOutline = z.infer<typeof RunOutline>;
