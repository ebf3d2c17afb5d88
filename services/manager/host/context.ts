/** What the code that hosts agents depends on. */
import type { Checkpoints } from "../../../shared/client/checkpoints/checkpoints.ts";
import type { Log } from "../../../shared/daemon/log.ts";
import type { Principal } from "../../../shared/protocol/base/principals.ts";
import type { Executor } from "../../../shared/protocol/ledger/agent-rows.ts";
import type { AgentIdentities } from "../../../shared/service/managed-identities.ts";
import type { Catalog } from "../personas/catalog.ts";
import type { SharedState } from "../shared-state.ts";
import type { Telemetry } from "../telemetry.ts";
import type { AgentFiles, AgentRecord } from "./agent-files.ts";
import type { AgentUsers } from "./users.ts";

export type HostContext = {
  readonly space: string;
  readonly servers: readonly string[];
  readonly exchange: string;
  readonly workspace: string;
  readonly capacity: number;
  readonly executor: Executor;
  readonly files: AgentFiles;
  /** Undefined if agents run as the manager's user. */
  readonly users: AgentUsers | undefined;
  readonly state: SharedState;
  readonly catalog: Catalog;
  readonly identities: AgentIdentities;
  readonly checkpoints: Checkpoints;
  /** Calls `listener` at the principal's next presence heartbeat. Returns a function that cancels this. */
  readonly onceOnline: (who: Principal, listener: () => void) => () => void;
  /** Despawns the agents that this one spawned, on any manager. */
  readonly despawnChildren: (parent: AgentRecord) => Promise<void>;
  /** Aborts when the space closes. */
  readonly closing: AbortSignal;
  readonly log: Log;
  readonly telemetry: Telemetry;
};
