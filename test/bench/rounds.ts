/** Alternates the sides of a benchmark so that background load affects them equally. */
import { type BenchLine, type Metric, type Report, benchLine } from "./line.ts";

export type Both<T> = { readonly ours: readonly T[]; readonly bare: readonly T[] };

/** Runs each side `rounds` times after a discarded warm-up round, alternating which goes first. */
export async function inTurn<T>(rounds: number, ours: () => Promise<T>, bare: () => Promise<T>): Promise<Both<T>> {
  const results = { ours: [] as T[], bare: [] as T[] };
  for (let round = 0; round <= rounds; round += 1) {
    const order = round % 2 === 0 ? (["ours", "bare"] as const) : (["bare", "ours"] as const);
    for (const side of order) {
      const result = await (side === "ours" ? ours() : bare());
      if (round > 0) results[side].push(result);
    }
  }
  return results;
}

/** Repeats a benchmark of one round, and reports medians. A count that should be 0 is reported at its worst. */
export async function repeated(
  rounds: number,
  report: Report,
  bench: (report: Report) => Promise<void>,
): Promise<void> {
  const results = new Map<string, { readonly about: Metric; readonly lines: BenchLine[] }>();
  for (let round = 0; round < rounds; round += 1) {
    await bench((line, about) => {
      const earlier = results.get(line.metric);
      const note = [earlier?.about.note, about.note].filter((text, at, all) => text && all.indexOf(text) === at);
      results.set(line.metric, {
        about: { ...about, note: note.join(" / ") },
        lines: [...(earlier?.lines ?? []), line],
      });
    });
  }
  for (const { about, lines } of results.values()) {
    const column = (field: "value" | "bare"): number[] => {
      const values = lines.flatMap((line) => line[field] ?? []);
      const [worst = 0] = values.toSorted((a, b) => Math.abs(b) - Math.abs(a));
      return about.aim === "0" ? values.map(() => worst) : values;
    };
    report(benchLine(lines[0]?.bench ?? "", about, column("value"), column("bare")), about);
  }
}

/** Returns how many milliseconds `work` takes. */
export async function timed(work: () => Promise<unknown>): Promise<number> {
  const start = performance.now();
  await work();
  return performance.now() - start;
}
