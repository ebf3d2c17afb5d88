/** Keeps the rows of the totals within a message's size, whatever names and currencies callers and agents use. */
import { OTHERS, type TotalLine } from "../../../../shared/requests/contract/totals.ts";
import { mergeLines, withNames } from "../../../../shared/requests/totals/lines.ts";

const MAX_CURRENCIES = 4;
/** Of the lines of one shard that name a requester, and of those that name only a recipient. */
const REQUESTER_BYTES = 160 * 1024;
const RECIPIENT_BYTES = 32 * 1024;

export const bytesOf = (value: unknown): number => Buffer.byteLength(JSON.stringify(value));

/** Each further currency counts as a request without a reported cost. */
export function withFewCurrencies(line: TotalLine): TotalLine {
  const [requester, recipient, requests, tokens, costs, withoutTokens, withoutCost] = line;
  if (costs.length <= MAX_CURRENCIES) return line;
  const unreported = Math.min(requests, withoutCost + costs.length - MAX_CURRENCIES);
  return [requester, recipient, requests, tokens, costs.slice(0, MAX_CURRENCIES), withoutTokens, unreported];
}

/** If the lines are too many for one row, those with the fewest requests lose their names. Their figures stay. */
export function fitIntoRow(lines: readonly TotalLine[]): TotalLine[] {
  const named = splitAtSize(lines, REQUESTER_BYTES);
  const byRecipient = splitAtSize(
    mergeLines(named.rest.map((line) => withNames(line, OTHERS, line[1]))),
    RECIPIENT_BYTES,
  );
  const unnamed = mergeLines(byRecipient.rest.map((line) => withNames(line, OTHERS, OTHERS)));
  return [...named.kept, ...byRecipient.kept, ...unnamed.map(withFewCurrencies)];
}

function splitAtSize(lines: readonly TotalLine[], maxBytes: number): { kept: TotalLine[]; rest: TotalLine[] } {
  const sorted = lines.map(withFewCurrencies).toSorted(([, , a], [, , b]) => b - a);
  let bytes = 0;
  for (const [index, line] of sorted.entries()) {
    bytes += bytesOf(line) + 1;
    if (bytes > maxBytes) return { kept: sorted.slice(0, index), rest: sorted.slice(index) };
  }
  return { kept: sorted, rest: [] };
}
