/** The timeout of a `wait(replied(agent))` in the standard language. The engine ends the wait when a turn finishes. */
import { type JournalEntry, foldJournal } from "../../../shared/workflows/language/index.ts";
import type { EffectRequest } from "../../../shared/workflows/language/types.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { EndpointName } from "../../../shared/endpoints/contract/wire/names.ts";
import { type Effect, type EffectContext, type Progress, succeeded, waiting } from "./effect.ts";
import { readGoal } from "./goals.ts";
import { recordedParticipant } from "./participant.ts";
import { chatPosition } from "./wait/start-position.ts";

const RECHECK_MS = 100;

export const turnWait: Effect<"wait"> = {
  prepare: async (run) => ({ after: await chatPosition(run) }),
  advance: checkTimeout,
  peek: checkTimeout,
};

async function checkTimeout(run: EffectContext, { dueAt, input: { event } }: EffectRequest<"wait">): Promise<Progress> {
  if (dueAt === undefined || run.host.now() < dueAt) return waiting({ at: dueAt });
  const agent = "agent" in event && event.agent;
  for (const entry of foldJournal(run.entries).values()) {
    const { kind, state, external } = entry;
    if (kind !== "turn" || state !== "pending" || !isObject(external) || external["agent"] !== agent) continue;
    // After an outage, a turn that ended in time may not be in the journal yet.
    if ((await endOf(run, entry)) <= dueAt) return waiting({ at: run.host.now() + RECHECK_MS });
  }
  return succeeded(null, dueAt);
}

async function endOf(run: EffectContext, { requestId = "", external }: JournalEntry): Promise<number> {
  if (recordedParticipant(external)) return (await run.host.checkpoints.get(requestId))?.settledAt ?? Infinity;
  const goal = await readGoal(run, { endpoint: EndpointName.Manager, requestId });
  return goal?.status === "ended" ? goal.at : Infinity;
}
