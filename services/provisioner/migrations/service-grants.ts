/**
 * Marks the grants from before 0.6.0 as not passed on, which is what their owners agreed to.
 *
 * Those releases and 0.6.0 stored the same rows, so only a row's time tells them apart. A row that 0.6.0 has written may
 * also hold older grants of other services. It is left as it is, and `cotal doctor` asks for a choice.
 *
 * Invariant: each row is marked with one compare-and-set, so a crash or a second provisioner does no harm.
 */
import { retryOnConflict } from "../../../shared/core/broker/errors.ts";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { leaderLast } from "../../../shared/core/broker/storage/leader.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import { CallerPolicyRow } from "../../../shared/user-services/rows.ts";
import { artifactSubject } from "../endpoints/artifacts.ts";
import type { MigrationContext } from "./context.ts";

/** Only the provisioner of 0.6.0 publishes this artifact: once, before it first serves a space (`builtin-publisher.ts`). */
const MARKER_OF_0_6_0 = "sha256:31565d98ea83fd09261b8a494b230c6e7f46be1dd3a0a1a7cf4ed706bf369a2b";
const ATTEMPTS = 8;

const isUnmarked = ({ grants }: CallerPolicyRow): boolean => grants.some(({ passOn }) => passOn === undefined);

export const markedAsEarlier = ({ grantee, grants }: CallerPolicyRow, isAssumed: boolean): CallerPolicyRow => ({
  grantee,
  grants: grants.map((grant) => (grant.passOn === undefined ? { ...grant, passOn: false, isAssumed } : grant)),
});

export async function markEarlierGrants(context: MigrationContext, onItem: () => void): Promise<void> {
  const { store, names } = context;
  const records = bucketOf(context, "records");
  const policies = await records.list(recordFilter("servicepolicy"), CallerPolicyRow);
  const unmarked = policies.filter(({ value }) => isUnmarked(value));
  if (unmarked.length === 0) return;
  const marker = await leaderLast(store, names.epc, artifactSubject(context, MARKER_OF_0_6_0));
  // If 0.6.0 has served the space, runs and agents may rely on the access by now, so the owner must hear of the change.
  const isAssumed = marker !== undefined;
  await context.withUpgrader(async (upgrader) => {
    const writable = bucketOf({ store: upgrader, names }, "records");
    for (const { key } of unmarked) {
      await retryOnConflict(ATTEMPTS, async () => {
        const row = await records.readIfValid(key, CallerPolicyRow);
        if (row === undefined || !isUnmarked(row.value) || row.timeMs >= (marker?.timeMs ?? Infinity)) return;
        await writable.put(key, markedAsEarlier(row.value, isAssumed), { ifRevision: row.revision });
      });
      onItem();
    }
  });
}
