/** Reads the last sequences of the streams that hold requests and their replies. */
import type { NatsConnection } from "@nats-io/transport-node";
import { createRecentReads } from "../../../shared/core/async/recent-reads.ts";
import { streamState } from "../../../shared/core/broker/streams/ensure.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import type { RequestRow } from "../../../shared/requests/rows.ts";
import type { RequestContext } from "./context.ts";

type Sequences = RequestRow["after"];

export function createSequenceReader(
  store: NatsConnection,
  space: string,
  connectionChanges: () => number,
): Pick<RequestContext, "recentSequences" | "firstSequences"> {
  const names = spaceNames(space);
  let first: { readonly connection: number; readonly sequences: Sequences } | undefined;

  const read = async (): Promise<Sequences> => {
    const connection = connectionChanges();
    const [dm, task] = await Promise.all([streamState(store, names.dm), streamState(store, names.task)]);
    const sequences = { dm: dm.lastSeq, task: task.lastSeq };
    if (first?.connection !== connection) first = { connection, sequences };
    return sequences;
  };
  const recentReads = createRecentReads(read);
  const recentSequences = (): Promise<Sequences> => recentReads.get(String(connectionChanges()));
  return {
    recentSequences,
    firstSequences: async () => (first?.connection === connectionChanges() ? first.sequences : recentSequences()),
  };
}
