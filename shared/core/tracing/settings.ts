/**
 * Decides from the standard `OTEL_*` variables whether and how to export traces. The OpenTelemetry SDK reads the
 * other variables of the exporter, and those of the resource.
 */
import { badRequest } from "../contract/errors.ts";

export type OtlpProtocol = "http/protobuf" | "http/json";

const readVariable = (env: NodeJS.ProcessEnv, name: string): string | undefined =>
  env[`OTEL_${name}`]?.trim() || undefined;

/** Returns `undefined` if tracing is off. Errors never quote a value, because a URL can contain a password. */
export function exportProtocol(env: NodeJS.ProcessEnv): OtlpProtocol | undefined {
  const read = (name: string): string | undefined => readVariable(env, name);
  const readOtlp = (name: string): string | undefined =>
    read(`EXPORTER_OTLP_TRACES_${name}`) ?? read(`EXPORTER_OTLP_${name}`);
  const endpoint = readOtlp("ENDPOINT");
  const exporters = read("TRACES_EXPORTER")?.toLowerCase() ?? (endpoint === undefined ? "none" : "otlp");
  if (exporters === "none" || read("SDK_DISABLED")?.toLowerCase() === "true") return undefined;
  if (!exporters.split(/\s*,\s*/).includes("otlp")) {
    throw badRequest("OTEL_TRACES_EXPORTER names no supported exporter", "set it to otlp or none");
  }
  // Given an invalid URL, the OpenTelemetry SDK would silently use its default address.
  if (endpoint !== undefined && !(/^https?:\/\//i.test(endpoint) && URL.canParse(endpoint))) {
    throw badRequest(
      "the OTLP endpoint is not an HTTP URL",
      "set OTEL_EXPORTER_OTLP_ENDPOINT to an address such as http://collector:4318",
    );
  }
  const protocol = readOtlp("PROTOCOL")?.toLowerCase() ?? "http/protobuf";
  if (protocol === "http/protobuf" || protocol === "http/json") return protocol;
  throw badRequest(
    "traces can be exported only over HTTP",
    "set OTEL_EXPORTER_OTLP_PROTOCOL to http/protobuf and use the collector's HTTP port, usually 4318",
  );
}

const SAMPLER = /^(parentbased_)?(always_on|always_off|traceidratio)$/;

/** `ratio` is the share of traces to record. With `followsParent`, it applies only to spans that have no parent. */
export function samplingSettings(env: NodeJS.ProcessEnv): { ratio: number; followsParent: boolean } {
  const sampler = readVariable(env, "TRACES_SAMPLER")?.toLowerCase() ?? "parentbased_always_on";
  const [, parentBased, kind] = SAMPLER.exec(sampler) ?? [];
  if (kind === undefined) {
    throw badRequest(
      "OTEL_TRACES_SAMPLER names no supported sampler",
      "set it to always_on, always_off or traceidratio, with or without the prefix parentbased_",
    );
  }
  const followsParent = parentBased !== undefined;
  if (kind !== "traceidratio") return { ratio: kind === "always_on" ? 1 : 0, followsParent };
  const ratio = Number(readVariable(env, "TRACES_SAMPLER_ARG") ?? 1);
  if (ratio >= 0 && ratio <= 1) return { ratio, followsParent };
  throw badRequest("OTEL_TRACES_SAMPLER_ARG is not a number from 0 to 1", "to trace one run in ten, set it to 0.1");
}

const CAPTURE_VARIABLE = "INSTRUMENTATION_GENAI_CAPTURE_MESSAGE_CONTENT";

/** Cotal exports no events, so `event_only` captures nothing. */
export function capturesContent(env: NodeJS.ProcessEnv): boolean {
  const mode = readVariable(env, CAPTURE_VARIABLE)?.toLowerCase() ?? "false";
  if (["true", "span_only", "span_and_event"].includes(mode)) return true;
  if (["false", "no_content", "event_only"].includes(mode)) return false;
  throw badRequest(`OTEL_${CAPTURE_VARIABLE} names no known mode`, "set it to span_only or no_content");
}

const BATCH_VARIABLES = {
  scheduledDelayMillis: "BSP_SCHEDULE_DELAY",
  exportTimeoutMillis: "BSP_EXPORT_TIMEOUT",
  maxQueueSize: "BSP_MAX_QUEUE_SIZE",
  maxExportBatchSize: "BSP_MAX_EXPORT_BATCH_SIZE",
};

/** Returns the options of the SDK's batch processor that the variables set. */
export function batchSettings(env: NodeJS.ProcessEnv): Partial<Record<keyof typeof BATCH_VARIABLES, number>> {
  const settings: Record<string, number> = {};
  for (const [option, name] of Object.entries(BATCH_VARIABLES)) {
    const value = readVariable(env, name);
    if (value === undefined) continue;
    if (!/^\d+$/.test(value)) throw badRequest(`OTEL_${name} is not a whole number`, "correct it, or remove it");
    settings[option] = Number(value);
  }
  return settings;
}
