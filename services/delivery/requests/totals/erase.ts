/** Replaces an actor's name in the totals, as a requester and as a recipient. The figures stay. */
import { retryOnConflict } from "../../../../shared/core/broker/errors.ts";
import { streamState } from "../../../../shared/core/broker/streams/ensure.ts";
import { kvKeyOf } from "../../../../shared/core/contract/broker-subjects.ts";
import { recordFilter } from "../../../../shared/endpoints/rows/record-kinds.ts";
import { AGENT_PREFIX, ERASED_ACTOR, type TotalLine } from "../../../../shared/requests/contract/totals.ts";
import { mergeLines, withNames } from "../../../../shared/requests/totals/lines.ts";
import { UsagePageRow, UsageSumsRow, shardOfKey } from "../../../../shared/requests/totals/rows.ts";
import { MAX_WRITE_ATTEMPTS } from "../context.ts";
import type { CursorStore } from "../cursors.ts";
import { type Entry, readRows } from "../lookup/read.ts";
import { isActor } from "../operator/list.ts";
import type { SumsWriter } from "./sums.ts";

/** Call it after counting has caught up, because an entry that is added later has the name. It is safe to repeat. */
export async function eraseFromTotals(store: CursorStore, sums: SumsWriter, address: string): Promise<void> {
  const { records } = store;
  const rename = (line: TotalLine): TotalLine => {
    const [requester, recipient] = line;
    return withNames(
      line,
      requester === address ? ERASED_ACTOR : requester,
      recipient === AGENT_PREFIX + address ? AGENT_PREFIX + ERASED_ACTOR : recipient,
    );
  };

  const pageKeys = await keysOfRowsWith(store, "requsage", address);
  for (const key of pageKeys) {
    await retryOnConflict(MAX_WRITE_ATTEMPTS, async () => {
      const page = await records.read(key, UsagePageRow);
      if (page === undefined) return;
      for (const entry of Object.values(page.value.entries)) entry.line = rename(entry.line);
      await records.put(key, page.value, { ifRevision: page.revision });
    });
  }

  for (const key of await keysOfRowsWith(store, "reqsums", address)) {
    await sums.update(shardOfKey(key));
    await retryOnConflict(MAX_WRITE_ATTEMPTS, async () => {
      const stored = await records.read(key, UsageSumsRow);
      if (stored?.value.isFinal !== true) return;
      const lines = mergeLines(stored.value.lines.map(rename));
      await records.put(key, { ...stored.value, lines }, { ifRevision: stored.revision });
    });
  }
}

/** Returns the addresses in the totals that match `owner.actor`, or an actor's name. */
export async function findInTotals(store: CursorStore, name: string): Promise<string[]> {
  const addresses = new Set<string>();
  for (const key of await keysOfRowsWith(store, "reqsums", name)) {
    for (const [requester, recipient] of (await store.records.read(key, UsageSumsRow))?.value.lines ?? [])
      for (const address of [requester, recipient.slice(AGENT_PREFIX.length)])
        if (isActor(address, name)) addresses.add(address);
  }
  return [...addresses];
}

/** Finds the rows with a string that ends in `name`, without parsing the others. */
async function keysOfRowsWith(
  { nc, records }: CursorStore,
  kind: "requsage" | "reqsums",
  name: string,
): Promise<Set<string>> {
  const keys = new Set<string>();
  const onEntry = ({ subject, data }: Entry): boolean => {
    const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
    if (bytes.includes(`${name}"`)) keys.add(kvKeyOf(records.name, subject) ?? "");
    return true;
  };
  const { lastSeq } = await streamState(nc, records.stream);
  const filter = records.subject(recordFilter(kind));
  await readRows(nc, { stream: records.stream, filter, after: 0, lastSeq, onEntry });
  return keys;
}
