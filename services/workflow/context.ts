/** What the parts of the workflow host share within one space. */
import type { Connection } from "../../shared/core/broker/connection/connect.ts";
import type { Checkpoints } from "../../shared/checkpoints/client/checkpoints.ts";
import type { Program } from "../../shared/workflows/language/index.ts";
import type { VerifiedContracts } from "../../shared/endpoints/client/resolve.ts";
import type { Incarnation } from "../../shared/endpoints/contract/wire/grammar.ts";
import type { RunIdentities } from "../../shared/daemon/managed-identities.ts";
import type { SpaceScope } from "../../shared/daemon/scope.ts";
import type { CreatedRun } from "./store/programs.ts";
import type { JournalAppender } from "./store/journal-appender.ts";
import type { HasOtherRuns } from "./store/run-actors.ts";
import type { RunTable } from "./store/run-table.ts";
import type { Store } from "./store/store.ts";
import type { Watcher } from "./store/watcher.ts";
import type { Telemetry } from "./telemetry.ts";
import type { RunQuota } from "./store/run-quota.ts";
import type { Caller } from "../../shared/core/contract/principals.ts";
import type { CommandName } from "../../shared/endpoints/contract/schema/declare.ts";
import type { RETENTION_CLUSTER } from "../../shared/spaces/contract/retention.ts";
import type { Stalls } from "./driver/stalls.ts";
import type { Requester } from "../../shared/requests/contract/requester.ts";
import type { RequestRef } from "../../shared/requests/contract/requests.ts";

export type HostSettings = {
  /** Maximum runs that this host has in memory at once. Further runs are queued. */
  readonly maxLoaded: number;
  /** Maximum unfinished runs in the space. */
  readonly maxRuns: number;
  /** How long a run may wait before it is unloaded from memory. */
  readonly unloadMs: number;
  /** Overrides the space's retention for runs, unless it is 0. */
  readonly retentionDays: number;
  /** The time that the process has to exit, once it is asked to stop. */
  readonly drainMs: number;
  /** How long a `spawn` step waits for a free slot. */
  readonly slotWaitSeconds: number;
  /** The setting `COTAL_STRICT`. */
  readonly isStrict?: boolean;
  /** Wraps the appender of a run's journal. Tests use it to fail or delay an append. */
  readonly wrapJournal?: (appender: JournalAppender, runId: string) => JournalAppender;
};

export type HostContext = {
  /** Names this process in a run's row. It is never reused. */
  readonly id: string;
  readonly me: Caller;
  readonly incarnation: Incarnation;
  readonly settings: HostSettings;
  /** Aborts when the space starts to close. */
  readonly stopping: AbortSignal;
  /** The broker's clock in epoch milliseconds, so that all hosts agree on deadlines. */
  readonly now: () => number;
  readonly store: Store;
  /** Appends to any journal. A run reaches it through `runs/run-access.ts`. */
  readonly journals: JournalAppender;
  readonly table: RunTable;
  /** The runs whose row this host is creating with its own claim. The driver that starts on seeing that row removes the entry. */
  readonly created: Map<string, CreatedRun>;
  readonly stalls: Stalls;
  /** Reports when the condition that a run waits for holds. */
  readonly watcher: Watcher;
  readonly telemetry: Telemetry;
  readonly identities: RunIdentities;
  readonly withinQuota: RunQuota;
  readonly hasOtherRuns: HasOtherRuns;
  readonly callProvisioner: (command: CommandName<typeof RETENTION_CLUSTER>, args: object) => Promise<unknown>;
  readonly requesterOfParent: (parent: RequestRef) => Promise<Requester>;
  readonly verified: VerifiedContracts;
  readonly checkpoints: Checkpoints;
  /** Validates and compiles a program, using a cache. */
  readonly compile: (source: string, name: string, language: string) => Program;
  readonly connect: SpaceScope["connectForTask"];
  /** Opens a connection that may purge journals and rows. The caller closes it. */
  readonly connectPruner: () => Promise<Connection>;
};
