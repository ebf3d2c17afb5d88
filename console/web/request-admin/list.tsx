/** The filtered list of everyone's requests, for the operator. */
import type { VNode } from "preact";
import { noteOf, otherRequester, recipientOf } from "../../../cli/requests/operator/describe.ts";
import type { RequestState } from "../../../shared/requests/contract/requests.ts";
import { type Me, type Result, call } from "../data/api.ts";
import { useLive } from "../data/live.ts";
import { currentUrl, navigate, pathOf } from "../data/router.ts";
import { Badge, Choices, Empty, Header, Loaded, Search, Table, useNow } from "../ui/elements.tsx";
import { clock, duration, shortId } from "../ui/format.ts";
import { parentsFirst } from "./order.ts";
import { stateLabel } from "./tree.tsx";
import type { RequestEntry } from "../../../shared/requests/contract/admin.ts";

const PAGE = 50;
const STATES = {
  "": "All",
  "waiting,working": "Open",
  "failed,expired": "Failed or expired",
  cancelled: "Cancelled",
  "answered,needs-input": "Answered",
};
const AGES = { "15": "Last 15 minutes", "60": "Last hour", "1440": "Last day" };
const NAMES = { role: "Role", agent: "Agent", sender: "Sender", requester: "Requester", thread: "Thread" };

/** Changing a filter returns to the first page. */
export function setParam(name: string, value: string): void {
  const url = new URL(location.href);
  url.searchParams.delete("cursor");
  if (value === "") url.searchParams.delete(name);
  else url.searchParams.set(name, value);
  navigate(url, "replaceState");
}

function readPage(params: URLSearchParams) {
  const [state, minutes, cursor, role, agent, sender, requester, thread] = [
    "state",
    "minutes",
    "cursor",
    ...Object.keys(NAMES),
  ].map((name) => params.get(name) || undefined);
  const states = state?.split(",") as RequestState[] | undefined;
  const createdAfter = minutes === undefined ? undefined : Date.now() - Number(minutes) * 60_000;
  const paging = { limit: PAGE, cursor: cursor === undefined ? undefined : Number(cursor) };
  const args = { states, role, agent, sender, requester, thread, createdAfter, ...paging };
  return call("requestList", args, { topics: ["all-requests"] });
}

export function RequestList({ me }: { me: Me }): VNode {
  const { search, searchParams: params } = currentUrl.use();
  const live = useLive(search, () => readPage(params), ["all-requests"]);
  const older = live.data?.cursor;
  const control = (name: string) => ({
    value: params.get(name) ?? "",
    onChange: (value: string) => setParam(name, value),
  });
  return (
    <>
      <Header title="Requests" detail="From every sender, the most recently changed first">
        <Choices label="State" options={STATES} {...control("state")} />
        <a href={pathOf("requests", "usage")}>Usage</a>
      </Header>
      <div class="page">
        <div class="row request-filters">
          {Object.entries(NAMES).map(([name, label]) => (
            <Search key={name} label={label} {...control(name)} />
          ))}
          <select
            aria-label="Sent"
            value={params.get("minutes") ?? ""}
            onChange={(event) => setParam("minutes", event.currentTarget.value)}
          >
            <option value="">Any time</option>
            {Object.entries(AGES).map(([minutes, label]) => (
              <option key={minutes} value={minutes}>
                {label}
              </option>
            ))}
          </select>
        </div>
        <Loaded live={live}>
          {(page) =>
            page.requests.length > 0 ? (
              <RequestTable page={page} me={me} />
            ) : (
              <NoRequests hasOlder={older !== undefined} />
            )
          }
        </Loaded>
        <div class="row end">
          {params.has("cursor") && <button onClick={() => setParam("cursor", "")}>Newest</button>}
          {older && <button onClick={() => setParam("cursor", String(older))}>Older</button>}
        </div>
      </div>
    </>
  );
}

function NoRequests({ hasOlder }: { hasOlder: boolean }): VNode {
  return (
    <Empty icon="requests" title={hasOlder ? "No recent requests match" : "No requests match"}>
      {hasOlder
        ? "Choose Older to search further."
        : "Names must match exactly. A request is kept for seven days after it ends."}
    </Empty>
  );
}

function RequestTable({ page: { requests, runs }, me }: { page: Result<"requestList">; me: Me }): VNode {
  const now = useNow();
  const nameOf = (address: string): string => shortId(address, me);
  const senderOf = (address: string): VNode | string => {
    const run = runs[address];
    return run === undefined ? nameOf(address) : <a href={pathOf("requests", run.runId)}>run {run.name}</a>;
  };
  const forWhom = (request: RequestEntry): string => {
    const requester = otherRequester(request, nameOf);
    return requester === undefined ? "" : ` for ${requester}`;
  };
  return (
    <Table label="Requests" columns={["To", "State", "Detail", "Sent", "Duration"]}>
      {parentsFirst(requests).map(({ request, depth }) => (
        <tr key={request.id}>
          <td class={depth > 0 ? "request-child" : undefined} style={{ "--depth": depth }}>
            <a class="name" href={pathOf("requests", request.id)}>
              {recipientOf(request, nameOf)}
            </a>{" "}
            <small class="mono">{request.id}</small>
          </td>
          <td>
            <Badge state={stateLabel(request.state)} />
          </td>
          <td class="wide wrap">{noteOf(request) && <div>{noteOf(request)}</div>}</td>
          <td>
            {clock(request.createdAt)}{" "}
            <small class="below">
              by {senderOf(request.sender)}
              {forWhom(request)}
            </small>
          </td>
          <td>{duration((request.endedAt ?? now) - request.createdAt)}</td>
        </tr>
      ))}
    </Table>
  );
}
