/** Answers `request-totals` from the sums of the days that it asks for. It reads neither requests nor pages. */
import type { Bucket } from "../../../../shared/core/broker/storage/bucket.ts";
import { badRequest } from "../../../../shared/core/contract/errors.ts";
import {
  OTHERS,
  TOTALS_RETENTION_DAYS,
  type TotalLine,
  type TotalsArgs,
  type TotalsPage,
  type TotalsQuery,
} from "../../../../shared/requests/contract/totals.ts";
import { DAY_MS, dayOf, startOfDay } from "../../../../shared/requests/totals/days.ts";
import { mergeLines, withNames } from "../../../../shared/requests/totals/lines.ts";
import { SHARDS_PER_DAY, type Shard, UsageSumsRow, usageSumsKey } from "../../../../shared/requests/totals/rows.ts";
import { isActor, isPerson } from "../operator/list.ts";
import { bytesOf } from "./size-limits.ts";

/** The sums of one shard are smaller, and the smallest `max_payload` is larger. */
const ANSWER_BYTES = 200 * 1024;
/** After this long, a call returns what it has, with a cursor. */
const READ_MS = 2000;
const CONCURRENT_READS = 8;

export async function readTotals(records: Bucket, args: TotalsArgs): Promise<TotalsPage> {
  const stopAt = performance.now() + READ_MS;
  const byDay = new Map<string, { readonly lines: TotalLine[]; readonly bytes: number }>();
  let mayFallShort = false;
  const pageOf = (cursor?: number): TotalsPage => ({
    days: Array.from(byDay, ([day, { lines }]) => ({ day, lines })),
    mayFallShort,
    cursor,
  });
  let answerBytes = 0;
  let position = args.cursor ?? 0;
  for await (const { shard, stored } of readSums(records, shardsOf(args).slice(position))) {
    mayFallShort ||= stored.some((line) => mayHideMatch(line, args));
    const selected = select(stored, args);
    if (selected.length > 0) {
      const day = args.by.includes("day") ? shard.day : "";
      const earlier = byDay.get(day);
      const lines = mergeLines([...(earlier?.lines ?? []), ...selected]);
      const bytes = bytesOf({ day, lines });
      answerBytes += bytes - (earlier?.bytes ?? 0);
      if (answerBytes > ANSWER_BYTES && byDay.size > 0) return pageOf(position);
      byDay.set(day, { lines, bytes });
    }
    position += 1;
    if (performance.now() > stopAt) return pageOf(position);
  }
  return pageOf();
}

/** A requester has the same index on every day. In this order, its lines are therefore merged within one answer. */
function shardsOf({ from, to }: TotalsQuery): Shard[] {
  const count = (startOfDay(to) - startOfDay(from)) / DAY_MS + 1;
  if (Number.isNaN(count)) throw badRequest(`${from} or ${to} is not a day of the calendar`);
  if (count < 1) throw badRequest(`the first day, ${from}, is after the last, ${to}`);
  if (count > TOTALS_RETENTION_DAYS)
    throw badRequest(
      `totals are kept for ${TOTALS_RETENTION_DAYS} days, and this asks for ${count}`,
      "ask for fewer days",
    );
  const days = Array.from({ length: count }, (_, offset) => dayOf(startOfDay(from) + offset * DAY_MS));
  return Array.from({ length: SHARDS_PER_DAY }, (_, index) => days.map((day) => ({ day, index }))).flat();
}

async function* readSums(
  records: Bucket,
  shards: readonly Shard[],
): AsyncGenerator<{ readonly shard: Shard; readonly stored: readonly TotalLine[] }> {
  for (let start = 0; start < shards.length; start += CONCURRENT_READS) {
    yield* await Promise.all(
      shards.slice(start, start + CONCURRENT_READS).map(async (shard) => ({
        shard,
        stored: (await records.read(usageSumsKey(shard), UsageSumsRow))?.value.lines ?? [],
      })),
    );
  }
}

const mayHideMatch = ([requester, recipient]: TotalLine, filter: TotalsQuery): boolean =>
  (filter.requester !== undefined && requester === OTHERS) || (filter.role !== undefined && recipient === OTHERS);

function select(lines: readonly TotalLine[], { by, requester: wanted, role }: TotalsQuery): TotalLine[] {
  const [isByRequester, isByRole] = [by.includes("requester"), by.includes("role")];
  const isWanted = (requester: string): boolean =>
    wanted === undefined || requester === wanted || isActor(requester, wanted) || isPerson(requester, wanted);
  return lines
    .filter(([requester]) => isWanted(requester))
    .filter(([, recipient]) => role === undefined || recipient === role)
    .map((line) => withNames(line, isByRequester ? line[0] : "", isByRole ? line[1] : ""));
}
