/** The workflow host: runs durable programs that direct agents and people. */
import { setFlagsFromString } from "node:v8";
import { runSpaceDaemon } from "../../shared/daemon/run.ts";
import { exportTraces } from "../../shared/daemon/tracing.ts";
import { workflowConfig } from "./config.ts";
import { openSpace } from "./open-space.ts";
import { workflowTelemetry } from "./telemetry.ts";

// Limits memory use. Unloaded runs end up in V8's old generation, which can otherwise grow to 4x its live size.
setFlagsFromString("--heap-growing-percent=50");

void runSpaceDaemon("workflow", workflowConfig, (context) => {
  const telemetry = workflowTelemetry(context);
  const tracing = exportTraces("workflow", context);
  return (scope) => tracing.then(() => openSpace(scope, context.values, telemetry(scope.space)));
});
