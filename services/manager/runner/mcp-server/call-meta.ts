/** Tells an MCP server whom a call is for and which trace it is in, in the call's `_meta`. */
import { isExactNumber } from "../../../../shared/core/contract/large-numbers.ts";
import { REQUESTER_KEY, type Requester } from "../../../../shared/requests/contract/requester.ts";
import { traceHeadersOf } from "../../../../shared/a2a/contract/trace.ts";
import type { TraceContext } from "../../../../shared/endpoints/contract/wire/envelope.ts";

type Call = { params: { _meta?: Record<string, unknown> } };

/** A number that JavaScript would round is written again with the same digits. */
export const parseExactly = (text: string): unknown =>
  JSON.parse(text, (_key, value: unknown, { source = "" }: { source?: string } = {}) =>
    typeof value === "number" && !isExactNumber(source) ? JSON.rawJSON(source) : value,
  );

export type CallOrigin = { readonly requester?: Requester | undefined; readonly trace?: TraceContext | undefined };

/** Whatever the program has given as the requester is replaced, or removed if the call is for nobody. */
export function withOrigin(text: string, { requester, trace = {} }: CallOrigin): string {
  const call = parseExactly(text) as Call;
  const { _meta: given } = call.params;
  const { traceparent, tracestate } = traceHeadersOf(trace);
  const own = { [REQUESTER_KEY]: requester, ...(traceparent !== undefined && { traceparent, tracestate }) };
  if (given !== undefined || requester !== undefined) call.params._meta = { ...given, ...own };
  return JSON.stringify(call);
}
