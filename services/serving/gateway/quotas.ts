/**
 * Limits how many inputs a service stores, and how many can wait for its owner.
 *
 * Counting needs two reads, so it is skipped while the stream has grown too little to reach a limit. Requests that are
 * in progress together can exceed a limit by their number.
 */
import { directPage } from "../../../shared/broker/storage/reads.ts";
import { servingKey } from "../../../shared/protocol/serving/keys.ts";
import { NO_ACTIVITY } from "../../../shared/protocol/serving/records.ts";
import type { ServingStore } from "../store.ts";

export type QuotaLimits = { readonly maxInputs: number; readonly maxBacklog: number };
type Exhausted = "storage_full" | "backlog_full" | undefined;

export type Quotas = {
  readonly check: (service: number) => Promise<Exhausted>;
  /** Reports the position of an input that this gateway stored. */
  readonly onAccepted: (position: number) => void;
};

export function createQuotas(store: ServingStore, { maxInputs, maxBacklog }: QuotaLimits): Quotas {
  /** For each service, the stream position before which it cannot reach a limit. */
  const safeBefore = new Map<number, number>();
  const counting = new Map<number, Promise<Exhausted>>();
  let newest = Infinity;

  const count = async (service: number): Promise<Exhausted> => {
    const { cursor, inputs } = (await store.read(service, servingKey.active))?.value ?? NO_ACTIVITY;
    safeBefore.set(service, cursor + Math.min(maxBacklog, maxInputs - inputs));
    if (newest >= cursor && isSafe(service)) return undefined;
    const page = { filter: store.subjects.inputs(service), fromSeq: cursor + 1, batch: maxBacklog };
    const backlog = (await directPage(store.nc, store.stream, page)).messages.length;
    if (backlog < maxBacklog && inputs + backlog < maxInputs) return undefined;
    safeBefore.delete(service);
    return backlog < maxBacklog ? "storage_full" : "backlog_full";
  };
  const isSafe = (service: number): boolean => newest < (safeBefore.get(service) ?? 0);

  return {
    check: async (service) => {
      if (isSafe(service)) return undefined;
      const result = counting.get(service) ?? count(service).finally(() => counting.delete(service));
      counting.set(service, result);
      return result;
    },
    onAccepted: (position) => void (newest = position),
  };
}
