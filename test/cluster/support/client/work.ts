/** Starts each kind of work at a fixed rate, and records what becomes of it. Only Cotal's own code retries. */
import { toCotalError } from "../../../../shared/core/contract/errors.ts";
import type { WorkKind } from "../history.ts";
import type { MachineName } from "../topology.ts";
import { host, log, record } from "./process.ts";

export type Work = {
  readonly kind: WorkKind;
  readonly recipients?: readonly MachineName[];
  readonly needs?: MachineName;
  readonly canBegin?: () => boolean;
  /** Calls `acknowledge` once Cotal has stored the work. Returns the result that `readBack` must find later. */
  readonly perform: (id: string, acknowledge: (ref: string) => void) => Promise<string | undefined>;
  /** Returns every stored result of acknowledged work. */
  readonly readBack?: (ref: string) => Promise<string[]>;
};

export type Acknowledged = { readonly id: string; readonly kind: WorkKind; readonly ref: string };

/** How often a client begins each kind of work. Three clients at this rate keep one or two cores busy. */
const ROUND_MS = Number(process.env["COTAL_TEST_ROUND_MS"] ?? 5000);

let count = 0;

/** Does not wait for earlier work, so one request that hangs does not look like a standstill. */
export function schedule(workload: readonly Work[], maxRequests = Infinity): NodeJS.Timeout {
  const requests = new Map<WorkKind, number>();
  let turn = 0;
  return setInterval(() => {
    const work = workload[turn % workload.length];
    turn += 1;
    if (work === undefined || work.canBegin?.() === false) return;
    const number = (requests.get(work.kind) ?? 0) + 1;
    requests.set(work.kind, number);
    if (number <= maxRequests) void performOnce(work);
  }, ROUND_MS / workload.length);
}

export async function performOnce({ kind, needs, recipients = [], perform }: Work): Promise<void> {
  count += 1;
  const id = `${kind}-${host}-${process.pid}-${count}`;
  record({ type: "begun", id, kind, recipients, needs });
  try {
    const result = await perform(id, (ref) => record({ type: "acknowledged", id, ref }));
    record({ type: "succeeded", id, result });
  } catch (thrown) {
    const { code, outcome } = toCotalError(thrown);
    record({ type: "failed", id, outcome, message: `${code}: ${String(thrown)}` });
  }
}

/** Work that cannot be read gets no event, and so counts as lost. */
export async function readBackWork(workload: readonly Work[], items: readonly Acknowledged[]): Promise<void> {
  const readers = workload.map(async (work) => {
    if (work.readBack === undefined) return;
    for (const { id, ref } of items.filter(({ kind }) => kind === work.kind)) {
      try {
        record({ type: "read-back", id, results: await work.readBack(ref) });
      } catch (error) {
        log(`cannot read back ${id}`, error);
      }
    }
  });
  await Promise.all(readers);
}
