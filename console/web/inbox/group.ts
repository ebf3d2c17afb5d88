/** Shows the failures of one schedule as one row. */
import type { Concern } from "../../server/api/inbox.ts";

/** `keys` has the key of each concern that the row stands for. */
export type ConcernRow = Concern & { readonly keys: readonly string[] };

/** `concerns` has the latest first. */
export function groupConcerns(concerns: readonly Concern[]): ConcernRow[] {
  const groups = Map.groupBy(concerns, ({ key, schedule, hasEnded }) =>
    schedule !== undefined && hasEnded ? `${schedule.owner} ${schedule.name}` : key,
  );
  return [...groups.values()].map((group) => {
    const row = { ...(group[0] as Concern), keys: group.map(({ key }) => key) };
    if (group.length === 1) return row;
    const detail = `${group.length} runs went wrong. The latest: ${row.detail ?? row.state}`;
    return { ...row, name: `Schedule ${row.schedule?.name}`, detail };
  });
}
