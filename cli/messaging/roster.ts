/** Reads the complete roster without opening a session. */
import { createEvents } from "../../shared/client/session/events.ts";
import type { Reads } from "../../shared/client/rpc/reads.ts";
import { readRoster } from "../../shared/client/presence/roster.ts";
import type { RosterEntry } from "../../shared/protocol/chat/presence.ts";

export type Roster = {
  readonly entries: readonly RosterEntry[];
  /** The number of invalid presence records (§6) that were skipped. */
  readonly unreadable: number;
};

export async function readFullRoster(reads: Reads): Promise<Roster> {
  const events = createEvents(undefined);
  const entries = await readRoster(reads, events, Date.now);
  // The counter is exact, whereas `rejected` events are rate-limited.
  return { entries, unreadable: events.stats(0).rejected["presence"] ?? 0 };
}
