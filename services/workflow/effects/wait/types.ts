/** What a `wait` records in the journal, and what it can observe. */
import { z } from "zod";
import type { EffectRequest } from "../../../../shared/workflows/language/types.ts";
import type { Wake } from "../../../../shared/workflows/rows/runs.ts";
import type { Loss } from "./lost-posts.ts";

export type WaitRequest = EffectRequest<"wait">;

/**
 * Where in the chat stream a step starts to count posts. A wait, turn or ask stores it as its `external`, so a run of
 * any earlier release must still parse. All numbers are sequences of that stream.
 */
export const Position = z.object({
  /** Only later posts count. */
  after: z.int(),
  /** The agent that was prompted, or whose reply is awaited. */
  agent: z.string().optional(),
  /** Later posts that the run has already received. Missing if an ordinary wait's run is from before revision 1. */
  skip: z.array(z.int()).optional(),
  /** Only with `since: "start"`. Identifies the event: the waits for one event share its posts, like a queue's readers. */
  queue: z.string().optional(),
  /** Only without `since`, from revision 3 on. Identifies the event, so that the next wait for it can go on from here. */
  event: z.string().optional(),
  /** Only for a wait that goes on from another. Up to here, the run has seen every post or has been told of its loss. */
  checked: z.int().optional(),
  /** Set if posts may have been removed before the wait began. */
  loss: z.object({ through: z.int(), reason: z.string() }).optional(),
});
export type Position = z.infer<typeof Position>;

/** What the program gets. `at` is the time of the event. */
export type WaitResult = { readonly at: number; readonly [field: string]: unknown };

export type Observation =
  /** `matched` is the sequence of the post, if the event is one. */
  | { readonly kind: "happened"; readonly result: WaitResult; readonly matched?: number }
  | { readonly kind: "lost"; readonly loss: Loss }
  /** `wake` says when to look again. */
  | { readonly kind: "not-yet"; readonly wake: Wake };
