/** Reads the complete roster without opening a session. */
import { createEvents } from "../../shared/messaging/client/events.ts";
import type { Reads } from "../../shared/messaging/client/reads.ts";
import { readRoster } from "../../shared/messaging/client/presence/roster.ts";
import type { RosterEntry } from "../../shared/messaging/contract/presence.ts";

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
