/** Shows the failures of one schedule as one row. */
import type { Concern } from "../../server/api/inbox.ts";

/** The ended runs of a schedule have the same. */
export const groupKey = ({ key, schedule, hasEnded }: Pick<Concern, "key" | "schedule" | "hasEnded">): string =>
  schedule !== undefined && hasEnded ? `${schedule.owner} ${schedule.name}` : key;

/** `concerns` has the latest first, and a row is the latest of its group. */
export function groupConcerns(concerns: readonly Concern[]): Concern[] {
  return [...Map.groupBy(concerns, groupKey).values()].map((group) => {
    const row = group[0] as Concern;
    if (group.length === 1) return row;
    const detail = `${group.length} runs went wrong. The latest: ${row.detail ?? row.state}`;
    return { ...row, name: `Schedule ${row.schedule?.name}`, detail };
  });
}
