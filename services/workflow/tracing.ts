/**
 * The spans of runs and their steps. Ids and times come from the run's row and journal, so a trace continues when the
 * run is unloaded or moves to another host, and a replay records nothing twice.
 */
import { SpanAttribute } from "../../shared/core/contract/span-attributes.ts";
import { hash } from "node:crypto";
import type { JournalEntry } from "../../shared/workflows/language/types.ts";
import type { RunEnd, RunRow } from "../../shared/workflows/rows/runs.ts";
import { activeTracer } from "../../shared/core/tracing/tracer.ts";
import { MANAGER_STEPS } from "./application.ts";

/** The steps that an endpoint performs. */
const REMOTE_STEPS = new Set(["call", "spawn", "turn", "ask", "despawn", ...MANAGER_STEPS.keys()]);

export function beginRunSpan(parent: string | undefined): RunRow["trace"] {
  const traceparent = activeTracer()?.begin(parent);
  return traceparent === undefined ? undefined : { traceparent, parent };
}

/**
 * Returns the call options that make a request a child of the step's span. That span's id is a hash of `requestId`, so
 * every host derives the same one.
 */
export function stepTrace({ trace }: RunRow, requestId: string): { readonly traceparent?: string } {
  if (trace === undefined) return {};
  const spanId = hash("sha256", requestId).slice(0, 16);
  return { traceparent: trace.traceparent.split("-").with(2, spanId).join("-") };
}

export function recordRunSpan(space: string, row: RunRow, { state, at, error }: RunEnd): void {
  if (row.trace === undefined) return;
  activeTracer()?.record({
    name: `run ${row.name}`,
    kind: "internal",
    traceparent: row.trace.traceparent,
    parent: row.trace.parent,
    startedAt: row.createdAt,
    endedAt: at,
    attributes: {
      [SpanAttribute.Space]: space,
      [SpanAttribute.RunId]: row.runId,
      [SpanAttribute.Caller]: row.startedBy,
      [SpanAttribute.Result]: state,
    },
    errorCode: state === "failed" ? error?.code : undefined,
  });
}

/** Call once the entry is stored. Ignores pending entries, and scopes such as `parallel`, which have no request id. */
export function recordStepSpan(row: RunRow, entry: JournalEntry): void {
  const { kind, name, state, status, requestId, startedAt, endedAt = startedAt, line, error } = entry;
  if (state !== "settled" || requestId === undefined) return;
  const { traceparent } = stepTrace(row, requestId);
  if (traceparent === undefined) return;
  activeTracer()?.record({
    name: `${kind} ${name}`.trim(),
    kind: REMOTE_STEPS.has(kind) ? "client" : "internal",
    traceparent,
    parent: row.trace?.traceparent,
    startedAt,
    endedAt,
    attributes: { [SpanAttribute.RunId]: row.runId, [SpanAttribute.Result]: status, "code.line.number": line },
    errorCode: status === "failed" ? error?.kind : undefined,
  });
}
