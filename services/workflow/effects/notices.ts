/**
 * `notify`: stores notices for agents. A notice is added to the prompt of the agent's next turn, which "carries" it.
 *
 * The journal decides which turn carries which notice, so a repeated turn has the same prompt. The notice records
 * (§14) mirror that for other readers.
 */
import { z } from "zod";
import { keyOf, withAncestors } from "../../../shared/workflows/language/engine/journal.ts";
import type { JournalEntry } from "../../../shared/workflows/language/types.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { derivedId } from "../../../shared/checkpoints/rows.ts";
import { runRecordKey } from "../../../shared/workflows/rows/records.ts";
import { type Effect, type EffectContext, succeeded } from "./effect.ts";

/** Further notices wait for the following turn. */
const MAX_PER_TURN = 32;

/** Recorded with a `notify` step. */
const RecordedNotify = z.object({ requestId: z.string(), agents: z.array(z.string()), text: z.string() });
const Notice = z.object({ id: z.string(), text: z.string() });
type Notice = z.infer<typeof Notice>;
/** Recorded with a `turn` or `ask` step. */
export const RecordedNotices = z.object({ notices: z.array(Notice) });

const noticeKey = (runId: string, agent: string, id: string, half: "spec" | "status"): string =>
  runRecordKey("notice", runId, derivedId({ agent }), id, half);

export const notify: Effect<"notify"> = {
  prepare: async (_, { requestId, input }) => ({ requestId, agents: input.agents, text: JSON.stringify(input.fact) }),
  advance: async ({ host, row: { runId } }, { requestId, key, startedAt, input: { agents, fact } }) => {
    for (const addressee of agents) {
      const spec = { v: 1, run: runId, step: key, addressee, fact, at: startedAt };
      await host.store.records.tryCreate(
        noticeKey(runId, addressee, derivedId({ requestId, addressee }), "spec"),
        spec,
      );
    }
    return succeeded(null);
  },
};

/** The notices that no turn has carried yet. `step` is the key of the `notify` step. */
export function undeliveredNotices(entries: readonly JournalEntry[]): (Notice & { agent: string; step: string })[] {
  const notices = new Map<string, Notice & { agent: string; step: string }>();
  // A fork spawns its agents again under new names. This maps each name in the original run to the new one.
  const respawned = new Map<unknown, string>();
  for (const entry of entries) {
    const { kind, status, external, inherited, result, withdrawn } = entry;
    if (withdrawn !== undefined) {
      for (const { id, step } of notices.values())
        if (withAncestors(step).some((path) => withdrawn.includes(path))) notices.delete(id);
    } else if (kind === "turn" || kind === "ask") {
      for (const { id } of RecordedNotices.safeParse(external).data?.notices ?? []) notices.delete(id);
    } else if (kind === "notify" && status === "ok") {
      const { requestId, agents, text } = RecordedNotify.parse(external);
      for (const agent of agents) {
        const id = derivedId({ requestId, addressee: agent });
        notices.set(id, { id, text, agent, step: keyOf(entry) });
      }
    } else if (isObject(inherited?.result) && isObject(result) && typeof result["agent"] === "string") {
      respawned.set(inherited.result["agent"], result["agent"]);
    }
  }
  return [...notices.values()].map((notice) => ({ ...notice, agent: respawned.get(notice.agent) ?? notice.agent }));
}

export const noticesFor = ({ entries }: EffectContext, agent: string): Notice[] =>
  undeliveredNotices(entries)
    .filter((notice) => notice.agent === agent)
    .slice(0, MAX_PER_TURN)
    .map(({ id, text }) => ({ id, text }));

/** Records that the step with the key `by` carried the notice `id`. */
export async function markConsumed({ host, row }: EffectContext, agent: string, id: string, by: string): Promise<void> {
  const { records } = host.store;
  const spec = await records.read(noticeKey(row.runId, agent, id, "spec"), z.unknown());
  if (spec === undefined) return;
  const status = { v: 1, consumedAt: host.now(), by, observedSpecRevision: spec.revision };
  await records.tryCreate(noticeKey(row.runId, agent, id, "status"), status);
}
