/** What the code that hosts agents depends on. */
import { join, resolve } from "node:path";
import type { ConnectOptions } from "../../../shared/core/broker/connection/connect.ts";
import type { CheckpointRequest, Checkpoints } from "../../../shared/checkpoints/client/checkpoints.ts";
import type { Log } from "../../../shared/daemon/process/log.ts";
import type { ApprovalRequest, Checkpoint } from "../../../shared/checkpoints/contract/shapes.ts";
import type { Principal } from "../../../shared/core/contract/principals.ts";
import type { Executor } from "../../../shared/agents/rows.ts";
import type { AgentIdentities } from "../../../shared/daemon/managed-identities.ts";
import type { UnreadAnswer, UnreadArgs } from "../../../shared/messaging/contract/delivery-status-shapes.ts";
import { type Catalog, createCatalog } from "../personas/catalog.ts";
import type { HostState } from "../shared-state.ts";
import type { Telemetry } from "../telemetry.ts";
import { EarlierLogs } from "./earlier-logs.ts";
import { type AgentFiles, type AgentRecord, agentFiles } from "./agent-files.ts";
import { UsageLimits } from "./usage-limits.ts";
import { type AgentUsers, agentUsers } from "./users.ts";
import { type Staging, UPLOADS, openStaging } from "./staging.ts";
import type { SandboxPlace } from "../sandbox/place.ts";
import { type ReadVariables, type VariableSettings, spaceVariables } from "../variables.ts";
import { type AgentWorktrees, NO_WORKTREES } from "./worktrees.ts";

export type HostContext = Pick<ConnectOptions, "servers" | "tls"> & {
  readonly space: string;
  /** The token exchange's URL, or the file in which the auth service records it. */
  readonly exchange: string;
  readonly workspace: string;
  /** The manager's data directory. */
  readonly data: string;
  /** The most agents that this manager runs in the space. */
  readonly capacity: number;
  /** See `../config.ts`. A remote manager has the defaults. */
  readonly standbySeconds?: number | undefined;
  readonly keepFailedSeconds?: number | undefined;
  /** This manager's instance id and epoch. */
  readonly executor: Executor;
  readonly variables: ReadVariables;
  readonly files: AgentFiles;
  readonly earlierLogs: EarlierLogs;
  /** The transcripts that were transferred to this manager. */
  readonly transcripts: Staging;
  /** The files that were uploaded for turns. */
  readonly uploads: Staging;
  /** The id of the environment that this manager runs in, if any. */
  readonly environment?: string | undefined;
  /** Whether to keep the machine awake during work. The default is true. */
  readonly keepAwake?: boolean | undefined;
  /** Gives each agent its own Unix user. Undefined if agents run as the manager's user. */
  readonly users: AgentUsers | undefined;
  /** The directories that a sandbox must protect. */
  readonly place: SandboxPlace;
  readonly agentWorktrees: AgentWorktrees;
  readonly usageLimits: UsageLimits;
  readonly state: HostState;
  /** Finds personas. */
  readonly catalog: Catalog;
  readonly identities: AgentIdentities;
  readonly checkpoints: Pick<Checkpoints, "get" | "wait" | "cancel"> & {
    readonly create: (request: CheckpointRequest & { readonly approval: ApprovalRequest }) => Promise<Checkpoint>;
  };
  /** Calls `listener` at the principal's next presence heartbeat. Returns a function that cancels this. */
  readonly onceOnline: (who: Principal, listener: () => void) => () => void;
  /** Counts the messages that wait in inboxes. */
  readonly unread: (args: UnreadArgs) => Promise<UnreadAnswer>;
  /** Despawns the agents that this one spawned, on any manager. */
  readonly despawnChildren: (parent: AgentRecord) => Promise<void>;
  /** Aborts when the space closes. */
  readonly closing: AbortSignal;
  readonly log: Log;
  readonly telemetry: Telemetry;
};

/** See `../config.ts`. */
export type HostSettings = Pick<
  HostContext,
  "exchange" | "workspace" | "data" | "capacity" | "environment" | "keepAwake" | "standbySeconds" | "keepFailedSeconds"
> &
  VariableSettings & {
    readonly personas: string;
    readonly teamPersonas?: string | undefined;
    readonly homes?: string | undefined;
    readonly worktreeRoot?: string | undefined;
  };

/** The dependencies that the store and the other daemons provide. */
export type HostServices = Pick<HostContext, "state" | "identities" | "checkpoints" | "unread" | "despawnChildren">;

/** Its agents can have no worktrees until `openHost` has added the application's. */
export function hostContext(
  settings: HostSettings,
  rest: Omit<
    HostContext,
    | keyof HostSettings
    | "usageLimits"
    | "variables"
    | "files"
    | "earlierLogs"
    | "transcripts"
    | "uploads"
    | "users"
    | "place"
    | "agentWorktrees"
    | "catalog"
  >,
): HostContext {
  const { data, personas, teamPersonas, homes } = settings;
  const personaFolders = [join(data, "personas"), teamPersonas, personas].filter((folder) => folder !== undefined);
  const users = homes === undefined ? undefined : agentUsers(resolve(homes));
  const variables = spaceVariables(settings);
  return {
    ...settings,
    ...rest,
    variables,
    files: agentFiles(data, rest.log),
    earlierLogs: new EarlierLogs(data),
    transcripts: openStaging(join(data, "transcripts")),
    uploads: openStaging(join(data, "uploads"), UPLOADS),
    users,
    usageLimits: new UsageLimits(),
    place: { data, personas, workspace: settings.workspace },
    agentWorktrees: NO_WORKTREES,
    catalog: createCatalog(personaFolders, rest.state, { ...settings, variables }),
  };
}
