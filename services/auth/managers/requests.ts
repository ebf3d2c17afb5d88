/**
 * Records a manager's registration requests (§13.6): the results of those that have an `operationId`, and the terms that
 * its latest `prepare` staged. The caller runs one request per instance at a time.
 *
 * Invariant: a request's fingerprint is stored before its first effect, and its result after the last.
 */
import { z } from "zod";
import { canonicalDigest } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { Registration } from "../../../shared/identity/contract/authorities.ts";
import { type LedgerStore, putRow, readRow } from "../../../shared/identity/server/store.ts";

/** A manager renews about twice an hour. An older request that is repeated runs again, which every step allows. */
const MAX_OPERATIONS = 32;

const StagedTerms = z.object({ userKey: z.string(), clusterDigests: z.array(z.string()), lifeSeconds: z.int() });
export type StagedTerms = z.infer<typeof StagedTerms>;

const RequestsRow = z.object({
  staged: StagedTerms.optional(),
  /** Oldest first. A result's sentinel is no secret, because it is useless without the manager's key. */
  operations: z.array(z.object({ key: z.string(), fingerprint: z.string(), result: Registration.optional() })),
});
type RequestsRow = z.infer<typeof RequestsRow>;

const keyOf = (instanceId: string): string => `stage.${instanceId}.requests`;
const read = (ledger: LedgerStore, instanceId: string) => readRow(ledger, "auth", keyOf(instanceId), RequestsRow);

async function update(
  ledger: LedgerStore,
  instanceId: string,
  change: (row: RequestsRow) => RequestsRow,
): Promise<void> {
  const found = await read(ledger, instanceId);
  await putRow(ledger, "auth", keyOf(instanceId), change(found?.value ?? { operations: [] }), found);
}

/** Does nothing for a repeated `prepare`, so that the key keeps its first terms. */
export async function stageTerms(ledger: LedgerStore, instanceId: string, staged: StagedTerms): Promise<void> {
  if ((await readStagedTerms(ledger, instanceId, staged.userKey)) !== undefined) return;
  await update(ledger, instanceId, (row) => ({ ...row, staged }));
}

/** Returns `undefined` if a later process has prepared, or if the row has no staged terms. */
export async function readStagedTerms(
  ledger: LedgerStore,
  instanceId: string,
  userKey: string,
): Promise<StagedTerms | undefined> {
  const staged = (await read(ledger, instanceId))?.value.staged;
  return staged?.userKey === userKey ? staged : undefined;
}

/** The key of the latest `prepare` that has completed. */
export const stagedKey = async (ledger: LedgerStore, instanceId: string): Promise<string | undefined> =>
  (await read(ledger, instanceId))?.value.staged?.userKey;

/** `hostUid` is the lifecycle of the actor that sent it, if any. Another actor's ids are separate. */
type Operation = { readonly instanceId: string; readonly hostUid: string | undefined; readonly operationId: string };

/** Returns the recorded result of a repeat. Throws `conflict` if the id was used for another request. */
export async function runOnce(
  ledger: LedgerStore,
  { instanceId, hostUid = instanceId, operationId }: Operation,
  request: object,
  run: () => Promise<Registration>,
): Promise<Registration> {
  const entry = { key: `${hostUid}.${operationId}`, fingerprint: canonicalDigest(request) };
  const earlier = (await read(ledger, instanceId))?.value.operations.find(({ key }) => key === entry.key);
  if (earlier !== undefined && earlier.fingerprint !== entry.fingerprint)
    throw notExecuted(ErrorCode.Conflict, "this operationId was used for another request", "use a new operationId");
  if (earlier?.result !== undefined) return earlier.result;
  const record = (result?: Registration): Promise<void> =>
    update(ledger, instanceId, (row) => {
      const others = row.operations.filter(({ key }) => key !== entry.key);
      return { ...row, operations: [...others, { ...entry, result }].slice(-MAX_OPERATIONS) };
    });
  if (earlier === undefined) await record();
  const result = await run();
  await record(result);
  return result;
}
