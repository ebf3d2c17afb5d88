/**
 * Tells the launcher, which cannot read the store, what a space publishes. The file has one name in each line, and does
 * not exist if there is none. It is written again whenever the space opens, so it also follows a crash or a restore.
 */
import { rmSync } from "node:fs";
import pLimit from "p-limit";
import { ALL_PUBLICATIONS, PublicationRow } from "../../../shared/a2a/rows.ts";
import type { Bucket } from "../../../shared/core/broker/storage/bucket.ts";
import type { SpaceScope } from "../../../shared/daemon/scope.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";

/** Writes the file, and returns the function that updates it. After a failure, it tries again about once a minute. */
export async function maintainNamesFile(
  { space, log, onRenew }: SpaceScope,
  records: Bucket,
  pattern: string | undefined,
): Promise<() => Promise<void>> {
  if (pattern === undefined) return () => Promise.resolve();
  const path = pattern.replace("{space}", space);
  const inTurn = pLimit(1);
  let isCurrent = false;
  const update = (): Promise<void> =>
    inTurn(async () => {
      try {
        await writeNames(path, records);
        isCurrent = true;
      } catch (err) {
        isCurrent = false;
        log.warn("Cannot tell the launcher what the space publishes", { err });
      }
    });
  onRenew(() => (isCurrent ? undefined : update()));
  await update();
  return update;
}

async function writeNames(path: string, records: Bucket): Promise<void> {
  const rows = await records.list(ALL_PUBLICATIONS, PublicationRow);
  const lines = rows.flatMap(({ value }) => (value.publication === undefined ? [] : `${value.name}\n`));
  if (lines.length === 0) rmSync(path, { force: true });
  else writePrivate(path, lines.join(""));
}
