/** `wait(idle(channel, duration))`: finds the first period of that length without a post. */
import { concreteChannel } from "../../../../shared/core/contract/channels.ts";
import type { WaitEvent } from "../../../../shared/workflows/language/types.ts";
import type { Watch } from "../../../../shared/workflows/rows/runs.ts";
import type { ChannelAccess } from "../../runs/admission.ts";
import { nextMatch } from "../../store/watcher.ts";
import type { EffectContext } from "../effect.ts";
import { watchFor } from "./post-watch.ts";
import { type Observation, Position, type WaitRequest } from "./types.ts";

export async function observeIdle(
  run: EffectContext,
  request: WaitRequest,
  event: Extract<WaitEvent, { event: "idle" }>,
  access: ChannelAccess,
  now: number,
): Promise<Observation> {
  const watch = watchFor(run, event, Position.parse(request.external).after, access);
  const idleAt = await endOfFirstSilence(run, watch, request.startedAt, event.duration);
  // A new post can only make that time later, so no post needs to wake the run.
  if (idleAt > now) return { kind: "not-yet", wake: { at: idleAt } };
  return { kind: "happened", result: { channel: concreteChannel(event.channel), at: idleAt } };
}

/** Returns when the channel has first been silent for `durationMs`, assuming no further posts. */
async function endOfFirstSilence(run: EffectContext, watch: Watch, since: number, durationMs: number): Promise<number> {
  let end = since + durationMs;
  for (;;) {
    const post = await nextMatch(run.host.store.nc, watch);
    if (post === undefined || post.timeMs > end) return end;
    watch.after = post.seq;
    end = Math.max(end, post.timeMs + durationMs);
  }
}
