/** The `OTEL_*` settings, and the exporter against a local receiver. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { createOtlpTracer } from "../../../shared/core/tracing/otlp.ts";
import {
  batchSettings,
  capturesContent,
  exportProtocol,
  samplingSettings,
} from "../../../shared/core/tracing/settings.ts";
import type { Tracer } from "../../../shared/core/tracing/types.ts";
import { type OtlpReceiver, startOtlpReceiver } from "../../support/http/otlp-receiver.ts";
import { until } from "../../support/until.ts";

const ON = { OTEL_EXPORTER_OTLP_ENDPOINT: "https://collector.example" };
const parentWith = (flags: string): string => `00-${"ab".repeat(16)}-${"cd".repeat(8)}-${flags}`;

let receiver: OtlpReceiver;
beforeEach(async () => {
  receiver = await startOtlpReceiver();
  vi.stubEnv("OTEL_EXPORTER_OTLP_ENDPOINT", receiver.url);
});
afterEach(() => {
  vi.unstubAllEnvs();
  receiver.close();
});

function record(tracer: Tracer, name: string, parent?: string): void {
  const fields = { kind: "server", startedAt: 1, endedAt: 2, attributes: {}, errorCode: undefined } as const;
  tracer.record({ name, parent, traceparent: tracer.begin(parent), ...fields });
}

test.each([
  [{}, undefined],
  [{ OTEL_EXPORTER_OTLP_ENDPOINT: "", OTEL_SERVICE_NAME: "a" }, undefined],
  [{ ...ON, OTEL_SDK_DISABLED: "TRUE" }, undefined],
  [{ ...ON, OTEL_TRACES_EXPORTER: "none" }, undefined],
  [{ ...ON, OTEL_EXPORTER_OTLP_PROTOCOL: "" }, "http/protobuf"],
  [{ OTEL_TRACES_EXPORTER: "console, otlp" }, "http/protobuf"],
  [{ ...ON, OTEL_EXPORTER_OTLP_PROTOCOL: "grpc", OTEL_EXPORTER_OTLP_TRACES_PROTOCOL: "http/json" }, "http/json"],
])("%o selects %s", (env, protocol) => expect(exportProtocol(env)).toBe(protocol));

test.each([
  [{ ...ON, OTEL_EXPORTER_OTLP_PROTOCOL: "grpc" }, "only over HTTP"],
  [{ OTEL_EXPORTER_OTLP_ENDPOINT: "collector:4318" }, "not an HTTP URL"],
  [{ OTEL_TRACES_EXPORTER: "zipkin" }, "no supported exporter"],
])("%o is refused", (env, message) => expect(() => exportProtocol(env)).toThrow(message));

test.each([
  [{}, { ratio: 1, followsParent: true }],
  [{ OTEL_TRACES_SAMPLER: "always_off" }, { ratio: 0, followsParent: false }],
  [{ OTEL_TRACES_SAMPLER: "traceidratio" }, { ratio: 1, followsParent: false }],
  [
    { OTEL_TRACES_SAMPLER: "parentbased_traceidratio", OTEL_TRACES_SAMPLER_ARG: "0.1" },
    { ratio: 0.1, followsParent: true },
  ],
])("%o samples %o", (env, settings) => expect(samplingSettings(env)).toEqual(settings));

test.each([
  [{ OTEL_TRACES_SAMPLER: "xray" }, "no supported sampler"],
  [{ OTEL_TRACES_SAMPLER: "traceidratio", OTEL_TRACES_SAMPLER_ARG: "10%" }, "not a number from 0 to 1"],
])("the sampler %o is refused", (env, message) => expect(() => samplingSettings(env)).toThrow(message));

test("the batch processor's variables are whole numbers", () => {
  expect(batchSettings({ OTEL_BSP_SCHEDULE_DELAY: "20", OTEL_BSP_MAX_QUEUE_SIZE: "" })).toEqual({
    scheduledDelayMillis: 20,
  });
  expect(() => batchSettings({ OTEL_BSP_SCHEDULE_DELAY: "5s" })).toThrow(
    "OTEL_BSP_SCHEDULE_DELAY is not a whole number",
  );
});

test("text is captured only if the setting asks for it in spans", () => {
  const captures = (mode: string) => capturesContent({ OTEL_INSTRUMENTATION_GENAI_CAPTURE_MESSAGE_CONTENT: mode });
  const modes = ["", "false", "NO_CONTENT", "EVENT_ONLY", "true", "SPAN_ONLY", "span_and_event"];
  expect(modes.filter(captures)).toEqual(["true", "SPAN_ONLY", "span_and_event"]);
  expect(() => captures("yes")).toThrow("no known mode");
});

test("the sampler decides for new traces, and a valid parent decides for its children", async () => {
  vi.stubEnv("OTEL_TRACES_SAMPLER", "parentbased_always_off");
  vi.stubEnv("OTEL_SERVICE_NAME", "renamed");
  const tracer = createOtlpTracer("test", "http/json", vi.fn());
  record(tracer, "root");
  record(tracer, "malformed", "00-zz-01");
  record(tracer, "unsampled", parentWith("00"));
  record(tracer, "sampled", parentWith("01"));
  await tracer.flush();
  await until("the spans arrive", () => receiver.requests.length > 0);
  expect(receiver.spans()).toMatchObject([{ name: "sampled", attributes: { "service.name": "renamed" } }]);
});

test("spans can be sent as protobuf", async () => {
  const tracer = createOtlpTracer("test", "http/protobuf", vi.fn());
  record(tracer, "a", parentWith("01"));
  await tracer.flush();
  await until("the span arrives", () => receiver.requests.length > 0);
  expect(receiver.requests[0]?.headers["content-type"]).toBe("application/x-protobuf");
  expect(receiver.requests[0]?.body.toString("hex")).toContain("ab".repeat(16));
});

test("a collector that keeps refusing spans is reported once", async () => {
  vi.stubEnv("OTEL_EXPORTER_OTLP_ENDPOINT", `${receiver.url}/wrong`);
  const errors: string[] = [];
  const tracer = createOtlpTracer("test", "http/json", ({ message }) => errors.push(message));
  for (const name of ["a", "b"]) {
    record(tracer, name);
    await tracer.flush();
  }
  await until("the failure is reported", () => errors.length > 0);
  expect(errors).toEqual(["the trace collector did not accept spans (404)"]);
});
