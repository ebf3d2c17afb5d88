/**
 * Decides from the standard `OTEL_*` variables whether and how to export traces. The OpenTelemetry SDK reads the
 * variables that are not used here.
 */
import { badRequest } from "../contract/errors.ts";

export type OtlpProtocol = "http/protobuf" | "http/json";

/** Returns `undefined` if tracing is off. Errors never quote a value, because a URL can contain a password. */
export function exportProtocol(env: NodeJS.ProcessEnv): OtlpProtocol | undefined {
  const read = (name: string): string | undefined => env[`OTEL_${name}`]?.trim() || undefined;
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
