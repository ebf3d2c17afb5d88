/** What coding tasks add to the manager. */
import type { ManagerApplication } from "../../services/manager/extension.ts";
import { addOperations } from "../../services/manager/host-api.ts";
import type { HostSettings } from "../../services/manager/host/context.ts";
import { WORKSPACE_OPERATIONS } from "./host-api.ts";
import { openHostedWorkspace } from "./hosting.ts";
import { routeTasks } from "./routing/start.ts";
import type { CodingSettings } from "./settings.ts";
import { NO_TELEMETRY, codingTelemetry } from "./telemetry.ts";

export { CODING_SETTINGS } from "./settings.ts";

addOperations(WORKSPACE_OPERATIONS, { repositories: () => [] });

export const CODING: ManagerApplication = (metrics) => {
  const telemetryOf = metrics && codingTelemetry(metrics);
  return (space) => {
    const telemetry = telemetryOf?.(space) ?? NO_TELEMETRY;
    return {
      route: (context, settings) => routeTasks(context, settingsIn(space, settings), telemetry),
      openWorkspace: (context, settings) => openHostedWorkspace(context, settingsIn(space, settings), telemetry),
    };
  };
};

function settingsIn(space: string, given: HostSettings): HostSettings & CodingSettings {
  const settings = given as HostSettings & CodingSettings;
  return { ...settings, repository: settings.repository?.replaceAll("{space}", space) };
}
