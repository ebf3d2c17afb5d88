/** The filtered list of everyone's requests, for the operator. */
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { SendingRun } from "../../../cli/console/operator-messages.ts";
import { type NameOf, noteOf, otherRequester, recipientOf } from "../../../cli/requests/operator/describe.ts";
import type { RequestState } from "../../../shared/requests/contract/requests.ts";
import { type Me, type Result, call } from "../data/api.ts";
import { useLive } from "../data/live.ts";
import { currentUrl, navigate, pathOf } from "../data/router.ts";
import { Badge, Choices, Empty, Header, Loaded, Search, Table, useNow } from "../ui/elements.tsx";
import { capitalise, clock, duration, shortId } from "../ui/format.ts";
import { callerIn, requesterPath, threadLink } from "./customer.ts";
import { EraseCustomerButton } from "./erase-customer.tsx";
import { type Erasure, ErasureReport } from "./erase.tsx";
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

/** A link can ask for other states, which must then be visible. */
const stateOptions = (chosen: string): Record<string, string> =>
  Object.hasOwn(STATES, chosen) ? STATES : { ...STATES, [chosen]: capitalise(chosen.replaceAll(",", ", ")) };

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
  const args = { states, role, agent, sender, requester, thread, createdAfter, withPreviews: true, ...paging };
  return call("requestList", args, { topics: ["all-requests"] });
}

export function RequestList({ me }: { me: Me }): VNode {
  const { search, searchParams: params } = currentUrl.use();
  const live = useLive(search, () => readPage(params), ["all-requests"]);
  const [erasure, setErasure] = useState<Erasure>();
  const older = live.data?.cursor;
  const [sender, requester, thread] = ["sender", "requester", "thread"].map((name) => params.get(name) || undefined);
  const caller = callerIn(live.data?.requests ?? [], { sender, requester, thread });
  const control = (name: string) => ({
    value: params.get(name) ?? "",
    onChange: (value: string) => setParam(name, value),
  });
  return (
    <>
      <Header title="Requests" detail="The latest change first">
        <Choices label="State" options={stateOptions(params.get("state") ?? "")} {...control("state")} />
        <a href={pathOf("requests", "usage")}>Usage</a>
        <EraseCustomerButton caller={caller} thread={thread} me={me} onErased={setErasure} />
      </Header>
      <div class="page">
        {erasure && <ErasureReport erasure={erasure} />}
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
              <NoRequests hasOlder={older !== undefined} isFiltered={params.size > 0} />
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

function NoRequests({ hasOlder, isFiltered }: { hasOlder: boolean; isFiltered: boolean }): VNode {
  if (!hasOlder && !isFiltered)
    return (
      <Empty icon="requests" title="No requests yet">
        Ask a role in the inbox, or with <code>cotal ask</code>. A request is kept for seven days after it ends.
      </Empty>
    );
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
  return (
    <Table label="Requests" columns={["To", "State", "Text", "From", "Sent"]}>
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
          <TextCell request={request} isNested={depth > 0} />
          <OriginCell request={request} run={runs[request.sender]} nameOf={nameOf} />
          <td>
            {clock(request.createdAt)}{" "}
            <small class="below">
              {request.endedAt === undefined ? "open for" : "took"}{" "}
              {duration((request.endedAt ?? now) - request.createdAt)}
            </small>
          </td>
        </tr>
      ))}
    </Table>
  );
}

function TextCell({ request, isNested }: { request: RequestEntry; isNested: boolean }): VNode {
  const { preview } = request;
  // The indentation already shows that it is a child.
  const note = noteOf(isNested ? { ...request, parent: undefined } : request);
  return (
    <td class="wide wrap">
      {preview && (
        <div>
          {preview.of === "answer" && <span class="muted">Answer: </span>}
          <bdi>{preview.text}</bdi>
        </div>
      )}
      {note && <div class="muted">{note}</div>}
    </td>
  );
}

type OriginProps = { request: RequestEntry; run: SendingRun | undefined; nameOf: NameOf };

function OriginCell({ request, run, nameOf }: OriginProps): VNode {
  const { sender, requester = sender } = request;
  const thread = threadLink(request);
  const requesterName = otherRequester(request, nameOf) ?? nameOf(sender);
  return (
    <td class="request-origin">
      <div class="clip">
        {run && <a href={pathOf("requests", run.runId)}>run {run.name}</a>}
        {requester !== sender && `${run ? "" : nameOf(sender)} for `}
        {(requester !== sender || run === undefined) && (
          <a href={requesterPath(request)} title={requesterName}>
            <bdi>{requesterName}</bdi>
          </a>
        )}
      </div>
      {thread && (
        <small class="below clip">
          Thread{" "}
          <a href={thread.path} title={thread.name}>
            <bdi>{thread.name}</bdi>
          </a>
        </small>
      )}
    </td>
  );
}
