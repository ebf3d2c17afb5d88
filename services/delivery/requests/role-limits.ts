/** Stores the roles' limits for each caller. A change takes effect in every process within a second. */
import type { Bucket } from "../../../shared/core/broker/storage/bucket.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/serve.ts";
import { type CallerLimits, ROLE_LIMITS_CLUSTER } from "../../../shared/requests/contract/caller-limits.ts";
import { RoleLimitsRow, roleLimitsKey } from "../../../shared/requests/rows.ts";
import { createRecentReads } from "../../../shared/core/async/recent-reads.ts";

export type ReadCallerLimits = (role: string) => Promise<CallerLimits | undefined>;

export type RoleLimitsStore = { readonly read: ReadCallerLimits; readonly handlers: HandlerTable };

export function createRoleLimitsStore(records: Bucket, onChange: () => void): RoleLimitsStore {
  const recent = createRecentReads(async (role) => {
    const stored = await records.read(roleLimitsKey(role), RoleLimitsRow);
    return stored?.value.perCaller;
  });
  const handlers = handlersOf(ROLE_LIMITS_CLUSTER, {
    "role-limits-set": async (limits) => {
      await records.update(roleLimitsKey(limits.role), (): RoleLimitsRow => ({ v: 1, ...limits }));
      recent.forget(limits.role);
      onChange();
      return {};
    },
    "role-limits": async () => {
      const rows = await records.list(recordFilter("rolelimits"), RoleLimitsRow);
      const limited = rows.map(({ value }) => value).filter(({ perCaller }) => perCaller !== undefined);
      return { roles: limited.map(({ role, perCaller, team }) => ({ role, perCaller, team })) };
    },
  });
  return { read: recent.get, handlers };
}
