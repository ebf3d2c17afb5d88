/** The list of schedules. */
import type { VNode } from "preact";
import type { Me } from "../data/api.ts";
import { useQuery } from "../data/live.ts";
import { pathOf } from "../data/router.ts";
import { Badge, Empty, Loaded, Table, useNow } from "../ui/elements.tsx";
import { clock, shortId } from "../ui/format.ts";
import { scheduleStatus } from "./text.ts";

const COLUMNS = ["Schedule", "State", "Detail", "Next run", "Last run", "Repeats", "By"];

export function Schedules({ me }: { me: Me }): VNode {
  const now = useNow();
  return (
    <Loaded live={useQuery("schedules", {}, ["schedules", "runs"])} needs="run">
      {(schedules) =>
        schedules.length === 0 ? (
          <Empty icon="runs" title="No schedules">
            Create one with <code>cotal run schedule set</code>.
          </Empty>
        ) : (
          <Table label="Schedules" columns={COLUMNS}>
            {schedules.map((each) => {
              const { schedule, nextAt, lastRunId, lastRun, createdBy } = each;
              const { state, detail } = scheduleStatus(each, now);
              return (
                <tr key={`${createdBy} ${schedule}`}>
                  <td>
                    <a href={`/runs?schedule=${encodeURIComponent(schedule)}`}>{schedule}</a> <small>{each.name}</small>
                  </td>
                  <td>
                    <Badge state={state} />
                  </td>
                  <td class="wide wrap">{detail}</td>
                  <td>{nextAt === undefined ? "never" : clock(nextAt)}</td>
                  <td>
                    {lastRunId === undefined ? (
                      "none yet"
                    ) : lastRun === undefined && each.unread === undefined ? (
                      "pruned"
                    ) : (
                      <>
                        <a href={pathOf("runs", lastRunId)}>{lastRun?.state ?? "unknown"}</a>{" "}
                        <small>{lastRun && clock(lastRun.createdAt)}</small>
                      </>
                    )}
                  </td>
                  <td>
                    <code>{each.cron}</code> <small>{each.timeZone}</small>
                  </td>
                  <td>{shortId(createdBy, me)}</td>
                </tr>
              );
            })}
          </Table>
        )
      }
    </Loaded>
  );
}
