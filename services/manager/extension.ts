/** What an application adds to the manager: further commands, and the worktrees in which agents can work. */
import type { Metrics } from "../../shared/daemon/process/metrics.ts";
import type { HandlerTable } from "../../shared/endpoints/server/handlers.ts";
import type { HostApi } from "./host-api.ts";
import type { HostedAgents } from "./host/agents.ts";
import { type HostContext, type HostSettings, hostContext } from "./host/context.ts";
import type { AddedHosting } from "./host/operations.ts";
import { type ApplicationOperations, OperationTable } from "./operation-table.ts";
import type { RoutingContext } from "./routing/access.ts";
import type { RunManagers } from "./routing/run-managers.ts";
import type { SharedState } from "./shared-state.ts";

export type ManagerApplication = {
  /** What it adds to the operations of `host-api.ts`. */
  readonly operations: ApplicationOperations;
  /** `metrics` is undefined for a manager that nothing scrapes. */
  readonly open: (metrics: Metrics | undefined) => (space: string) => SpaceApplication;
};

/** `settings` also has the values of the application's own settings. */
export type SpaceApplication = {
  readonly route: (context: RoutingContext, settings: HostSettings) => ApplicationRouting;
  readonly openWorkspace: (context: HostContext, settings: HostSettings) => ApplicationWorkspace;
};

/** The part that serves the whole space. A remote manager has none. */
export type ApplicationRouting = {
  readonly runs: RunManagers;
  readonly handlers: HandlerTable;
  readonly wrapOperations: (operations: HostApi) => HostApi;
  /** Starts its background work, once this manager's own operations can be called. */
  readonly start: () => void;
};

/** The part for a manager that hosts agents. */
export type ApplicationWorkspace = {
  /** The host's context, with the application's worktrees. */
  readonly context: HostContext;
  /** Starts its background work. A remote manager has no `state`. */
  readonly start: (agents: HostedAgents, state?: SharedState) => AddedHosting | undefined;
  /** For a manager that is being retired. */
  readonly tearDown: () => Promise<void>;
};

export const operationTableOf = (application: ManagerApplication | undefined): OperationTable =>
  new OperationTable(application?.operations);

export function openHost(
  application: SpaceApplication | undefined,
  ...[settings, rest]: Parameters<typeof hostContext>
): ApplicationWorkspace {
  const context = hostContext(settings, rest);
  return (
    application?.openWorkspace(context, settings) ?? {
      context,
      start: () => undefined,
      tearDown: async () => undefined,
    }
  );
}
