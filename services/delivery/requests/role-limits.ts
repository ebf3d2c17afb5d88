/** Stores the roles' limits for each caller, and whether they keep the text of requests. A change takes effect in every process within a second. */
import type { Bucket } from "../../../shared/core/broker/storage/bucket.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/serve.ts";
import { type CallerLimits, ROLE_LIMITS_CLUSTER } from "../../../shared/requests/contract/caller-limits.ts";
import { RoleLimitsRow, roleLimitsKey } from "../../../shared/requests/rows.ts";
import { createRecentReads } from "../../../shared/core/async/recent-reads.ts";

export type ReadCallerLimits = (role: string) => Promise<CallerLimits | undefined>;

export type RoleLimitsStore = {
  readonly read: ReadCallerLimits;
  readonly keepsText: (role: string) => Promise<boolean>;
  readonly handlers: HandlerTable;
};

export function createRoleLimitsStore(records: Bucket, onChange: () => void): RoleLimitsStore {
  const recent = createRecentReads(async (role) => {
    const stored = await records.read(roleLimitsKey(role), RoleLimitsRow);
    return stored?.value;
  });
  const change = async (role: string, fields: Partial<RoleLimitsRow>): Promise<void> => {
    await records.update(roleLimitsKey(role), (current): RoleLimitsRow => ({
      ...RoleLimitsRow.safeParse(current).data,
      v: 1,
      role,
      ...fields,
    }));
    recent.forget(role);
  };
  const handlers = handlersOf(ROLE_LIMITS_CLUSTER, {
    "role-limits-set": async ({ role, perCaller, team }) => {
      await change(role, { perCaller, team });
      onChange();
      return {};
    },
    "role-text-set": async ({ role, keeps, team }) => {
      await change(role, { keepsText: keeps ? { team } : undefined });
      return {};
    },
    "role-limits": async () => {
      const rows = await records.list(recordFilter("rolelimits"), RoleLimitsRow);
      const limited = rows.map(({ value }) => value).filter(({ perCaller }) => perCaller !== undefined);
      const keepingText = rows.flatMap(({ value: { role, keepsText } }) => (keepsText ? [{ role, ...keepsText }] : []));
      return { roles: limited.map(({ role, perCaller, team }) => ({ role, perCaller, team })), keepingText };
    },
  });
  return {
    read: async (role) => (await recent.get(role))?.perCaller,
    keepsText: async (role) => (await recent.get(role))?.keepsText !== undefined,
    handlers,
  };
}
