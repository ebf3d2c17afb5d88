/** Adds up lines of totals without rounding. */
import type { ExactCost, TotalLine } from "../contract/totals.ts";

const DECIMALS = 9;

/** `amount` must be below 10^21. */
export const toBillionths = (amount: number): string => String(BigInt(amount.toFixed(DECIMALS).replace(".", "")));

export const fromBillionths = (billionths: string): number => Number(`${billionths}e-${DECIMALS}`);

/** Returns one line for each pair of a requester and a recipient. */
export function mergeLines(lines: Iterable<TotalLine>): TotalLine[] {
  const merged = new Map<string, TotalLine>();
  for (const line of lines) {
    const key = `${line[0]} ${line[1]}`;
    const earlier = merged.get(key);
    merged.set(key, earlier === undefined ? line : addLines(earlier, line));
  }
  return [...merged.values()];
}

export function withNames([, , ...figures]: TotalLine, requester: string, recipient: string): TotalLine {
  return [requester, recipient, ...figures];
}

function addLines(first: TotalLine, second: TotalLine): TotalLine {
  const [requester, recipient, requests, tokens, costs, withoutTokens, withoutCost] = first;
  const [, , moreRequests, moreTokens, moreCosts, moreWithoutTokens, moreWithoutCost] = second;
  return [
    requester,
    recipient,
    requests + moreRequests,
    tokens + moreTokens,
    addCosts(costs, moreCosts),
    withoutTokens + moreWithoutTokens,
    withoutCost + moreWithoutCost,
  ];
}

function addCosts(first: readonly ExactCost[], second: readonly ExactCost[]): ExactCost[] {
  const sums = new Map(first);
  for (const [currency, amount] of second) sums.set(currency, String(BigInt(sums.get(currency) ?? 0) + BigInt(amount)));
  return [...sums];
}
