/**
 * Begins the spans of turns, model calls and tool calls. They exist only below a sampled span, so one decision holds for a
 * whole tree of requests.
 *
 * Invariant: work that another process can continue has a derived span id, and only the process that finishes it records the
 * span. So the spans that were sent before a crash or a move still get their parent.
 */
import { hash, randomUUID } from "node:crypto";
import { traceHeadersOf } from "../../../../shared/a2a/contract/trace.ts";
import { activeTracer } from "../../../../shared/core/tracing/tracer.ts";
import type { EndedSpan } from "../../../../shared/core/tracing/types.ts";
import type { TraceContext } from "../../../../shared/endpoints/contract/wire/envelope.ts";

export type Attributes = EndedSpan["attributes"];

type SpanEnd = Pick<EndedSpan, "name" | "kind" | "attributes" | "errorCode"> & {
  /** Returns the attributes that have text. It is called only if the operator has asked for those. */
  readonly content: () => Attributes;
  /** Default: when the span was begun. */
  readonly startedAt?: number;
};

export type OpenSpan = {
  /** Makes other spans its children. */
  readonly trace: TraceContext & { readonly traceparent: string };
  readonly end: (end: SpanEnd) => void;
};

const SAMPLED_FLAG = 1;

/** Returns undefined if no span is to be recorded. The same `key` gives the same id below the same parent. */
export function beginSpan(below: TraceContext, key?: string): OpenSpan | undefined {
  const tracer = activeTracer();
  if (tracer === undefined) return undefined;
  const { traceparent: parent, tracestate } = traceHeadersOf(below);
  const [, traceId, parentId, flags = "00"] = parent?.split("-") ?? [];
  if ((Number.parseInt(flags, 16) & SAMPLED_FLAG) === 0) return undefined;
  const spanId = hash("sha256", `${parentId} ${key ?? randomUUID()}`).slice(0, 16);
  const traceparent = `00-${traceId}-${spanId}-${flags}`;
  const begunAt = Date.now();
  return {
    trace: { traceparent, tracestate },
    end: ({ content, attributes, startedAt = begunAt, ...rest }) =>
      tracer.record({
        ...rest,
        traceparent,
        parent,
        startedAt,
        endedAt: Date.now(),
        attributes: tracer.capturesContent ? { ...attributes, ...content() } : attributes,
      }),
  };
}
