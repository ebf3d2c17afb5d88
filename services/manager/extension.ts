/** What an application adds to the manager: further commands, and the worktrees in which agents can work. */
import type { Metrics } from "../../shared/daemon/process/metrics.ts";
import type { HandlerTable } from "../../shared/endpoints/server/handlers.ts";
import type { HostApi } from "./host-api.ts";
import type { HostedAgents } from "./host/agents.ts";
import { type HostContext, type HostSettings, hostContext } from "./host/context.ts";
import type { AddedHosting } from "./host/operations.ts";
import type { RoutingContext } from "./routing/access.ts";
import type { RunManagers } from "./routing/run-managers.ts";
import type { SharedState } from "./shared-state.ts";

/** `metrics` is undefined for a manager that nothing scrapes. */
export type ManagerApplication = (metrics: Metrics | undefined) => (space: string) => SpaceApplication;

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
  readonly watchAgents: (agents: HostedAgents) => void;
  /** Starts its background work. A remote manager has no `state`. */
  readonly start: (agents: HostedAgents, state?: SharedState) => AddedHosting | undefined;
  /** For a manager that is being retired. */
  readonly tearDown: () => Promise<void>;
};

export function openHost(
  application: SpaceApplication | undefined,
  ...[settings, rest]: Parameters<typeof hostContext>
): ApplicationWorkspace {
  const context = hostContext(settings, rest);
  const ignore = (): undefined => undefined;
  return (
    application?.openWorkspace(context, settings) ?? {
      context,
      watchAgents: ignore,
      start: ignore,
      tearDown: async () => undefined,
    }
  );
}
