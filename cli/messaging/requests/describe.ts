/** The words for a request in lists and trees. The web console uses it too, so it imports only types. */
import type { RequestEntry } from "../../../shared/messaging/contract/request-admin.ts";

export type NameOf = (address: string) => string;

export const addressesIn = ({ sender, to, agent }: RequestEntry): string[] => [
  sender,
  ...("agent" in to ? [to.agent] : []),
  ...(agent === undefined ? [] : [agent]),
];

/** `@billing` for an agent, and `triage (helper)` for a role and its holder. */
export function recipientOf({ to, agent }: RequestEntry, nameOf: NameOf): string {
  if ("agent" in to) return `@${nameOf(to.agent)}`;
  return agent === undefined ? to.role : `${to.role} (${nameOf(agent)})`;
}

export function noteOf({ erasedAt, retriedAs, retryOf, parent, reason }: RequestEntry): string {
  if (erasedAt !== undefined) return "[erased]";
  const tags = [parent && "[child]", retryOf && "[retry]", retriedAs && "[retried]"];
  return [...tags, reason].filter(Boolean).join(" ");
}

const UNITS = [
  ["d", 86_400_000],
  ["h", 3_600_000],
  ["m", 60_000],
  ["s", 1000],
] as const;

/** Such as `340ms`, `2.5s` or `14m`. */
export function formatSpan(ms: number): string {
  const [unit, size] = UNITS.find(([, each]) => ms >= each) ?? ["ms", 1];
  const count = Math.max(0, ms) / size;
  return `${count < 10 && unit !== "ms" ? count.toFixed(1) : Math.floor(count)}${unit}`;
}
