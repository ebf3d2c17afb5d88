/** The provisioner: sets up spaces, manages their settings, registers endpoints and mints static credentials. */
import { runSpaceDaemon } from "../../shared/daemon/run.ts";
import { provisionerConfig } from "./config.ts";
import { openSpace, openUnauthenticatedSpace } from "./open-space.ts";
import { streamHealthMetric } from "./stream-health.ts";
import { recordTelemetry } from "./telemetry.ts";
import { timerTelemetry } from "./checkpoints/telemetry.ts";
import { journalTelemetry } from "./goal-store/telemetry.ts";
import { limitLifetime } from "../../shared/core/keys/lifetimes.ts";
import { brokerHealthMetric } from "./broker-health.ts";

void runSpaceDaemon("provisioner", provisionerConfig, (context) => {
  const { mode, isStrict, replicas, serveSeconds } = context.values;
  const telemetry = recordTelemetry(context);
  const timers = timerTelemetry(context);
  const journal = journalTelemetry(context);
  const streamHealth = streamHealthMetric(context.metrics);
  const brokerHealth = brokerHealthMetric(context.metrics);
  const spaceInfo = context.metrics.gauge({
    name: `${context.metrics.prefix}space_info`,
    help: "Always 1. `auth` is the space's auth mode, which determines the daemons that it needs.",
    labels: ["space", "auth"],
  });
  if (mode === "open") context.log.warn("The broker is open: clients are not authenticated and have full access");
  if (replicas === 2) {
    context.log.warn("COTAL_REPLICAS=2 is not supported, so new spaces get one replica", {
      next: "set it to 3; two replicas would stop accepting writes if either server failed",
    });
  }
  const open = mode === "open" ? openUnauthenticatedSpace : openSpace;
  return (scope) =>
    open(scope, {
      ...telemetry(scope.space),
      timers: timers(scope.space),
      journal: journal(scope.space),
      ...streamHealth(scope.space),
      onBrokerHealth: brokerHealth(scope.space),
      onAuthMode: (auth) => spaceInfo.set({ space: scope.space, auth }, 1),
      replicas: replicas === 3 ? 3 : 1,
      isStrict,
      serveSeconds: limitLifetime(serveSeconds),
    });
});
