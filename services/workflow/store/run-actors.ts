/**
 * Finds out whether an owner has had runs that are no longer stored. A run's actor stays in the ledger for good, so this follows the
 * owner's actors. A process reads them all only for its first question about that owner.
 */
import { LRUCache } from "lru-cache";
import { parseRecordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { isRunActor, runActor } from "../../../shared/identity/rows/runs.ts";
import type { RunTable } from "./run-table.ts";
import type { Store } from "./store.ts";

const PAGE_ROWS = 100;
const MAX_OWNERS = 64;

/** The actors of an owner's runs, as far as `cursor`. */
type Seen = { cursor: number; readonly actors: Set<string> };

/** Whether one of the owner's runs is neither among `runIds` nor open. */
export type HasOtherRuns = (owner: string, runIds: readonly string[]) => Promise<boolean>;

export function followRunActors({ records, nc }: Store, table: RunTable): HasOtherRuns {
  const byOwner = new LRUCache<string, Seen>({ max: MAX_OWNERS });
  /** Saves hashing the same ids for each question. */
  let actorByRun = new Map<string, string>();
  return async (owner, runIds) => {
    actorByRun = new Map(runIds.map((runId) => [runId, actorByRun.get(runId) ?? runActor(runId)]));
    const known = new Set(actorByRun.values());
    // A run may have been started since the runs were listed.
    const isOther = (actor: string): boolean =>
      !known.has(actor) && !table.open().some(({ runId }) => runActor(runId) === actor);
    // A restarted broker may use revisions again.
    const name = `${nc.info?.server_id} ${owner}`;
    const seen = byOwner.get(name) ?? { cursor: 1, actors: new Set() };
    byOwner.set(name, seen);
    for (const actor of seen.actors) if (isOther(actor)) return true;

    const heads = { filter: `lifecycle.${owner}.*`, cursor: seen.cursor, limit: PAGE_ROWS, via: "leader" } as const;
    for await (const { key, seq } of records.rows(heads)) {
      const actor = parseRecordKey(key)?.values.actor ?? "";
      if (isRunActor(actor)) seen.actors.add(actor);
      seen.cursor = Math.max(seen.cursor, seq + 1);
      if (isRunActor(actor) && isOther(actor)) return true;
    }
    return false;
  };
}
