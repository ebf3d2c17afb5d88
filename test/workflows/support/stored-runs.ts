/** A workflow host's table of runs, from rows in a real bucket. */
import { type NatsConnection } from "@nats-io/transport-node";
import type { HostContext } from "../../../services/workflow/context.ts";
import { followRunActors } from "../../../services/workflow/store/run-actors.ts";
import { createRunTable } from "../../../services/workflow/store/run-table.ts";
import { openStore } from "../../../services/workflow/store/store.ts";
import { createStream } from "../../../shared/core/broker/streams/ensure.ts";
import { spaceStreams } from "../../../shared/core/broker/streams/resources.ts";

export const OPERATOR = { principal: { owner: "system", actor: "operator" }, uid: "o".repeat(26) };
export const ANN = { principal: { owner: "ann", actor: "cli" }, uid: "a".repeat(26) };
const STATES = ["completed", "failed", "cancelled", "completed", "running"];

/** As after a restore, the order of writing is not that of creation. Some runs have the same creation time. */
export function rowOf(n: number) {
  const state = STATES[n % STATES.length];
  return {
    v: 1,
    runId: `run${n}`,
    name: n % 3 === 0 ? "build" : "deploy",
    task: `task ${n}`,
    startedBy: n % 2 === 0 ? "ann.cli" : "bob.cli",
    starterUid: n % 2 === 0 ? ANN.uid : "b".repeat(26),
    createdAt: (n * 37) % 101,
    programHash: `sha256:${"0".repeat(64)}`,
    fencingToken: 1,
    ...(n % 7 === 0 && { schedule: "nightly" }),
    ...(state !== "running" && { end: { state, at: 200 }, cleanedUp: n % 11 !== 0 }),
  };
}

export async function hostWithRuns(nc: NatsConnection, space: string, count: number, fields = {}) {
  const store = openStore(nc, space);
  const streams = [store.workflow.stream, store.acl.stream, store.records.stream];
  for (const spec of spaceStreams(space, { replicas: 1 }))
    if (streams.includes(spec.name)) await createStream(nc, spec);
  const rows = Array.from({ length: count }, (_, n) => ({ ...rowOf(n), ...fields }));
  await Promise.all(rows.map((row) => store.workflow.tryCreate(`state.${row.runId}`, row)));
  const table = createRunTable(store);
  const hasOtherRuns = followRunActors(store, table);
  const host = { store, table, me: OPERATOR, now: Date.now, hasOtherRuns } as unknown as HostContext;
  await host.table.catchUp();
  return { host, rows, bucket: store.workflow };
}

/** Returns the result, and the number of the broker's replies. */
export async function withReplies<T>(nc: NatsConnection, read: () => Promise<T>): Promise<[T, number]> {
  const before = nc.stats().inMsgs;
  return [await read(), nc.stats().inMsgs - before];
}
