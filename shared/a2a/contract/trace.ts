/** The W3C trace context, as the HTTP headers of an A2A call. */

export type TraceHeaders = { readonly traceparent?: string; readonly tracestate?: string };

const TRACEPARENT = /^(?!ff)[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}(?:-[!-~]{1,72})?$/;
const PRINTABLE = /^[\t -~]+$/;
const MAX_STATE_LENGTH = 512;

/** As the standard requires, an invalid `traceparent` is ignored with its state, and a long state loses its last entries. */
export function traceHeadersOf(given: Readonly<Record<string, unknown>>): TraceHeaders {
  const { traceparent, tracestate } = given;
  if (typeof traceparent !== "string" || !TRACEPARENT.test(traceparent)) return {};
  if (typeof tracestate !== "string" || !PRINTABLE.test(tracestate)) return { traceparent };
  const end = tracestate.length > MAX_STATE_LENGTH ? tracestate.lastIndexOf(",", MAX_STATE_LENGTH) : tracestate.length;
  return end > 0 ? { traceparent, tracestate: tracestate.slice(0, end) } : { traceparent };
}
