/** The figures of each role, agent and publication that has had requests in the last hour. */
import type { VNode } from "preact";
import type { RequestHealth, SubjectHealth } from "../../../shared/messaging/contract/request-health.ts";
import { Table } from "../ui/elements.tsx";
import { capitalise, duration, money } from "../ui/format.ts";

const TITLE = "Roles, agents and publications";
const COLUMNS = ["For", "Failed", "Waiting", "Working", "Per minute", "In the queue", "To the answer", "Cost"];

export function RequestFigures({ health: { subjects, omitted } }: { health: RequestHealth }): VNode {
  return (
    <>
      <h2>{TITLE}</h2>
      {subjects.length === 0 ? (
        <p class="card muted">No request is open, or has ended in the last hour.</p>
      ) : (
        <>
          <Table label={TITLE} columns={COLUMNS}>
            {subjects.map((subject) => (
              <Row key={`${subject.kind} ${subject.name}`} subject={subject} />
            ))}
          </Table>
          <p class="muted">
            The figures cover up to 100 of each one's latest results in the last hour. Times are medians.
            {omitted.subjects > 0 && ` ${omitted.subjects} more are not shown.`}
          </p>
        </>
      )}
    </>
  );
}

const time = (ms: number | undefined): string => (ms === undefined ? "–" : duration(ms));

function Row({ subject }: { subject: SubjectHealth }): VNode {
  const { kind, name, latest, waiting, working, perMinute, medianQueueMs, medianAnswerMs, costs } = subject;
  return (
    <tr>
      <td>{`${capitalise(kind)} ${name}`}</td>
      <td class="wide">{`${latest.failed} of ${latest.count}`}</td>
      <td>{waiting}</td>
      <td>{working}</td>
      <td>{perMinute.toFixed(1)}</td>
      <td>{time(medianQueueMs)}</td>
      <td>{time(medianAnswerMs)}</td>
      <td>{costs.map(money).join(", ") || "–"}</td>
    </tr>
  );
}
