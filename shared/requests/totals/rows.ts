/**
 * The stored totals, in the records bucket. A day's requests are divided by requester into **shards**. A shard has **pages**, with an
 * entry for each request, and one row with their **sums**. See services/delivery/requests/totals/README.md.
 */
import { z } from "zod";
import { parseRecordKey, recordKey } from "../../endpoints/rows/record-kinds.ts";
import { TotalLine } from "../contract/totals.ts";

/** Stored rows depend on this number. */
export const SHARDS_PER_DAY = 16;

export type Shard = { readonly day: string; readonly index: number };

export const UsagePageRow = z.object({
  v: z.literal(1),
  /** By the digest of the request's message id. `revision` is that of the request's row, or 0 after a restore. */
  entries: z.record(z.string(), z.object({ revision: z.int(), line: TotalLine })),
});
export type UsagePageRow = z.infer<typeof UsagePageRow>;

/** Once `isFinal` is set, the shard's pages no longer count, and are removed. */
export const UsageSumsRow = z.object({ v: z.literal(1), lines: z.array(TotalLine), isFinal: z.boolean() });
export type UsageSumsRow = z.infer<typeof UsageSumsRow>;

export const usageSumsKey = ({ day, index }: Shard): string => recordKey("reqsums", { id: day, token: String(index) });

export const usagePageKey = ({ day, index }: Shard, path: string): string =>
  recordKey("requsage", { id: day, token: String(index), kind: `p${path}` });

export const usagePagesOf = ({ day, index }: Shard): string => `requsage.${day}.${index}.*`;

/** For the key of a page or of sums. */
export function shardOfKey(key: string): Shard {
  const { id = "", token } = parseRecordKey(key)?.values ?? {};
  return { day: id, index: Number(token) };
}
