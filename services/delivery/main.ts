/** The delivery service: serves reads, stores copies for offline members, tracks role requests and checks connections. */
import { runSpaceDaemon } from "../../shared/daemon/run.ts";
import { exportTraces } from "../../shared/daemon/tracing.ts";
import { deliveryConfig } from "./config.ts";
import { openSpace } from "./open-space.ts";
import { deliveryTelemetry } from "./telemetry/telemetry.ts";
import { openUnauthenticatedSpace } from "./unauthenticated-space.ts";
import { fileTelemetry } from "./telemetry/files.ts";

const MIB = 2 ** 20;

void runSpaceDaemon("delivery", deliveryConfig, (context) => {
  const { mode, membershipSeconds, fileMaxMib, fileQuotaMib, fileSpaceMib, fileRetentionSeconds } = context.values;
  const { publishedFile, requestStuckSeconds, requestSlowSeconds, conversationSpaceMib } = context.values;
  const thresholds = { stuckMs: requestStuckSeconds * 1000, answers: requestSlowSeconds ?? [] };
  const requests = { thresholds, maxConversationBytes: conversationSpaceMib * MIB };
  const telemetry = deliveryTelemetry(context);
  const fileMetrics = fileTelemetry(context.metrics);
  const limits = {
    maxBytes: fileMaxMib * MIB,
    quotaBytes: fileQuotaMib * MIB,
    spaceBytes: fileSpaceMib * MIB,
    retentionSeconds: fileRetentionSeconds,
  };
  const files = (space: string) => ({ limits, telemetry: fileMetrics(space) });
  const tracing = exportTraces("delivery", context);
  return async (scope) => {
    await tracing;
    const { space } = scope;
    if (mode === "open") return openUnauthenticatedSpace(scope, files(space), telemetry(space).requests, requests);
    const membershipMs = membershipSeconds * 1000;
    return openSpace(scope, telemetry(space), membershipMs, context.values, files(space), requests, publishedFile);
  };
});
