/** Dependencies and helpers shared by the code that decides a space's submissions and records its goals. */
import type { NatsConnection } from "@nats-io/transport-node";
import { LRUCache } from "lru-cache";
import { assertCurrentLeader } from "../../../shared/core/broker/streams/current-leader.ts";
import { type UncheckedRow, bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { type FactWriter, readDecision } from "../../../shared/actions/server/facts.ts";
import { brokerLedgerStore } from "../../../shared/identity/server/broker-store.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import type {
  CheckpointHolder,
  CheckpointRef,
  CheckpointResponse,
} from "../../../shared/checkpoints/contract/shapes.ts";
import type { GoalStatus } from "../../../shared/actions/contract/goal-shapes.ts";
import { type SpaceNames, spaceNames } from "../../../shared/core/contract/names.ts";
import { containsCapability } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import { isCoreEndpoint } from "../../../shared/endpoints/contract/wire/names.ts";
import { copyCorrelation } from "../../../shared/endpoints/contract/wire/envelope.ts";
import type { Incarnation } from "../../../shared/endpoints/contract/wire/reply-subject.ts";
import { type Work, workKey } from "../../../shared/actions/contract/executor.ts";
import type { AcceptanceFact } from "../../../shared/actions/contract/facts.ts";
import { type SubmissionRef, noticeSubject } from "../../../shared/actions/contract/subjects.ts";
import { recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { AclRow, HeadRow, ledgerKey } from "../../../shared/identity/rows/ledger.ts";
import { CommitLog } from "../endpoints/commit-log.ts";
import { batchReads } from "../../../shared/core/async/batch-reads.ts";
import { type Contracts, createContracts } from "./contracts.ts";
import type { JournalHooks } from "./telemetry.ts";
import { hasRedeemedHandle } from "../../../shared/delegation/server/handle-access.ts";
import { presentsHandle } from "../../../shared/delegation/contract/handles.ts";
import { createResultQuota } from "./quota.ts";
import type { ReceiptKeys } from "./receipt-keys.ts";

export type JournalOptions = FactWriter & {
  readonly front: NatsConnection;
  readonly self: Incarnation;
  /** True in an open space, which has no authentication. */
  readonly isOpen: boolean;
  /** Reads actors' grants, for the target mode `child`. */
  readonly grants?: Pick<LedgerStore, "read"> | undefined;
  /** The setting `COTAL_STRICT`. */
  readonly isStrict?: boolean;
  readonly hooks: JournalHooks;
  readonly receipts?: ReceiptKeys;
  readonly resumeCheckpoint: (
    ref: CheckpointRef,
    by: CheckpointHolder,
    response: CheckpointResponse,
  ) => Promise<unknown>;
};

export type Journal = JournalOptions & {
  readonly names: SpaceNames;
  /** Absent in an open space, where neither callers nor targets are checked. */
  readonly ledger: LedgerStore | undefined;
  readonly contracts: Contracts;
  readonly commits: CommitLog;
  readonly readGrant: (key: string) => Promise<{ revision: number; capabilities: readonly string[] } | undefined>;
  readonly readRecord: (key: string) => Promise<UncheckedRow | undefined>;
  /** Recent acceptances, without their arguments. Only pruning makes one stale (`UNPRUNED_MS`). */
  readonly accepted: LRUCache<string, AcceptanceFact>;
  /** Rejects if the owner has as many stored results as it may. */
  readonly checkQuota: (owner: string) => Promise<void>;
};

const MAX_CACHED_ACCEPTANCES = 1024;
/** No acceptance is pruned until it is twice this old, so starting a younger one needs no check that it still exists. */
export const UNPRUNED_MS = 1000;

export function createJournal(options: JournalOptions): Journal {
  const { store, writer, space, isOpen } = options;
  const [acl, records] = [bucketOf(options, "acl"), bucketOf(options, "records")];
  return {
    ...options,
    names: spaceNames(space),
    ledger: isOpen ? undefined : brokerLedgerStore(store, writer, space),
    contracts: createContracts(options),
    commits: new CommitLog({ space, store, writer, kind: "resultlog" }),
    readGrant: batchReads(async (key) => {
      const row = await acl.get(key);
      return row && { revision: row.revision, capabilities: AclRow.safeParse(row.value).data?.capabilities ?? [] };
    }),
    readRecord: batchReads((key) => records.get(key)),
    accepted: new LRUCache({ max: MAX_CACHED_ACCEPTANCES }),
    checkQuota: createResultQuota(options),
  };
}

/** Returns the revision of the caller's grant, 0 if no grant is needed, or `undefined` if it lacks the capability. */
export async function authorize(
  journal: Journal,
  ref: SubmissionRef,
  capability?: string,
): Promise<number | undefined> {
  if (journal.isOpen || capability === undefined) return 0;
  const grant = await journal.readGrant(ledgerKey.acl(ref, ref.uid));
  // Daemons have no ACL row. The broker's permissions alone decide which built-in commands they may submit.
  if (grant === undefined) return isCoreEndpoint(ref.endpoint) ? 0 : undefined;
  if (grant.capabilities.some((held) => containsCapability(held, capability))) return grant.revision;
  const { space, ledger } = journal;
  // A handle may lend the capability. The broker already limits its holder to the lent commands, so any match will do.
  const isLent =
    ledger &&
    (await hasRedeemedHandle({ space, ledger, now: Date.now }, { principal: ref, uid: ref.uid }, ({ commands }) =>
      commands.some((lent) => lent.journal && lent.capability === capability),
    ));
  return isLent ? grant.revision : undefined;
}

/**
 * Whether the sender of a submission to a built-in endpoint was retired while it was queued. `authorize` cannot tell,
 * because such a command may need no capability, and its sender no ACL row.
 */
export async function isRetiredSender({ isOpen, readRecord }: Journal, ref: SubmissionRef): Promise<boolean> {
  if (isOpen || !isCoreEndpoint(ref.endpoint)) return false;
  const head = HeadRow.safeParse((await readRecord(recordKey("lifecycle", ref)))?.value).data;
  if (head?.lifecycleUid === ref.uid) return head.state !== "active";
  // The name may have been reused. A retirement leaves a `frontier` record under the old lifecycle's UID.
  return (await readRecord(recordKey("frontier", ref))) !== undefined;
}

/** Caches an acceptance for `findAcceptance`, with its request reduced to the fields that later steps read. */
export function rememberAcceptance({ accepted }: Journal, ref: SubmissionRef, fact: AcceptanceFact): void {
  const { v, id, op, goalId, from } = fact.request;
  const { endpoint, command } = op;
  const auth = fact.requires !== undefined && presentsHandle(fact.request.auth) ? fact.request.auth : undefined;
  const correlation = copyCorrelation(fact.request.correlation);
  const request = { v, id, goalId, auth, correlation, op: { endpoint, command }, from: { id: from.id, name: "" } };
  accepted.set(`${endpoint} ${workKey({ ...ref, sourceSeq: fact.sourceSeq })}`, {
    ...fact,
    request: { ...request, class: "journal", replyExpected: false },
  });
}

/** Returns the acceptance only if it is for the submission stored at stream sequence `ref.sourceSeq`. */
export async function findAcceptance(journal: Journal, ref: SubmissionRef & Work): Promise<AcceptanceFact | undefined> {
  return journal.accepted.get(`${ref.endpoint} ${workKey(ref)}`) ?? readAcceptance(journal, ref);
}

/**
 * Like `findAcceptance`, without the cache. An instance acknowledges work that has no acceptance without running it, and
 * writes nothing that could fail. So that answer must not come from a server that is cut off.
 */
export async function readAcceptance(journal: Journal, ref: SubmissionRef & Pick<Work, "sourceSeq">) {
  const read = async (): Promise<AcceptanceFact | undefined> => {
    const fact = await readDecision(journal, ref);
    return fact?.decision === "accepted" && fact.sourceSeq === ref.sourceSeq ? fact : undefined;
  };
  const found = await read();
  if (found !== undefined) return found;
  await assertCurrentLeader(journal.store, journal.names.epf);
  return read();
}

/** Tells the caller about a stored fact. Callers also poll, so a lost notice only delays them. */
export function notify({ front, space }: Journal, ref: SubmissionRef, status: GoalStatus): void {
  front.publish(noticeSubject(space, ref), Buffer.from(JSON.stringify(status)));
}
