/** The delivery service: serves reads, stores copies for offline members, tracks role requests and checks connections. */
import { runSpaceDaemon } from "../../shared/daemon/run.ts";
import { deliveryConfig } from "./config.ts";
import { openSpace } from "./open-space.ts";
import { deliveryTelemetry } from "./telemetry/telemetry.ts";
import { openUnauthenticatedSpace } from "./unauthenticated-space.ts";

void runSpaceDaemon("delivery", deliveryConfig, (context) => {
  const { mode, membershipSeconds } = context.values;
  const telemetry = deliveryTelemetry(context);
  if (mode === "open") return openUnauthenticatedSpace;
  return (scope) => openSpace(scope, telemetry(scope.space), membershipSeconds * 1000, context.values);
});
