/** Records a span for each call or action whose request carries a trace context. */
import { SpanAttribute } from "../../core/contract/span-attributes.ts";
import { toCotalError } from "../../core/contract/errors.ts";
import { activeTracer } from "../../core/tracing/tracer.ts";
import type { Handler } from "./handlers.ts";

/** The handler sees its own span as `traceparent`, so the calls that it passes it to become children of that span. */
export function tracedHandler(command: string, handle: Handler): Handler {
  const tracer = activeTracer();
  if (tracer === undefined) return handle;
  return async (args, call) => {
    const parent = call.traceparent;
    if (parent === undefined) return handle(args, call);
    const [traceparent, startedAt, start] = [tracer.begin(parent), Date.now(), performance.now()];
    let errorCode: string | undefined;
    try {
      return await handle(args, Object.assign(call, { traceparent }));
    } catch (thrown) {
      errorCode = toCotalError(thrown).code;
      throw thrown;
    } finally {
      const endedAt = startedAt + performance.now() - start;
      const attributes = { [SpanAttribute.Caller]: call.from };
      tracer.record({ name: command, kind: "server", traceparent, parent, startedAt, endedAt, attributes, errorCode });
    }
  };
}
