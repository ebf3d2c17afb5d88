/**
 * `wait(down(agent))`: watches the row that reserves the agent's name. A run never reuses a name, so that row tracks
 * this one agent, and the reason is never the standard's `superseded`.
 */
import { NameRow, nameKey } from "../../../../shared/agents/rows.ts";
import { leaderLast } from "../../../../shared/core/broker/storage/leader.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { watchRows } from "../../store/store.ts";
import type { EffectContext } from "../effect.ts";
import type { Observation } from "./types.ts";

export async function observeDown({ host, admission, row }: EffectContext, agent: string): Promise<Observation> {
  const watch = watchRows(host.store.records, nameKey(admission.identity.owner, agent), 0);
  const stored = await leaderLast(host.store.nc, watch.stream, watch.filter);
  if (stored === undefined) return { kind: "not-yet", wake: { watches: [watch] } };

  const { state } = NameRow.parse(parseJson(stored.data));
  const isDown = state === "draining" || state === "released";
  if (!isDown) return { kind: "not-yet", wake: { watches: [{ ...watch, after: stored.seq }] } };

  // Before revision 1, the result had no reason.
  const reason = row.revision ? { reason: "lapsed" } : {};
  return { kind: "happened", result: { agent, ...reason, at: stored.timeMs } };
}
