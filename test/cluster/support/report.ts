/** Describes a fault test's history for a person. */
import { faultName } from "./faults.ts";
import { type History, eventsOf, faultPeriods, operationsOf } from "./history.ts";
import { kindsOf, longestRequest, longestStandstill, measuredSpanOf } from "./progress.ts";

const NAME_WIDTH = 32;

export function reportOf(history: History): string {
  if (faultPeriods(history).length === 0) return totals(history);
  const standstills = table(history, "Longest standstill (s)", longestStandstill);
  const requests = table(history, "Longest single request (s)", longestRequest);
  return [standstills, requests, totals(history)].join("\n\n");
}

function table(history: History, title: string, measure: typeof longestStandstill): string {
  const operations = operationsOf(history);
  const kinds = kindsOf(operations);
  const heads = kinds.map((kind) => kind.padStart(3));
  const rows = faultPeriods(history).map((period) => {
    const seconds = kinds.map((kind) => Math.round(measure(operations, kind, measuredSpanOf(period)) / 1000));
    const cells = seconds.map((value, index) => String(value).padStart(heads[index]?.length ?? 0));
    return [`${faultName(period.fault)} (${period.machine})`.padEnd(NAME_WIDTH), ...cells].join(" ");
  });
  return [[title.padEnd(NAME_WIDTH), ...heads].join(" "), ...rows].join("\n");
}

function totals(history: History): string {
  const runs = operationsOf(history).filter(({ kind }) => kind === "run" || kind === "slow-run");
  const counts = {
    faults: eventsOf(history, "fault"),
    requests: eventsOf(history, "begun"),
    succeeded: eventsOf(history, "succeeded"),
    failed: eventsOf(history, "failed"),
    "read back": eventsOf(history, "read-back"),
    runs,
    "slow runs": runs.filter(({ kind }) => kind === "slow-run"),
    "runs with an unknown outcome": runs.filter(({ failed }) => failed?.outcome === "unknown"),
    takeovers: eventsOf(history, "takeover"),
    "returns to a sleeping inbox": eventsOf(history, "asleep"),
    revocations: eventsOf(history, "revoked"),
    "failed attempts at access": eventsOf(history, "access").filter(({ isAllowed }) => !isAllowed),
  };
  return Object.entries(counts)
    .map(([name, { length }]) => `${name}: ${length}`)
    .join(", ");
}
