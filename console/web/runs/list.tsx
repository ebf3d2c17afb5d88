/** The filtered list of runs, with the schedules in a second tab. */
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { RunState } from "../../../shared/workflows/client/index.ts";
import type { RunStatus } from "../../server/runs/status.ts";
import type { Me } from "../data/api.ts";
import { type Topic, useQuery } from "../data/live.ts";
import { pathOf, useParam } from "../data/router.ts";
import { Badge, Choices, Empty, Header, Loaded, Search, Table, useNow } from "../ui/elements.tsx";
import { clock, duration, shortId } from "../ui/format.ts";
import { application } from "../extension.ts";
import { Schedules } from "./schedules.tsx";
import { StartRun } from "./start.tsx";
import { costText, stateText, waitText } from "./text.ts";

const MAX_FOLLOWED = 10;
const FILTERS = {
  "": "All",
  "running,waiting": "Active",
  paused: "Paused",
  completed: "Completed",
  failed: "Failed",
  cancelled: "Cancelled",
};

export function RunList({ me }: { me: Me }): VNode {
  const [tab, setTab] = useParam("tab");
  return (
    <>
      <Header title="Runs">
        <Choices label="Show" options={{ "": "Runs", schedules: "Schedules" }} value={tab} onChange={setTab} />
        <StartRun />
      </Header>
      <div class="page">{tab === "schedules" ? <Schedules me={me} /> : <Runs me={me} />}</div>
    </>
  );
}

function Runs({ me }: { me: Me }): VNode {
  const [name, setName] = useParam("q");
  const [state, setState] = useParam("state");
  const [schedule, setSchedule] = useParam("schedule");
  const [cursor, setCursor] = useParam("cursor");
  const filter = {
    search: name || undefined,
    states: state ? (state.split(",") as RunState[]) : undefined,
    schedule: schedule || undefined,
    cursor: cursor || undefined,
  };
  // The topic `runs` reports a change of state, but not the steps that a run takes while it stays `running`.
  const [followed, follow] = useState<Topic[]>([]);
  const live = useQuery("runList", filter, ["runs", "approvals", "agents", ...followed]);
  useEffect(() => {
    const running = live.data?.runs.filter((run) => run.state === "running") ?? [];
    follow(running.slice(0, MAX_FOLLOWED).map(({ runId }) => `run:${runId}` as const));
  }, [live.data]);
  const older = live.data?.cursor;
  const fromFirstPage = (set: typeof setName) => (value: string) => {
    setCursor("");
    set(value);
  };
  return (
    <>
      <StartForm me={me} />
      <div class="row">
        <Search label="Filter by task or name" value={name} onChange={fromFirstPage(setName)} />
        <Choices label="State" options={FILTERS} value={state} onChange={fromFirstPage(setState)} />
        {schedule && (
          <button title="Remove this filter" onClick={() => fromFirstPage(setSchedule)("")}>
            Schedule: {schedule} ✕
          </button>
        )}
        <small>{live.data && `${live.data.total} found`}</small>
      </div>
      <Loaded live={live} needs="run">
        {({ runs }) =>
          runs.length > 0 ? (
            <RunTable runs={runs} me={me} />
          ) : (
            <Empty icon="runs" title={name || state || schedule ? "No runs match" : "No runs yet"}>
              Choose Start run, or use <code>cotal run start review.js</code>.
            </Empty>
          )
        }
      </Loaded>
      <div class="row end">
        {cursor && <button onClick={() => setCursor("")}>Newest</button>}
        {older && <button onClick={() => setCursor(older)}>Older</button>}
      </div>
    </>
  );
}

function RunTable({ runs, me }: { runs: RunStatus[]; me: Me }): VNode {
  const now = useNow();
  return (
    <Table label="Runs" columns={["Workflow", "State", "Detail", "Cost", "Started", "Duration"]}>
      {runs.map((run) => (
        <tr key={run.runId}>
          <td>
            <a class="name" href={pathOf("runs", run.runId)} title={run.task ?? run.name}>
              {run.task ?? run.name}
            </a>{" "}
            <small class="mono">
              {run.task !== undefined && `${run.name} `}
              {run.runId}
            </small>
          </td>
          <td>
            <Badge state={run.continuedAs === undefined ? stateText(run) : "continued"} />
          </td>
          <td class="wide wrap">
            <Detail run={run} me={me} />
          </td>
          <td class={run.usage?.cost ? undefined : "muted"}>
            {run.unread === undefined ? costText(run.usage) : "unknown"}
          </td>
          <td>
            {clock(run.createdAt)} <small class="below">by {run.schedule ?? shortId(run.startedBy, me)}</small>
          </td>
          <td>{duration((run.endedAt ?? now) - run.createdAt)}</td>
        </tr>
      ))}
    </Table>
  );
}

function Detail({ run, me }: { run: RunStatus; me: Me }): VNode | null {
  const { state, error, unread, forkedFrom, parent, continuedAs, cancelledBy, landing } = run;
  const [wait, ...others] = run.waits;
  const reason = wait && `${waitText(wait)}${others.length > 0 ? ` (and ${others.length} more)` : ""}`;
  if (wait?.on === "you") return <div class="needs-you warn">{reason}</div>;
  const text = [
    error && (state === "waiting" ? `Retrying after: ${error.message}` : state !== "running" && error.message),
    unread && `Cannot read this run: ${unread}`,
    reason,
    landing?.text,
    cancelledBy && `Cancelled by ${shortId(cancelledBy, me)}`,
    continuedAs && `Continued as ${continuedAs}`,
    parent && `Child of ${parent.run}`,
    forkedFrom && `Fork of ${forkedFrom.run}`,
  ].find(Boolean);
  return text ? <div title={text}>{text}</div> : null;
}

function StartForm({ me }: { me: Me }): VNode | null {
  const place = application?.useStartPlace(me);
  return place && application ? <application.StartForm place={place} /> : null;
}
