/** Connects the workflow host to one space, then starts its scheduler, background tasks and endpoint. */
import { setMaxListeners } from "node:events";
import { isUnreachable } from "../../shared/core/contract/errors.ts";
import { pollInterval } from "../../shared/core/async/timings.ts";
import { pause } from "../../shared/core/async/wait.ts";
import { combineWrites } from "../../shared/core/broker/connection/nats-adapter/pooled-writes.ts";
import { streamState } from "../../shared/core/broker/streams/ensure.ts";
import { createCheckpoints } from "../../shared/checkpoints/client/checkpoints.ts";
import { createVerifiedContracts } from "../../shared/endpoints/client/resolve.ts";
import { retryTransient } from "../../shared/endpoints/client/transient.ts";
import { bucketStream, spaceNames } from "../../shared/core/contract/names.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/names.ts";
import type { RunRow, Wake } from "../../shared/workflows/rows/runs.ts";
import { daemonCalls } from "../../shared/daemon/calls.ts";
import { serveAndRegister } from "../../shared/daemon/endpoint.ts";
import { joinWithoutKeys, summarise } from "../../shared/daemon/join.ts";
import { runIdentities } from "../../shared/daemon/managed-identities.ts";
import type { SpaceScope } from "../../shared/daemon/scope.ts";
import { waitFor } from "../../shared/daemon/wait.ts";
import { createBudgetMonitor } from "./budget/monitor.ts";
import { workflowHandlers } from "./commands/handlers.ts";
import { pruneRuns } from "./commands/prune.ts";
import { createTicker } from "./commands/schedules.ts";
import type { HostContext, HostSettings } from "./context.ts";
import { endRevokedRuns } from "./runs/revocations.ts";
import { startScheduler } from "./driver/scheduler.ts";
import { createStalls } from "./driver/stalls.ts";
import { createJournalAppender } from "./store/journal-appender.ts";
import { createCompiler } from "./store/programs.ts";
import { withFailedCleanUps } from "./store/run-index.ts";
import { createRunTable } from "./store/run-table.ts";
import { type Store, openStore } from "./store/store.ts";
import { createWatcher } from "./store/watcher.ts";
import type { Telemetry } from "./telemetry.ts";
import { type Sweeper, readWorkLimits, sweepUntilStopped } from "../../shared/daemon/retention.ts";
import { followRunActors } from "./store/run-actors.ts";
import { createRunQuota } from "./store/run-quota.ts";
import { addBuiltinEndpoint } from "../../shared/endpoints/client/builtin-digests.ts";
import { RETENTION_CLUSTER } from "../../shared/spaces/contract/retention.ts";
import { askForRequester, confirmingRequesters } from "../../shared/requests/client/requester.ts";

const endpoint = EndpointName.Workflow;
const CHECK_INTERVAL_MS = pollInterval(10_000);
const PRUNE_DEADLINE_MS = 60_000;
const DAY_SECONDS = 86_400;
/** Lets changes accumulate, so that a background task handles many in one pass. */
const BATCH_MS = 20;
const RETRY_MS = 1000;
const BUCKET_WAIT = {
  problem: "the workflow bucket does not exist yet",
  next: "check that the provisioner is running and is the same version",
  retryIf: isUnreachable,
};

export async function openSpace(scope: SpaceScope, settings: HostSettings, telemetry: Telemetry) {
  const instance = await joinWithoutKeys(scope, "workflow");
  const host = await createHost(scope, instance, settings, telemetry);
  await waitFor(scope, BUCKET_WAIT, host.table.catchUp);
  const scheduler = startScheduler(host);
  scope.onStop(scheduler.stop);
  void reopenAfterRollback(scope, host);

  repeat(host, "read the state of runs", async () => ({ watches: [await host.table.catchUp()] }));
  repeat(host, "fire schedules", createTicker(host));
  repeat(host, "check budgets", createBudgetMonitor(host));
  repeat(host, "check unfinished runs", async () => {
    telemetry.counted(countRuns(host.table.open()), scheduler.counts());
    telemetry.stalled(scheduler.stalled());
    telemetry.failedCleanUps(withFailedCleanUps(host.table.indexed(), host.now()).length);
    await host.table.recheck();
    await endRevokedRuns(host);
    return { at: host.now() + CHECK_INTERVAL_MS };
  });
  void pruneOldRuns(host);

  // `run-show` can wait for a result, so it has its own concurrency limit and cannot block a cancel.
  const lane = (command: string): string => (command === "run-show" ? "wait" : "");
  const confirmRequester = confirmingRequesters(daemonCalls(instance.front, scope.space, instance.me));
  const served = await serveAndRegister(scope, instance, {
    endpoint,
    handlers: workflowHandlers(host),
    lane,
    confirmRequester,
  });
  scope.onStop(served.stop);
  return { summary: summarise(instance), host };
}

async function createHost(
  scope: SpaceScope,
  { me, incarnation, front, store: { nc }, credential }: Awaited<ReturnType<typeof joinWithoutKeys>>,
  settings: HostSettings,
  telemetry: Telemetry,
): Promise<HostContext> {
  const stopping = new AbortController();
  setMaxListeners(0, stopping.signal);
  scope.onStop(() => stopping.abort());
  const store = openStore(nc, scope.space);
  const journalLogin = await credential({ profile: "journal-writer", account: "store", ...incarnation });
  const journals = await scope.connect("journals", journalLogin);
  for (const shared of [nc, front.nc, journals.nc]) combineWrites(shared);
  const now = await brokerClock(scope, store);
  addBuiltinEndpoint(EndpointName.Provisioner, RETENTION_CLUSTER);
  const call = daemonCalls(front, scope.space, me);
  const checkpoints = createCheckpoints({ call, endpoint, ...incarnation });
  scope.onClose(checkpoints.close);
  const table = createRunTable(store);
  return {
    id: `${incarnation.instanceId}-${incarnation.epoch}`,
    me,
    incarnation,
    settings,
    stopping: stopping.signal,
    now,
    store,
    journals: createJournalAppender(journals.nc, spaceNames(scope.space).wfj),
    table,
    created: new Map(),
    stalls: createStalls(),
    withinQuota: createRunQuota(store, table),
    hasOtherRuns: followRunActors(store, table),
    callProvisioner: (command, args) =>
      call(EndpointName.Provisioner, command, args, { deadlineMs: PRUNE_DEADLINE_MS }),
    requesterOfParent: (parent) => askForRequester(call, { parent }),
    watcher: createWatcher(nc, now),
    telemetry,
    identities: runIdentities(call),
    verified: createVerifiedContracts(),
    checkpoints,
    compile: createCompiler(),
    connect: scope.connectForTask,
    connectPruner: async () => {
      const login = await credential({ profile: "run-pruner", account: "store", ...incarnation }, { renew: false });
      return scope.connectForTask("pruner", login);
    },
  };
}

/**
 * Returns a clock that follows the broker's. The broker's timestamp lies between our request and its reply, which
 * bounds the offset. The offset moves only enough to stay within those bounds, so network jitter does not shift it.
 */
async function brokerClock(scope: SpaceScope, { nc, space }: Store): Promise<() => number> {
  let offsetMs = 0;
  const measure = async (): Promise<void> => {
    const sentAt = Date.now();
    const { atMs } = await streamState(nc, bucketStream(spaceNames(space).bucket.leases));
    offsetMs = Math.min(Math.max(offsetMs, atMs - Date.now()), atMs - sentAt);
  };
  await measure();
  scope.onRenew(measure);
  return () => Date.now() + offsetMs;
}

/** A broker that lost its newest rows reuses their revisions, so the host's copy of them must be read again. */
async function reopenAfterRollback(scope: SpaceScope, { store, table, stopping }: HostContext): Promise<void> {
  for await (const { type } of store.nc.status()) {
    if (type !== "reconnect" || !(await retryTransient(table.hasRolledBack, stopping).catch(() => true))) continue;
    return scope.reopenOn(Promise.resolve(new Error("the broker may have lost recent changes to workflow runs")));
  }
}

function pruneOldRuns(host: HostContext): Promise<void> {
  const { settings, store, telemetry, stopping } = host;
  const sweeper: Sweeper = {
    retentionSeconds: async () =>
      settings.retentionDays * DAY_SECONDS || (await readWorkLimits(store.nc, store.space)).retentionSeconds,
    sweep: async (retentionMs) => {
      while ((await pruneRuns(host, retentionMs)).remaining > 0) stopping.throwIfAborted();
    },
    onFault: (error) => telemetry.fault("prune finished runs", error),
  };
  return sweepUntilStopped(sweeper, stopping);
}

/** Repeats `task` until the space closes. Its result says when to run it again: at a time, or on a watched message. */
function repeat({ stopping, watcher, telemetry }: HostContext, action: string, task: () => Promise<Wake>): void {
  const loop = async (): Promise<void> => {
    while (!stopping.aborted) {
      try {
        const wake = await task();
        await pause(BATCH_MS, stopping);
        await watcher.until(wake, stopping);
      } catch (error) {
        if (!stopping.aborted) telemetry.fault(action, error);
        await pause(RETRY_MS, stopping);
      }
    }
  };
  void loop();
}

function countRuns(rows: readonly RunRow[]): Record<string, number> {
  const counts = { running: 0, waiting: 0, paused: 0, retrying: 0 };
  for (const { paused, retry, wake } of rows) {
    if (paused !== undefined) counts.paused += 1;
    else if (retry !== undefined) counts.retrying += 1;
    else counts[wake === undefined ? "running" : "waiting"] += 1;
  }
  return counts;
}
