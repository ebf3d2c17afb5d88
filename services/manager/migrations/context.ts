/** What a migration of a manager's data gets. */
import type { Migration } from "../../../shared/daemon/migrations/migrate.ts";
import type { Log } from "../../../shared/daemon/process/log.ts";

export type MigrationContext = {
  /** The manager's data directory for one space. */
  readonly data: string;
  readonly log: Pick<Log, "info" | "warn">;
};

export type ManagerMigration = Migration<MigrationContext>;
