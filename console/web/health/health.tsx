/** Daemons, doctor findings, the health of roles, backlogs and role queues. */
import type { VNode } from "preact";
import type { TierPending } from "../../../shared/messaging/contract/delivery-status-shapes.ts";
import type { Me, Result } from "../data/api.ts";
import { useQuery } from "../data/live.ts";
import { Badge, Header, Loaded, Table } from "../ui/elements.tsx";
import { capitalise, clock, shortId } from "../ui/format.ts";
import { RequestFigures } from "./request-figures.tsx";

const KINDS = { dm: "Direct messages", durable: "Channel messages", role: "Requests" };

export function Health({ me }: { me: Me }): VNode {
  const daemons = useQuery("daemons", {}, ["daemons"]);
  const doctor = useQuery("doctor", {}, ["health", ...(me.isOperator ? (["request-problems"] as const) : [])]);
  return (
    <>
      <Header
        title="Health"
        detail={
          doctor.data?.isOperator === false && "Limited to your own permissions. The operator sees the whole space."
        }
      />
      <div class="page" role="group" aria-label="Health" tabIndex={0}>
        <h2>Daemons</h2>
        <Loaded live={daemons}>{(data) => <Daemons {...data} isStale={daemons.error !== undefined} me={me} />}</Loaded>
        <h2>Doctor</h2>
        <Loaded live={doctor}>{({ report }) => <Report report={report} me={me} />}</Loaded>
      </div>
    </>
  );
}

function Daemons({
  daemons,
  omitted,
  hasRegistry,
  isStale,
  me,
}: Result<"daemons"> & { isStale: boolean; me: Me }): VNode {
  return (
    <>
      <div class="tiles">
        <Tile name="broker" state={me.isConnected ? "up" : "down"} detail="NATS" />
        {daemons.map(({ name, state, instances }) => (
          <Tile
            key={name}
            name={name}
            state={isStale ? "unknown" : state}
            detail={instances === undefined ? "" : `${instances} registered`}
          />
        ))}
      </div>
      {!hasRegistry && <p class="notice warn">The registry cannot be read, so this list may be incomplete.</p>}
      {omitted > 0 && <p class="muted">{omitted} more endpoints are not shown. List them with cotal endpoints.</p>}
    </>
  );
}

function Tile({ name, state, detail }: { name: string; state: string; detail: string }): VNode {
  return (
    <div class="card">
      <strong>{name}</strong>
      <div class="row">
        <small class="grow">{detail}</small>
        <Badge state={state} />
      </div>
    </div>
  );
}

function Report({
  report: { findings, checked, skipped = [], requests, members, queues = [] },
  me,
}: Pick<Result<"doctor">, "report"> & { me: Me }): VNode {
  const backlogs = members.flatMap(({ owner, actor, tiers }) =>
    tiers.filter(({ tier }) => tier !== "role").map((queue) => ({ name: shortId(`${owner}.${actor}`, me), queue })),
  );
  const isComplete = skipped.length === 0;
  return (
    <>
      {findings.length === 0 && isComplete && <p class="notice good">No problems found.</p>}
      {!isComplete && <p class="notice">This is not a check of the whole space. Not checked: {skipped.join(", ")}.</p>}
      {findings.map(({ level, check, message, next }) => (
        <div class="card finding">
          <div class="row">
            <Badge state={level} />
            <strong>{capitalise(check)}</strong>
          </div>
          <p>{message}</p>
          <p class="muted">Next: {next}</p>
        </div>
      ))}
      <p class="muted checked">Checked: {checked.join(", ") || "nothing"}.</p>
      {requests !== undefined && <RequestFigures health={requests} me={me} />}
      {me.auth === "open" ? (
        <p class="muted">An open space does not report backlogs or role queues.</p>
      ) : (
        <>
          <Queues title="Backlogs" rows={backlogs} empty="No messages are waiting to be handled." />
          <Queues
            title="Role queues"
            rows={queues.map((queue) => ({ name: queue.role ?? "", queue }))}
            empty="No requests are queued. Send one with cotal ask."
          />
        </>
      )}
    </>
  );
}

function Queues({
  title,
  rows,
  empty,
}: {
  title: string;
  rows: { name: string; queue: TierPending }[];
  empty: string;
}): VNode {
  // `missing`: the queue has no consumer. `handed`: messages that were delivered but not yet acknowledged.
  const waiting = rows.filter(({ queue }) => queue.state === "missing" || queue.waiting + queue.handed > 0);
  return (
    <>
      <h2>{title}</h2>
      {waiting.length === 0 ? (
        <p class="card muted">{empty}</p>
      ) : (
        <Table label={title} columns={["For", "Kind", "Waiting", "In progress", "Oldest"]}>
          {waiting.map(({ name, queue }) => (
            <tr>
              <td>{name}</td>
              <td class="wide">{KINDS[queue.tier]}</td>
              {queue.state === "missing" ? (
                <>
                  <td>{queue.stored}</td>
                  <td colSpan={2}>Nobody can receive these</td>
                </>
              ) : (
                <>
                  <td>{queue.waiting}</td>
                  <td>{queue.handed}</td>
                  <td>{queue.oldestAt === undefined ? "–" : clock(queue.oldestAt)}</td>
                </>
              )}
            </tr>
          ))}
        </Table>
      )}
    </>
  );
}
