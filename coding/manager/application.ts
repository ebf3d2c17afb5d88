/** What coding tasks add to the manager. Every manager loads this file, so `on-demand` imports the rest at its first use. */
import type { ManagerApplication } from "../../services/manager/extension.ts";
import type { HostSettings } from "../../services/manager/host/context.ts";
import { WORKSPACE_OPERATIONS } from "./host-api.ts";
import { routingOnDemand } from "./on-demand/routing.ts";
import { workspaceOnDemand } from "./on-demand/workspace.ts";
import type { CodingSettings } from "./settings.ts";
import { NO_TELEMETRY, codingTelemetry } from "./telemetry.ts";

export { CODING_SETTINGS } from "./settings.ts";

export const CODING: ManagerApplication = {
  operations: { schemas: WORKSPACE_OPERATIONS, withoutExecution: { repositories: () => [] } },
  open: (metrics) => {
    const telemetryOf = metrics && codingTelemetry(metrics);
    return (space) => {
      const telemetry = telemetryOf?.(space) ?? NO_TELEMETRY;
      return {
        route: (context, settings) => routingOnDemand(context, settingsIn(space, settings), telemetry),
        openWorkspace: (context, settings) => workspaceOnDemand(context, settingsIn(space, settings), telemetry),
      };
    };
  },
};

function settingsIn(space: string, given: HostSettings): HostSettings & CodingSettings {
  const settings = given as HostSettings & CodingSettings;
  return { ...settings, repository: settings.repository?.replaceAll("{space}", space) };
}
