/** The words for a request in lists and trees. The web console uses it too, so it imports only types. */
import type { RequestEntry } from "../../../shared/requests/contract/admin.ts";
import type { RequestUsage } from "../../../shared/requests/contract/usage.ts";
import type { TreeNode } from "./tree-shape.ts";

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

export function titleOf({ name = "", request, agent }: TreeNode, nameOf: NameOf): string {
  if (request !== undefined) return recipientOf(request, nameOf);
  return agent === undefined ? name : `${name} (${agent})`;
}

export function remarkOf({ type, request, by, reason, forkedAs }: TreeNode, nameOf: NameOf): string {
  if (type === "approval") return by === undefined ? "" : `by ${nameOf(by)}`;
  if (request?.erasedAt !== undefined) return "[erased]";
  return [forkedAs && `[forked as ${forkedAs}]`, reason].filter(Boolean).join(" ");
}

/** Returns undefined if no agent has reported anything. */
export function describeUsage({ tokens, costs, unreported }: RequestUsage): string | undefined {
  const atLeast = (missing: number): string => (missing > 0 ? "at least " : "");
  const amounts = costs.map(({ amount, currency }) => `${Number(amount.toFixed(4))} ${currency}`);
  const figures = [
    tokens > 0 && `${atLeast(unreported.tokens)}${tokens.toLocaleString("en-US")} tokens`,
    amounts.length > 0 && `${atLeast(unreported.cost)}${amounts.join(" and ")}`,
  ];
  return figures.filter(Boolean).join(", ") || undefined;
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
