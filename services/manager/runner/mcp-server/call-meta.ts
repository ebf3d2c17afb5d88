/** Tells an MCP server whom a call is for, in the call's `_meta`. */
import { isExactNumber } from "../../../../shared/core/contract/large-numbers.ts";
import { REQUESTER_KEY, type Requester } from "../../../../shared/requests/contract/requester.ts";

type Call = { params: { _meta?: Record<string, unknown> } };

/** A number that JavaScript would round is written again with the same digits. */
export const parseExactly = (text: string): unknown =>
  JSON.parse(text, (_key, value: unknown, { source = "" }: { source?: string } = {}) =>
    typeof value === "number" && !isExactNumber(source) ? JSON.rawJSON(source) : value,
  );

/** Whatever the program has put in that field is replaced, or removed if the call is for nobody. */
export function withRequester(text: string, requester: Requester | undefined): string {
  const call = parseExactly(text) as Call;
  const { _meta: given } = call.params;
  if (given !== undefined || requester !== undefined) call.params._meta = { ...given, [REQUESTER_KEY]: requester };
  return JSON.stringify(call);
}
