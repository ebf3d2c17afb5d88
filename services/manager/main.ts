/** The manager: starts agent programs from personas, and keeps them running. */
import { runService } from "../../shared/service/run.ts";
import { exportTraces } from "../../shared/service/tracing.ts";
import { managerConfig } from "./config.ts";
import { openSpace } from "./open-space.ts";
import { managerTelemetry } from "./telemetry.ts";

void runService("manager", managerConfig, (context) => {
  const telemetry = managerTelemetry(context);
  const tracing = exportTraces("manager", context);
  return (scope) => tracing.then(() => openSpace(scope, context.values, telemetry(scope.space)));
});
