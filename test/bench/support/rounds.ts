/** Alternates the sides of a benchmark so that background load affects them equally. */
import { type BenchLine, type Metric, type Report, benchLine } from "./line.ts";

export type Both<T> = { readonly ours: readonly T[]; readonly bare: readonly T[] };

export const isFull = process.argv.includes("--full");

/** Chooses between the size of a default run, which must end within ten minutes, and that of a run with `--full`. */
export const sized = <T>(usual: T, full: T): T => (isFull ? full : usual);

const shorten = (_: string, value: unknown): unknown => {
  if (typeof value === "number") return Number(value.toPrecision(4));
  return Array.isArray(value) && value.length > 10 ? `${value.length} samples` : value;
};

/** Prints a finished round on standard error. Round 0 is the warm-up. */
export function printRound(round: number, rounds: number, result: unknown): void {
  console.error(`${round === 0 ? "warm-up" : `round ${round} of ${rounds}`}: ${JSON.stringify(result, shorten)}`);
}

/** Runs each side `rounds` times after a discarded warm-up round, alternating which goes first. */
export async function inTurn<T>(rounds: number, ours: () => Promise<T>, bare: () => Promise<T>): Promise<Both<T>> {
  const results = { ours: [] as T[], bare: [] as T[] };
  for (let round = 0; round <= rounds; round += 1) {
    const order = round % 2 === 0 ? (["ours", "bare"] as const) : (["bare", "ours"] as const);
    const taken: Record<string, T> = {};
    for (const side of order) {
      taken[side] = await (side === "ours" ? ours() : bare());
      if (round > 0) results[side].push(taken[side]);
    }
    printRound(round, rounds, taken);
  }
  return results;
}

const worstOf = (counts: number[]): number[] => counts.toSorted((a, b) => Math.abs(b) - Math.abs(a)).slice(0, 1);

/** Repeats a benchmark of one round, and reports medians. A count that should be 0 is reported at its worst. */
export async function repeated(
  rounds: number,
  report: Report,
  bench: (report: Report) => Promise<void>,
): Promise<void> {
  const results = new Map<string, { readonly about: Metric; readonly lines: BenchLine[] }>();
  for (let round = 0; round < rounds; round += 1) {
    await bench((line, about) => {
      if (rounds > 1) printRound(round + 1, rounds, { [line.metric]: line.value, bare: line.bare ?? undefined });
      const earlier = results.get(line.metric);
      const note = [earlier?.about.note, about.note].filter((text, at, all) => text && all.indexOf(text) === at);
      results.set(line.metric, {
        about: { ...about, note: note.join(" / ") },
        lines: [...(earlier?.lines ?? []), line],
      });
    });
  }
  for (const { about, lines } of results.values()) {
    const column = (field: "value" | "bare"): number[] => lines.flatMap((line) => line[field] ?? []);
    const summarise = (of: typeof column) => benchLine(lines[0]?.bench ?? "", about, of("value"), of("bare"));
    const all = summarise(column);
    const { value, bare, ratio } = about.aim === "0" ? summarise((field) => worstOf(column(field))) : all;
    report({ ...all, value, bare, ratio }, about);
  }
}

/** Returns how many milliseconds `work` takes. */
export async function timed(work: () => Promise<unknown>): Promise<number> {
  const start = performance.now();
  await work();
  return performance.now() - start;
}
