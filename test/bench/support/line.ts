/**
 * A machine-readable benchmark result: `bench, metric, value, unit, bare, ratio, n, range, bareRange`.
 *
 * Invariants
 * 1. `value` and `bare` are medians over the same number of rounds, and `ratio` is value / bare. `bare` and `ratio` are
 *    null if there is no baseline.
 * 2. A result has exactly these fields. Remarks appear only in the table.
 */

export type BenchLine = {
  readonly bench: string;
  readonly metric: string;
  readonly value: number;
  readonly unit: string;
  readonly bare: number | null;
  readonly ratio: number | null;
  /** Rounds that each median is taken over. */
  readonly n: number;
  readonly range: Range;
  readonly bareRange: Range;
};

/** The lowest and the highest round. Null without several rounds. */
type Range = readonly [number, number] | null;

/** A metric's unit and explanatory notes. */
export type Metric = {
  readonly metric: string;
  readonly unit: string;
  readonly aim?: string;
  /** Describes the baseline and why it may differ from familiar figures. */
  readonly note?: string;
};

/** Receives a finished result. */
export type Report = (line: BenchLine, about: Metric) => void;

export function benchLine(
  bench: string,
  { metric, unit }: Metric,
  ours: readonly number[],
  bare: readonly number[] = [],
): BenchLine {
  const value = median(ours);
  const beside = bare.length === 0 ? null : median(bare);
  const ratio = beside === null || beside === 0 ? null : rounded(value / beside);
  return {
    bench,
    metric,
    value: rounded(value),
    unit,
    bare: beside === null ? null : rounded(beside),
    ratio,
    n: ours.length,
    range: rangeOf(ours),
    bareRange: rangeOf(bare),
  };
}

const rangeOf = (values: readonly number[]): Range =>
  values.length < 2 ? null : [rounded(percentile(values, 0)), rounded(percentile(values, 1))];

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = sorted.length / 2;
  const high = sorted[Math.floor(middle)];
  if (high === undefined) throw new Error("a median of nothing");
  return Number.isInteger(middle) ? ((sorted[middle - 1] ?? high) + high) / 2 : high;
}

/** Nearest-rank percentile, with `share` from 0 to 1. */
export function percentile(values: readonly number[], share: number): number {
  const sorted = values.toSorted((a, b) => a - b);
  const found = sorted[Math.max(0, Math.ceil(share * sorted.length) - 1)];
  if (found === undefined) throw new Error("a percentile of nothing");
  return found;
}

/** Rounds to four significant digits, or to an integer for large values. */
function rounded(value: number): number {
  return value >= 1000 ? Math.round(value) : Number(value.toPrecision(4));
}

const COLUMNS = [7, 22, 10, 6, 10, 7, 3] as const;
export const TABLE_HEAD = cells(["bench", "metric", "value", "unit", "bare", "ratio", "n"]);

export function tableRow(line: BenchLine, { aim, note }: Metric): string {
  const { bench, metric, value, unit, bare, ratio, n, range, bareRange } = line;
  const row = cells([bench, metric, value, unit, bare ?? "-", ratio?.toFixed(2) ?? "-", n].map(String));
  const ranges = range === null ? "" : `(${range.join(" to ")}${bareRange ? `; bare ${bareRange.join(" to ")}` : ""})`;
  const remarks = [ranges, aim === undefined ? "" : `aim ${aim}`, note ?? ""].filter((text) => text !== "");
  return [row, ...remarks].join("  ");
}

function cells(texts: readonly string[]): string {
  return texts.map((text, at) => (at < 2 ? text.padEnd(COLUMNS[at] ?? 0) : text.padStart(COLUMNS[at] ?? 0))).join(" ");
}
