/**
 * Messages between the provisioner and an executor: an endpoint instance that runs goals. An executor cannot write to
 * the store, so the provisioner checks its epoch and writes for it. Every request is safe to repeat.
 */
import { z } from "zod";
import { ID_TOKEN } from "../../core/contract/grammar.ts";
import { count } from "../../endpoints/contract/schema/documents.ts";
import { GoalError, GoalOutcome, ReceiptText } from "./goal.ts";

/** How long an executor may stay silent before its goals are offered to others. */
export const GOAL_LEASE_MS = 6000;

/** A waiting goal's status shows this many characters of its prompt, which says what it is waiting for. */
export const MAX_PROMPT_LENGTH = 300;

/** Identifies an accepted submission by its submitter, the id that the submitter chose, and its stream sequence. */
export const Work = z.object({
  owner: z.string(),
  actor: z.string(),
  uid: z.string(),
  id: z.string(),
  sourceSeq: count,
});
export type Work = z.infer<typeof Work>;

/**
 * Identifies work as a string. The provisioner sends it to an executor's `signal` subject, to ask whether it is running
 * that work and to make it send a `check` request.
 */
export const workKey = ({ owner, actor, uid, id, sourceSeq }: Work): string =>
  `${owner}.${actor}.${uid}.${id}.${sourceSeq}`;

export const ExecutorRequest = z.discriminatedUnion("op", [
  // Creates the endpoint's consumers.
  z.object({ op: z.literal("open") }),
  z.object({ op: z.literal("start"), work: Work }),
  // Reports the current state and asks whether to continue.
  z.object({
    op: z.literal("check"),
    work: Work,
    state: z.enum(["running", "waiting"]),
    checkpoint: z.string().regex(ID_TOKEN).optional(),
    prompt: z.string().max(MAX_PROMPT_LENGTH).optional(),
  }),
  z.object({ op: z.literal("finish"), work: Work, outcome: GoalOutcome, receipt: ReceiptText.optional() }),
]);
export type ExecutorRequest = z.infer<typeof ExecutorRequest>;

/** The provisioner's reply to an `ExecutorRequest`. */
export const Instruction = z.object({
  /**
   * - `run`: start or continue.
   * - `cancel`: abort the handler, then report how it ended.
   * - `done`: the work has a result; acknowledge it.
   * - `drop`: the work belongs to another process; stop without acknowledging.
   * - `retry`: the request failed.
   */
  next: z.enum(["run", "cancel", "done", "drop", "retry"]),
  error: GoalError.optional(),
  /** How many times an executor has claimed the goal. */
  attempt: count.optional(),
  /**
   * When to send the next `check`: the time left until the action's `readinessDeadlineMs`, by which it must succeed.
   */
  checkInMs: count.optional(),
});
export type Instruction = z.infer<typeof Instruction>;
