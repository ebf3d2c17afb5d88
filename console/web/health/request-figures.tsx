/** The figures of each role, agent and publication that has had requests in the last hour. */
import { Fragment, type VNode } from "preact";
import type { RequestHealth, SubjectHealth } from "../../../shared/requests/contract/health.ts";
import type { Me } from "../data/api.ts";
import { ProblemBadge, Table } from "../ui/elements.tsx";
import { capitalise, duration, money, shortId } from "../ui/format.ts";

const TITLE = "Roles, agents and publications";
const COLUMNS = ["For", "Failed", "Waiting", "Working", "Per minute", "In the queue", "To the answer", "Cost"];

/** Each new version of a role's holder has a new name, and would otherwise leave a row behind. */
const isShown = ({ isRetired, problems, waiting, working }: SubjectHealth): boolean =>
  isRetired !== true || problems.length + waiting + working > 0;

export function RequestFigures({ health, me }: { health: RequestHealth; me: Me }): VNode {
  const { omitted } = health;
  const subjects = health.subjects.filter(isShown);
  const retired = health.subjects.length - subjects.length;
  return (
    <>
      <h2>{TITLE}</h2>
      {subjects.length === 0 ? (
        <p class="card muted">
          No request is open, or has ended in the last hour{retired > 0 && ", except at retired agents"}.
        </p>
      ) : (
        <>
          <Table label={TITLE} columns={COLUMNS}>
            {subjects.map((subject) => (
              <Row key={`${subject.kind} ${subject.name}`} subject={subject} me={me} />
            ))}
          </Table>
          <p class="muted">
            The figures cover up to 100 of each one's latest results in the last hour. Times are medians.
            {retired > 0 && " Retired agents are left out."}
            {omitted.subjects > 0 && ` ${omitted.subjects} more are not shown.`}
          </p>
        </>
      )}
    </>
  );
}

const time = (ms: number | undefined): string => (ms === undefined ? "–" : duration(ms));

function Row({ subject, me }: { subject: SubjectHealth; me: Me }): VNode {
  const { kind, name, problems, latest, waiting, working, perMinute, medianQueueMs, medianAnswerMs, costs } = subject;
  return (
    <tr>
      <td>
        {`${capitalise(kind)} ${kind === "agent" ? shortId(name, me) : name}`}
        {problems.map((problem) => (
          <Fragment key={problem}>
            {" "}
            <ProblemBadge state={problem} />
          </Fragment>
        ))}
        {subject.hasNoHolder && <small class="below">Nobody has this role</small>}
      </td>
      <td class="wide named">
        {problems.includes("failing") ? (
          <span class="badge bad">{`${subject.deciding.failed} of the latest ${subject.deciding.count}`}</span>
        ) : (
          `${latest.failed} of ${latest.count}`
        )}
      </td>
      <td>{waiting}</td>
      <td>{working}</td>
      <td>{perMinute.toFixed(1)}</td>
      <td>{time(medianQueueMs)}</td>
      <td>{time(medianAnswerMs)}</td>
      <td>{costs.map(money).join(", ") || "–"}</td>
    </tr>
  );
}
