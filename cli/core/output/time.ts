/** Formats times as ages or RFC 3339 timestamps. */

const UNITS = [
  ["d", 86_400],
  ["h", 3600],
  ["m", 60],
] as const;

/** Formats an age, such as `3m`. Clock skew can make it negative, which is shown as `0s`. */
export function formatAge(milliseconds: number): string {
  const seconds = Math.max(0, Math.round(milliseconds / 1000));
  for (const [unit, size] of UNITS) if (seconds >= size) return `${Math.floor(seconds / size)}${unit}`;
  return `${seconds}s`;
}

export const ago = (asOf: number, at: number | undefined): string =>
  at === undefined ? "-" : `${formatAge(asOf - at)} ago`;

export const isoTimestamp = (at: number): string => new Date(at).toISOString();

/** Copies an object, converting the named fields from epoch milliseconds to RFC 3339 where present. */
export function withIsoTimestamps(record: Readonly<Record<string, unknown>>, ...names: readonly string[]) {
  const times = names.flatMap((name) => (typeof record[name] === "number" ? [[name, isoTimestamp(record[name])]] : []));
  return { ...record, ...(Object.fromEntries(times) as Record<string, string>) };
}
