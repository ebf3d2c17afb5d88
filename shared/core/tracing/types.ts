/**
 * The interface to a trace exporter. A span is identified by its W3C `traceparent` and recorded only once it has ended,
 * so one process can begin a span and another can end it.
 */
export type EndedSpan = {
  readonly name: string;
  readonly kind: "internal" | "client" | "server";
  readonly traceparent: string;
  readonly parent: string | undefined;
  /** Epoch milliseconds. */
  readonly startedAt: number;
  readonly endedAt: number;
  /** Names, ids and counts. Arguments, results and prompts only with `capturesContent`, and never error messages. */
  readonly attributes: Readonly<Record<string, string | number | undefined>>;
  /** Marks the span as failed. */
  readonly errorCode: string | undefined;
};

export type Tracer = {
  /** Whether the operator wants the text of users, models and tools in spans. */
  readonly capturesContent: boolean;
  /** Returns the `traceparent` of a new span. Without a valid parent, it begins a new trace. */
  readonly begin: (parent: string | undefined) => string;
  /** Queues the span if it is sampled. */
  readonly record: (span: EndedSpan) => void;
  /** Sends the queued spans, but waits only briefly. Never rejects. */
  readonly flush: () => Promise<void>;
};
