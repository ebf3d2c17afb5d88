/** Parses durations such as `30s`. Each caller has its own format, because what it accepts is part of its interface. */
const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

export type DurationFormat = {
  /** Captures the count and then the unit: `ms`, `s`, `m`, `h` or `d`. */
  readonly pattern: RegExp;
  readonly minMs?: number;
  readonly maxMs?: number;
};

/** Returns whole milliseconds, or NaN for text that the format does not accept. */
export function durationMs(text: string, { pattern, minMs = 0, maxMs = Infinity }: DurationFormat): number {
  const [, count, unit = ""] = pattern.exec(text) ?? [];
  const ms = Math.round(Number(count) * (UNIT_MS[unit] ?? Number.NaN));
  return ms >= minMs && ms <= maxMs ? ms : Number.NaN;
}
