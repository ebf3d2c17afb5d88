/** Finds out when something has been erased from the space, so that pages drop their copies. */
import { callBuiltin } from "../../shared/endpoints/client/caller.ts";
import { ERASURE_WATCH } from "../../shared/requests/contract/erasure-watch.ts";
import type { Session } from "../../shared/sdk/index.ts";
import { READS_CLUSTER } from "../../shared/spaces/contract/reads.ts";

const DEADLINE = { deadlineMs: 5000 };

/** Returns a number that changes with each erasure. */
export async function readErasureMark({ call }: Session): Promise<number> {
  return (await callBuiltin(call, READS_CLUSTER, "watch", { ...ERASURE_WATCH, wait: false }, DEADLINE)).cursor;
}
