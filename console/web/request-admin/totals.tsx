/** The totals of everyone's requests, tokens and cost, for the operator. */
import type { VNode } from "preact";
import { FIGURE_COLUMNS, figureCells, nameCells, warningsOf } from "../../../cli/requests/totals/describe.ts";
import type { Dimension } from "../../../shared/requests/contract/totals.ts";
import { dayOf, firstOfDays } from "../../../shared/requests/totals/days.ts";
import type { Me, Result } from "../data/api.ts";
import { refresh, useQuery } from "../data/live.ts";
import { currentUrl, pathOf } from "../data/router.ts";
import { Choices, Empty, Header, Loaded, Search, Table } from "../ui/elements.tsx";
import { capitalise, shortId } from "../ui/format.ts";
import { saveFile } from "../ui/save-file.ts";
import { setParam } from "./list.tsx";

type Report = Result<"requestTotals">;

const DIMENSIONS: Record<Dimension, string> = { requester: "By requester", role: "By role", day: "By day" };
const DEFAULT_DAYS = 30;
const MAX_ROWS = 500;

export function RequestTotals({ me }: { me: Me }): VNode {
  const { searchParams: params } = currentUrl.use();
  const param = (name: string): string | undefined => params.get(name) || undefined;
  const by = (param("by") ?? "requester") as Dimension;
  const today = dayOf(Date.now());
  const to = param("to") ?? today;
  const from = param("from") ?? firstOfDays(DEFAULT_DAYS, today);
  const live = useQuery(
    "requestTotals",
    { from, to, by: [by], requester: param("requester"), role: param("role") },
    [],
  );
  const { data } = live;
  const hasNames = params.has("requester") || params.has("role");
  return (
    <>
      <Header title="Usage" detail="Requests, tokens and cost. Days are in UTC.">
        <Choices label="Group" options={DIMENSIONS} value={by} onChange={(value) => setParam("by", value)} />
        <a href={pathOf("requests")}>All requests</a>
      </Header>
      <div class="page">
        <div class="row request-filters">
          <Search
            label="Requester"
            value={param("requester") ?? ""}
            onChange={(value) => setParam("requester", value)}
          />
          <Search label="Role" value={param("role") ?? ""} onChange={(value) => setParam("role", value)} />
          <DayInput label="First day" name="from" value={from} />
          <DayInput label="Last day" name="to" value={to} />
          <button onClick={refresh}>Refresh</button>
          <button disabled={data === undefined} onClick={() => data && download(data)}>
            Download JSON
          </button>
        </div>
        <Loaded live={live}>{(report) => <TotalsTable report={report} by={by} hasNames={hasNames} me={me} />}</Loaded>
      </div>
    </>
  );
}

function DayInput({ label, name, value }: { label: string; name: string; value: string }): VNode {
  return (
    <input
      type="date"
      aria-label={label}
      value={value}
      onChange={(event) => setParam(name, event.currentTarget.value)}
    />
  );
}

function TotalsTable({
  report,
  by,
  hasNames,
  me,
}: {
  report: Report;
  by: Dimension;
  hasNames: boolean;
  me: Me;
}): VNode {
  const { groups, total } = report;
  const rows = [
    ["Total", ...figureCells(total)],
    ...groups
      .slice(0, MAX_ROWS)
      .map((group) => [...nameCells(group, [by], (id) => shortId(id, me)), ...figureCells(group)]),
  ];
  return (
    <>
      {warningsOf(report).map((warning) => (
        <p key={warning} class="notice warn">
          {warning}
        </p>
      ))}
      {groups.length === 0 ? (
        <Empty icon="requests" title={hasNames ? "No requests match" : "No requests on these days"}>
          {hasNames ? "Names must match exactly." : "Each request's tokens and cost are added up here."}
        </Empty>
      ) : (
        <Table label="Usage" columns={[by, ...FIGURE_COLUMNS].map(capitalise)}>
          {rows.map((cells, row) => (
            <tr key={row}>
              {cells.map((cell, column) => (
                <td key={column} class={column === 1 ? "named" : undefined}>
                  {row === 0 ? <strong>{cell}</strong> : cell}
                </td>
              ))}
            </tr>
          ))}
        </Table>
      )}
      {groups.length > MAX_ROWS && (
        <p class="muted">
          These are the {MAX_ROWS} of {groups.length} with the most tokens. The total and the JSON include all.
        </p>
      )}
    </>
  );
}

function download(report: Report): void {
  saveFile(`usage-${report.from}-${report.to}.json`, JSON.stringify(report, undefined, 2));
}
