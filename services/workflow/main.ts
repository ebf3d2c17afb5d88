/** The workflow host: runs durable programs that direct agents and people. */
import { runService } from "../../shared/service/run.ts";
import { workflowConfig } from "./config.ts";
import { openSpace } from "./open-space.ts";
import { workflowTelemetry } from "./telemetry.ts";

await runService("workflow", workflowConfig, (context) => {
  const telemetry = workflowTelemetry(context);
  return (scope) => openSpace(scope, context.values, telemetry(scope.space));
});
