/** Stores the limits on work, prunes what has outlived the retention, and prunes what belongs to pruned runs. */
import type { NatsConnection } from "@nats-io/transport-node";
import { LRUCache } from "lru-cache";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { type StoredEntry, leaderEntries } from "../../../shared/core/broker/storage/leader.ts";
import { type Page, directPage } from "../../../shared/core/broker/storage/pages.ts";
import { removeEntry } from "../../../shared/core/broker/storage/remove.ts";
import { isPruned } from "../../../shared/core/broker/storage/stored-headers.ts";
import { createWriter } from "../../../shared/core/broker/storage/write.ts";
import {
  NO_WORK_LIMITS,
  type PrunedRun,
  RETENTION_CLUSTER,
  WORK_LIMITS_KEY,
  WorkLimits,
  type WorkLimitsChange,
} from "../../../shared/spaces/contract/retention.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { parseJson } from "../../../shared/core/contract/json.ts";
import { bucketStream } from "../../../shared/core/contract/names.ts";
import { samePrincipal, type Caller } from "../../../shared/core/contract/principals.ts";
import { EndpointName, isCoreEndpoint } from "../../../shared/endpoints/contract/wire/names.ts";
import { factFilter } from "../../../shared/actions/contract/subjects.ts";
import { launchFilter } from "../../../shared/agents/rows.ts";
import { recordFilter } from "../../../shared/endpoints/rows/record-kinds.ts";
import { CheckpointSpec } from "../../../shared/checkpoints/rows.ts";
import { runRecordKey } from "../../../shared/workflows/rows/records.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import { readWorkLimits, sweepUntilStopped } from "../../../shared/daemon/retention.ts";
import type { CheckpointStore } from "../checkpoints/store.ts";
import type { SpaceContext } from "../context.ts";
import type { Journal } from "../goal-store/context.ts";
import { inboxReplicas } from "../messaging/inbox-replicas.ts";
import { isListed } from "../user-services/store.ts";
import { pruneCheckpoint } from "./checkpoints.ts";
import { type Pass, hasFrontier, pruneDecision, pruneLaunch } from "./goals.ts";
import { refillUntilStopped, releaseReserve, withReserve } from "./reserve.ts";
import { APPROVAL_ERASURE_CLUSTER, STORE_COMPACTION_CLUSTER } from "../../../shared/spaces/contract/erasure.ts";
import { eraseApprovals } from "./approvals.ts";

const CONCURRENCY = 16;
const PAGE = 256;

/** `state` has the connection that may write checkpoints and the limits. */
type Pruner = { readonly journal: Journal; readonly state: CheckpointStore; readonly stopping: AbortSignal };

export function startRetention(
  context: SpaceContext,
  journal: Journal,
  stateStore: NatsConnection,
  stopping: AbortSignal,
): HandlerTable {
  const state = { ...context, store: stateStore, writer: createWriter({ nc: stateStore }) };
  const pruner = { journal, state, stopping };
  const { onFault } = journal.hooks;
  void refillUntilStopped(context, onFault, stopping);
  void sweepUntilStopped(
    {
      retentionSeconds: async () => (await readWorkLimits(stateStore, context.space)).retentionSeconds,
      sweep: (retentionMs) => withReserve(context, () => sweep(pruner, context.now() - retentionMs)),
      onFault,
    },
    stopping,
  );
  const assertWorkflowHost = ({ principal }: Caller): void => {
    if (samePrincipal(principal, context.daemon(EndpointName.Workflow))) return;
    throw notExecuted(ErrorCode.PermissionDenied, "only the workflow host may send this", "use cotal run prune");
  };
  // The commit log can still have a copy of a recent checkpoint, with its prompt.
  const closeCheckpointCommits = (): Promise<void> => context.commits.state.closeAll();
  const erasure = handlersOf(APPROVAL_ERASURE_CLUSTER, {
    "approval-erase": async ({ tokens }) => {
      await closeCheckpointCommits();
      return eraseApprovals(state, tokens);
    },
  });
  const compaction = handlersOf(STORE_COMPACTION_CLUSTER, {
    "store-compact": async ({ hasRuns }) => {
      await context.cleaner.compact(hasRuns);
      return {};
    },
  });
  const retention = handlersOf(RETENTION_CLUSTER, {
    "work-limits": (change) => withReserve(context, () => changeLimits(state, change)),
    "inbox-replicas": (args) => inboxReplicas(context, state, args),
    "run-data-prune": async ({ runs }, { caller }) => {
      assertWorkflowHost(caller);
      await closeCheckpointCommits();
      await pruneRunData(pruner, runs);
      return {};
    },
    "reserve-release": async (_, { caller }) => {
      assertWorkflowHost(caller);
      await releaseReserve(context);
      return {};
    },
  });
  return { ...retention, ...erasure, ...compaction };
}

async function changeLimits(state: CheckpointStore, change: WorkLimitsChange): Promise<WorkLimits> {
  if (Object.keys(change).length > 0) {
    await bucketOf(state, "records").update(WORK_LIMITS_KEY, (current) =>
      WorkLimits.parse({ ...WorkLimits.parse(current ?? NO_WORK_LIMITS), ...change }),
    );
  }
  return readWorkLimits(state.store, state.space);
}

function startPass(journal: Journal, cutoff: number): Pass {
  const retired = new LRUCache<string, Promise<boolean>>({
    max: 10_000,
    memoMethod: (uid) => hasFrontier(journal, uid),
  });
  return { journal, cutoff, isRetired: (uid) => retired.memo(uid), openSince: new Map() };
}

/** Prunes everything that ended at or before `cutoff`. */
async function sweep(pruner: Pruner, cutoff: number): Promise<void> {
  const { journal } = pruner;
  const { store, names, space } = journal;
  const pass = startPass(journal, cutoff);
  const scanFacts = (family: "dec" | "quar", visit: (entry: StoredEntry) => Promise<void>) =>
    scan(pruner, { nc: store, stream: names.epf, filter: factFilter(space, family), cutoff }, visit);
  await scanFacts("dec", (entry) => pruneDecision(pass, entry));
  await scanFacts("quar", (entry) => removeEntry(store, names.epf, entry));
  await scanRecords(pruner, recordFilter("goaleff"), cutoff, (entry) => pruneLaunch(pass, entry));
  await pruneCheckpoints(pruner, cutoff, async ({ endpoint, token, approval, createdAt }) => {
    // A service's proposal gets its state from its checkpoint, and would ask its owner again without it.
    if (endpoint === EndpointName.Provisioner && approval?.owner !== undefined)
      return !(await isListed(pruner.state, approval.owner, token));
    // An action that starts again after a crash reads the answers that it has already received.
    if (!isCoreEndpoint(endpoint)) return createdAt < (pass.openSince.get(endpoint) ?? Infinity);
    const runId = endpoint === EndpointName.Workflow ? /^run ([\w-]+)$/.exec(approval?.source ?? "")?.[1] : undefined;
    // A run's checkpoints go with the run.
    return runId === undefined || (await journal.readRecord(runRecordKey("run", runId, "spec"))) === undefined;
  });
}

async function pruneRunData(pruner: Pruner, runs: readonly PrunedRun[]): Promise<void> {
  const { store, names, space } = pruner.journal;
  const { records } = names.bucket;
  const pass = startPass(pruner.journal, Infinity);
  const identities = runs.flatMap((run) => run.identities);
  await mapConcurrent(identities, CONCURRENCY, async (submitter) => {
    if (!(await pass.isRetired(submitter.uid))) return;
    for await (const entry of leaderEntries(store, names.epf, factFilter(space, "dec", { submitter }))) {
      await pruneDecision(pass, entry);
    }
    for await (const entry of leaderEntries(store, bucketStream(records), kvKey(records, launchFilter(submitter)))) {
      await pruneLaunch(pass, entry);
    }
  });
  // An approval names its run or agent as its source. A later agent may have the same name.
  const lastCreation = new Map<string, number>();
  for (const {
    runId,
    endedAt,
    identities: [identity],
    agents,
  } of runs) {
    lastCreation.set(`${EndpointName.Workflow} ${identity?.owner} run ${runId}`, Infinity);
    for (const name of agents) lastCreation.set(`${EndpointName.Manager} ${identity?.owner} agent ${name}`, endedAt);
  }
  await pruneCheckpoints(
    pruner,
    Infinity,
    ({ endpoint, approval, createdAt }) =>
      createdAt <= (lastCreation.get(`${endpoint} ${approval?.owner} ${approval?.source}`) ?? -1),
  );
}

function pruneCheckpoints(
  pruner: Pruner,
  cutoff: number,
  isUnused: (spec: CheckpointSpec) => boolean | Promise<boolean>,
): Promise<void> {
  return scanRecords(pruner, recordFilter("cp", "spec"), cutoff, async (entry) => {
    const spec = CheckpointSpec.safeParse(parseJson(entry.data)).data;
    if (spec === undefined || !(await isUnused(spec))) return;
    if (await pruneCheckpoint(pruner.state, entry, spec, cutoff)) pruner.journal.hooks.onPruned("checkpoint");
  });
}

function scanRecords(pruner: Pruner, keys: string, cutoff: number, visit: (entry: StoredEntry) => Promise<void>) {
  const { store: nc, names } = pruner.state;
  const { records } = names.bucket;
  return scan(pruner, { nc, stream: bucketStream(records), filter: kvKey(records, keys), cutoff }, visit);
}

type Range = { readonly nc: NatsConnection; readonly stream: string; readonly filter: string; readonly cutoff: number };

/** Visits the messages that were stored at or before the cutoff. They may be stale, which a compare-and-set detects. */
async function scan(
  { stopping }: Pruner,
  { nc, stream, filter, cutoff }: Range,
  visit: (entry: StoredEntry) => Promise<void>,
): Promise<void> {
  for (let fromSeq: number | undefined = 1; fromSeq !== undefined;) {
    stopping.throwIfAborted();
    const { messages, nextSeq }: Page = await directPage(nc, stream, { filter, fromSeq, batch: PAGE });
    const old = messages.filter(({ timeMs }) => timeMs <= cutoff);
    await mapConcurrent(
      old.filter(({ headers }) => !isPruned(headers)),
      CONCURRENCY,
      visit,
    );
    fromSeq = old.length < messages.length ? undefined : nextSeq;
  }
}
