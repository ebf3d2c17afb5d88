/**
 * Samples, batches and exports spans with the OpenTelemetry SDK. It registers no global provider, so an application can
 * run its own SDK in the same process.
 */
import { type Context, ROOT_CONTEXT, SpanKind, SpanStatusCode, TraceFlags, trace } from "@opentelemetry/api";
import { ExportResultCode, millisToHrTime, parseTraceParent } from "@opentelemetry/core";
import { OTLPTraceExporter as JsonExporter } from "@opentelemetry/exporter-trace-otlp-http";
import { OTLPTraceExporter as ProtobufExporter } from "@opentelemetry/exporter-trace-otlp-proto";
import { defaultResource, detectResources, envDetector, resourceFromAttributes } from "@opentelemetry/resources";
import {
  AlwaysOnSampler,
  BatchSpanProcessor,
  ParentBasedSampler,
  type Sampler,
  type SpanExporter,
  TraceIdRatioBasedSampler,
  TracerProvider,
} from "@opentelemetry/sdk-trace";
import manifest from "../../../package.json" with { type: "json" };
import { waitAtMost } from "../async/wait.ts";
import { CotalError, ErrorCode } from "../contract/errors.ts";
import { type OtlpProtocol, batchSettings, capturesContent, samplingSettings } from "./settings.ts";
import type { Tracer } from "./types.ts";

const FLUSH_MS = 1000;
const KINDS = { internal: SpanKind.INTERNAL, client: SpanKind.CLIENT, server: SpanKind.SERVER };

type OnError = (error: CotalError) => void;

export function createOtlpTracer(service: string, protocol: OtlpProtocol, onError: OnError): Tracer {
  // A span may end in another process, but the SDK cannot resume one. So `sampling` only chooses ids and samples, and
  // `exporting` creates the span once it has ended. `record` sets `ids` to make `exporting` reuse the chosen ids.
  const sampling = new TracerProvider({ sampler: createSampler() }).getTracer(manifest.name);
  let ids = { traceId: "", spanId: "" };
  const provider = new TracerProvider({
    resource: defaultResource()
      .merge(resourceFromAttributes({ "service.name": service }))
      .merge(detectResources({ detectors: [envDetector] })),
    sampler: new AlwaysOnSampler(),
    idGenerator: { generateTraceId: () => ids.traceId, generateSpanId: () => ids.spanId },
    spanProcessors: [
      new BatchSpanProcessor({ exporter: createExporter(protocol, onError), ...batchSettings(process.env) }),
    ],
  });
  const exporting = provider.getTracer(manifest.name, manifest.version);
  return {
    capturesContent: capturesContent(process.env),
    begin: (parent) => {
      const { traceId, spanId, traceFlags } = sampling.startSpan("", {}, contextOf(parent)).spanContext();
      return `00-${traceId}-${spanId}-0${traceFlags & TraceFlags.SAMPLED}`;
    },
    record: ({ name, kind, traceparent, parent, startedAt, endedAt, attributes, errorCode }) => {
      const own = parseTraceParent(traceparent);
      if (own === null || (own.traceFlags & TraceFlags.SAMPLED) === 0) return;
      ids = own;
      const options = { kind: KINDS[kind], startTime: millisToHrTime(startedAt), attributes };
      const span = exporting.startSpan(name, options, contextOf(parent));
      if (errorCode !== undefined) span.setAttribute("error.type", errorCode).setStatus({ code: SpanStatusCode.ERROR });
      span.end(millisToHrTime(endedAt));
    },
    flush: async () => {
      await waitAtMost(Promise.allSettled([provider.forceFlush()]), FLUSH_MS);
    },
  };
}

function createSampler(): Sampler {
  const { ratio, followsParent } = samplingSettings(process.env);
  const root = new TraceIdRatioBasedSampler(ratio);
  return followsParent ? new ParentBasedSampler({ root }) : root;
}

function contextOf(traceparent = ""): Context {
  const parent = parseTraceParent(traceparent);
  return parent === null ? ROOT_CONTEXT : trace.setSpanContext(ROOT_CONTEXT, { ...parent, isRemote: true });
}

/** Reports the first failure of each outage. The SDK would report it only to its global logger. */
function createExporter(protocol: OtlpProtocol, onError: OnError): SpanExporter {
  const exporter = protocol === "http/json" ? new JsonExporter() : new ProtobufExporter();
  let isFailing = false;
  return {
    export: (spans, done) =>
      exporter.export(spans, (result) => {
        const wasFailing = isFailing;
        isFailing = result.code === ExportResultCode.FAILED;
        done(result);
        if (isFailing && !wasFailing) onError(exportError(result.error));
      }),
    shutdown: () => exporter.shutdown(),
  };
}

/** Gives only the HTTP status or system error code, because a response or message could quote a secret header. */
function exportError(cause: NodeJS.ErrnoException | undefined): CotalError {
  return new CotalError(
    ErrorCode.Unavailable,
    `the trace collector did not accept spans (${cause?.code ?? "busy or timed out"})`,
    {
      next: "check the collector, OTEL_EXPORTER_OTLP_ENDPOINT and OTEL_EXPORTER_OTLP_HEADERS",
    },
  );
}
