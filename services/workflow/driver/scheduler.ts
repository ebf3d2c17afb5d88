/**
 * Decides when this host drives a run. Every host watches every unfinished run, and the first to claim one drives it.
 *
 * Invariants
 * 1. An unfinished run that is not paused is always being driven, queued, watched for its wake condition, or claimed
 *    by another host that answers pings. All of this follows from its row, so a restart loses nothing.
 * 2. Mistaking a host for dead is safe: the journal rejects that host's next append.
 */
import { pause, waitAtMost } from "../../../shared/core/async/wait.ts";
import type { RunRow, Wake } from "../../../shared/workflows/rows/runs.ts";
import type { HostContext } from "../context.ts";
import { ANY_RUN } from "../store/run-table.ts";
import { driveRun } from "./drive.ts";
import { watchPeers } from "./peers.ts";
import { timeToRelease } from "./shutdown.ts";

const RETRY_MS = 1000;

export type Scheduler = {
  /** `loaded` runs are being driven by this host, and `queued` ones are waiting for a free slot. */
  readonly counts: () => { readonly loaded: number; readonly queued: number };
  /** Counts the runs that have been due for a minute, but are still queued or have met nothing but faults since. */
  readonly stalled: () => number;
  /** Call after `host.stopping` has aborted. Resolves once every run has been released. */
  readonly stop: () => Promise<void>;
};

export function startScheduler(host: HostContext): Scheduler {
  const { table, watcher, stopping } = host;
  const driving = new Map<string, Promise<void>>();
  const queued = new Map<string, RunRow>();
  const watched = new Map<string, () => void>();
  const peers = watchPeers(host, enqueue);

  function enqueue(row: RunRow): void {
    queued.set(row.runId, row);
    startQueued();
  }

  function startQueued(): void {
    for (const [runId, row] of queued) {
      if (stopping.aborted || driving.size >= host.settings.maxLoaded) return;
      queued.delete(runId);
      driving.set(runId, drive(row));
    }
  }

  async function drive(row: RunRow): Promise<void> {
    try {
      await driveRun(host, row, () => queued.size > 0);
    } catch (error) {
      host.telemetry.fault("drive a run", error, row.runId);
      host.stalls.faulted(row.runId);
      await pause(RETRY_MS, stopping);
    }
    driving.delete(row.runId);
    const current = table.cached(row.runId);
    if (current !== undefined) schedule(current);
    startQueued();
  }

  function schedule(row: RunRow): void {
    const { runId } = row;
    watched.get(runId)?.();
    watched.delete(runId);
    queued.delete(runId);
    if (stopping.aborted || driving.has(runId) || row.cleanedUp === true || row.paused !== undefined) return;
    // `heldUntil` keeps a run unloaded while a migration is checked, so it replaces the run's own wake condition.
    const wake: Wake | undefined = row.heldUntil === undefined ? row.wake : { at: row.heldUntil };
    if (row.host !== undefined && row.host !== host.id) watched.set(runId, peers.watch(row.host, row));
    else if (row.host !== undefined || wake === undefined) enqueue(row);
    else
      watched.set(
        runId,
        watcher.when(wake, () => enqueue(row)),
      );
  }

  const stopListening = table.onChange(ANY_RUN, (row) => {
    if (row.retry === undefined || row.cleanedUp === true) host.stalls.moved(row.runId);
    schedule(row);
  });
  table.open().forEach(schedule);
  return {
    counts: () => ({ loaded: driving.size, queued: queued.size }),
    stalled: () => host.stalls.count([...queued.keys()]),
    stop: async () => {
      stopListening();
      for (const stop of watched.values()) stop();
      await waitAtMost(Promise.all(driving.values()), timeToRelease(host.settings.drainMs));
    },
  };
}
