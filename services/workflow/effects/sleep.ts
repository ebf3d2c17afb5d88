/** `sleep`. Its end is recorded with the pending step, so it is the same on whichever host the run is loaded. */
import type { EffectRequest } from "../../../shared/workflows/language/types.ts";
import { type Effect, type EffectContext, type Progress, succeeded, waiting } from "./effect.ts";

async function checkSleep({ host }: EffectContext, { dueAt = 0 }: EffectRequest<"sleep">): Promise<Progress> {
  return host.now() >= dueAt ? succeeded(null, dueAt) : waiting({ at: dueAt });
}

export const sleep: Effect<"sleep"> = { advance: checkSleep, peek: checkSleep };
