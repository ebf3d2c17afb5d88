/** The manager: starts agent programs from personas, and keeps them running. */
import { runService } from "../../shared/service/run.ts";
import { exportTraces } from "../../shared/service/tracing.ts";
import { managerConfig } from "./config.ts";
import { openSpace } from "./open-space.ts";
import { retireAndExit } from "./retire.ts";
import { managerTelemetry } from "./telemetry.ts";

void runService("manager", managerConfig, (context) => {
  if (context.values.retire) return retireAndExit(context);
  const telemetry = managerTelemetry(context);
  const tracing = exportTraces("manager", context);
  return (scope) => tracing.then(() => openSpace(scope, context.values, telemetry(scope.space)));
});
