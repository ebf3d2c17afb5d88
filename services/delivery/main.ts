/** The delivery service: serves reads, stores copies for offline members, tracks role requests and checks connections. */
import { runSpaceDaemon } from "../../shared/daemon/run.ts";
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
  if (mode === "open")
    return (scope) => openUnauthenticatedSpace(scope, files(scope.space), telemetry(scope.space).requests, requests);
  return (scope) =>
    openSpace(
      scope,
      telemetry(scope.space),
      membershipSeconds * 1000,
      context.values,
      files(scope.space),
      requests,
      publishedFile,
    );
});
