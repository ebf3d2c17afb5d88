/** `cotal task usage`: the totals of requests, tokens and cost, for the operator. */
import type { Command } from "commander";
import { Dimension, TOTALS_RETENTION_DAYS, type TotalsQuery } from "../../../shared/requests/contract/totals.ts";
import { dayOf, firstOfDays, startOfDay } from "../../../shared/requests/totals/days.ts";
import { UsageError, collectList } from "../../core/exit.ts";
import { examples } from "../../core/output/help.ts";
import { oneLine, tableWithHeader } from "../../core/output/text.ts";
import { peerLabels } from "../../messaging/format-peers.ts";
import { type Invocation, handle } from "../../program.ts";
import { withOperator } from "../operator/connection.ts";
import { parseRequester, parseRole } from "../operator/list.ts";
import { FIGURE_COLUMNS, figureCells, isAddress, nameCells, warningsOf } from "./describe.ts";
import { readTotalsReport } from "./read.ts";
import type { TotalsReport } from "./report.ts";

type Options = Partial<Omit<TotalsQuery, "by">> & { readonly by?: readonly string[] };

const DEFAULT_DAYS = 30;

export function addUsageCommand(task: Command): void {
  const command = task
    .command("usage")
    .description(
      `Total the requests, tokens and cost by requester, role or day. Days are in UTC, and are kept for ${TOTALS_RETENTION_DAYS} days. For the operator.`,
    )
    .addHelpText("after", examples("task usage --by day,role", "task usage --from 2027-01-01 --to 2027-01-31 --json"))
    .option("--by <columns>", `group by any of ${Dimension.options.join(", ")} (default: requester)`, collectList)
    .option("--from <day>", `the first day (default: ${DEFAULT_DAYS} days in all)`, dayOption("--from"))
    .option("--to <day>", "the last day (default: today)", dayOption("--to"))
    .option("--requester <actor>", "only the requests for this actor, or this admitted person", parseRequester)
    .option("--role <role>", "only the requests to this role", parseRole);
  handle<Options>(command, showUsage);
}

function dayOption(name: string): (text: string) => string {
  return (text) => {
    if (!Number.isNaN(startOfDay(text))) return text;
    throw new UsageError(`${name} takes a day such as 2027-01-31, not ${JSON.stringify(text)}`);
  };
}

function parseDimensions(names: readonly string[]): Dimension[] {
  const dimensions = Dimension.array().min(1).safeParse(names).data;
  if (dimensions !== undefined) return [...new Set(dimensions)];
  throw new UsageError(`--by takes any of ${Dimension.options.join(", ")}, not ${JSON.stringify(names.join(","))}`);
}

async function showUsage(invocation: Invocation<Options>): Promise<void> {
  const { options, out } = invocation;
  const today = dayOf(Date.now());
  const { requester, role, to = today, from = firstOfDays(DEFAULT_DAYS, to) } = options;
  const by = parseDimensions(options.by ?? ["requester"]);
  const report = await withOperator(invocation, (call) => readTotalsReport(call, { from, to, by, requester, role }));

  const { groups, total, ...scope } = report;
  for (const group of groups) out.item({ kind: "usage", ...group });
  out.item({ kind: "usage-total", ...scope, ...total });
  if (groups.length === 0) out.lines(`No requests match from ${from} to ${to} (UTC).`);
  else for (const line of tableOf(report, by)) out.lines(line);
  for (const warning of warningsOf(report)) out.note(warning);
  const firstKept = firstOfDays(TOTALS_RETENTION_DAYS, today);
  if (from < firstKept) out.note(`The totals of the days before ${firstKept} are no longer kept.`);
}

function tableOf({ from, to, groups, total }: TotalsReport, by: readonly Dimension[]): string[] {
  const addresses = groups.flatMap(({ requester = "", agent = "" }) => [requester, agent]).filter(isAddress);
  const { label, footer } = peerLabels(addresses, undefined);
  const rows = [
    ...groups.map((group) => [...nameCells(group, by, (id) => label({ id })), ...figureCells(group)]),
    [...by.map((_, column) => (column === 0 ? "(total)" : "")), ...figureCells(total)],
  ];
  const table = tableWithHeader(
    [...by, ...FIGURE_COLUMNS],
    rows.map((cells) => cells.map((cell) => oneLine(cell))),
  );
  return [`From ${from} to ${to} (UTC)`, "", ...table, ...footer];
}
