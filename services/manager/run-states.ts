/** Reads what a workflow run and its forks are doing. A fork matters because it can continue with the run's agents. */
import type { NatsConnection } from "@nats-io/transport-node";
import { z } from "zod";
import { readConfirmed } from "../../shared/core/broker/streams/current-leader.ts";
import type { Bucket } from "../../shared/core/broker/storage/bucket.ts";
import { type RunSpec, RunStatus, runRecordKey } from "../../shared/workflows/rows/records.ts";

/** A `waiting` run is unloaded from its host. It may be waiting for an agent's turn, or be paused. */
const RunPhase = z.enum(["running", "waiting", "ended"]);
type RunPhase = z.infer<typeof RunPhase>;

/** `forks` is the most active phase among the forks of an ended run, and their own forks. */
export const RunState = z.object({ own: RunPhase, forks: RunPhase });
export type RunState = z.infer<typeof RunState>;

export const isOver = ({ own, forks }: RunState): boolean => own === "ended" && forks === "ended";

export async function readRunState(
  store: NatsConnection,
  records: Bucket,
  listForks: () => Promise<RunSpec[]>,
  runId: string,
): Promise<RunState> {
  const own = await readPhase(store, records, runId);
  if (own !== "ended") return { own, forks: "ended" };
  const allForks = await listForks();
  const family = new Set([runId]);
  for (const member of family)
    for (const { run, forkedFrom } of allForks) if (forkedFrom?.run === member) family.add(run);
  family.delete(runId);
  const phases = await Promise.all([...family].map((fork) => readPhase(store, records, fork)));
  return { own, forks: RunPhase.options.find((phase) => phases.includes(phase)) ?? "ended" };
}

export async function readPhase(store: NatsConnection, records: Bucket, runId: string): Promise<RunPhase> {
  const state = (await records.read(runRecordKey("run", runId, "status"), RunStatus))?.value.state;
  if (state === "released") return "waiting";
  if (state !== undefined) return state === "running" ? "running" : "ended";
  // A new run has no status yet, and a pruned one has no records at all.
  const spec = await readConfirmed(store, records.stream, () => records.get(runRecordKey("run", runId, "spec")));
  return spec === undefined ? "ended" : "running";
}
