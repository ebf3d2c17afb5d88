/**
 * `wait`: waits for a post, for a channel to be idle, or for an agent to go down. It first records where to start
 * (`start-position.ts`). Each time the run is woken, it then looks for the event and compares its time with the deadline.
 *
 * Invariant: a wait's start position and deadline are recorded with its pending step, and its result depends only on
 * the journal and on stored messages. It is therefore the same whenever, and on whichever host, the run is loaded.
 */
import { ErrorCode } from "../../../../shared/core/contract/errors.ts";
import { LIMITS } from "../../../../shared/workflows/language/limits.ts";
import type { EffectOutcome } from "../../../../shared/workflows/language/types.ts";
import { checkAdmission } from "../../runs/admission.ts";
import { type Effect, type EffectContext, type Progress, succeeded, waiting } from "../effect.ts";
import { observeDown } from "./agent-down.ts";
import { observeIdle } from "./idle-channel.ts";
import type { Loss } from "./lost-posts.ts";
import { observePost } from "./next-post.ts";
import { startPosition } from "./start-position.ts";
import type { Observation, WaitRequest, WaitResult } from "./types.ts";

export const wait: Effect<"wait"> = { prepare: startPosition, advance: checkWait, peek: checkWait };

async function checkWait(run: EffectContext, request: WaitRequest): Promise<Progress> {
  const deadline = request.dueAt ?? Infinity;
  // Read the clock first: a message stored before this time is certain to be found.
  const now = run.host.now();
  const seen = await observe(run, request, now);

  if (seen.kind === "lost") return failedByLoss(seen.loss);
  if (seen.kind === "happened") {
    if (seen.result.at > deadline) return timedOut(deadline);
    // The event can be older than the wait, but a step cannot end before it starts.
    const outcome = outcomeOf(seen.result, Math.max(request.startedAt, seen.result.at));
    // Later waits read `matched` from the journal, so that they do not return the same post.
    const { matched } = seen;
    const recorded = matched === undefined ? {} : { external: { ...(request.external as object), matched } };
    return { ...outcome, ...recorded };
  }
  if (now >= deadline) return timedOut(deadline);
  const { wake } = seen;
  return waiting({ ...wake, at: wake.at === undefined ? request.dueAt : Math.min(wake.at, deadline) });
}

async function observe(run: EffectContext, request: WaitRequest, now: number): Promise<Observation> {
  const { event } = request.input;
  // This throws if the run has been revoked, so it also comes before a wait that reads no channel.
  const access = await checkAdmission(run.host.store, run.admission);
  if (event.event === "down") return observeDown(run, event.agent);
  if (event.event === "idle") return observeIdle(run, request, event, access, now);
  return observePost(run, request, access);
}

const timedOut = (deadline: number): EffectOutcome => succeeded(null, deadline);

function failedByLoss({ through, reason }: Loss): EffectOutcome {
  const message = `posts that the run has not seen may be gone, because ${reason}`;
  return { status: "failed", error: { code: "L4106", kind: "runtime", message, detail: { through } } };
}

/** A post can be larger than a step's result only if it bypassed the SDK. The next wait continues after it. */
function outcomeOf(result: WaitResult, endedAt: number): EffectOutcome {
  if (Buffer.byteLength(JSON.stringify(result)) <= LIMITS.valueBytes) return succeeded(result, endedAt);
  const message = `the post from ${String(result["from"])} is larger than ${LIMITS.valueBytes / 1024} KiB`;
  return { status: "failed", error: { code: "L4000", kind: ErrorCode.ResourceExhausted, message }, endedAt };
}
