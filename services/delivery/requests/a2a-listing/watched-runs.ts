/**
 * Tells which task a row of a run belongs to. A host writes a run's status row whenever it loads, unloads or ends the run.
 *
 * A task also goes on in the runs that continue its run. A failed task goes on in a fork, which can be of any run that has the same
 * first origin.
 */
import type { Bucket } from "../../../../shared/core/broker/storage/bucket.ts";
import type { BucketRow } from "../../../../shared/core/broker/storage/rows.ts";
import { parseJson } from "../../../../shared/core/contract/json.ts";
import { ID_TOKEN } from "../../../../shared/core/contract/grammar.ts";
import { RunSpec, runRecordKey } from "../../../../shared/workflows/rows/records.ts";
import { chainOf } from "../../../../shared/workflows/rows/runs.ts";

export const ALL_RUN_ROWS = runRecordKey("run", "*", "*");

export class WatchedRuns {
  readonly #records: Bucket;
  readonly #taskByChain = new Map<string, string>();
  readonly #chainsByTask = new Map<string, string[]>();

  constructor(records: Bucket) {
    this.#records = records;
  }

  get isEmpty(): boolean {
    return this.#chainsByTask.size === 0;
  }

  async watch(taskId: string, runId: string, hasFailed: boolean): Promise<void> {
    this.#add(taskId, chainOf(runId));
    if (hasFailed) this.#add(taskId, await this.#firstOriginOf(runId));
  }

  unwatch(taskId: string): void {
    for (const chain of this.#chainsByTask.get(taskId) ?? []) this.#taskByChain.delete(chain);
    this.#chainsByTask.delete(taskId);
  }

  /** Give it every row that matches `ALL_RUN_ROWS`, in order. */
  async taskOf({ key, data }: BucketRow): Promise<string | undefined> {
    const [, , runId = "", part] = key.split(".");
    const forkedFrom = part === "spec" ? RunSpec.safeParse(parseJson(data)).data?.forkedFrom?.run : undefined;
    const forkedTask = forkedFrom && this.#taskByChain.get(await this.#firstOriginOf(forkedFrom));
    if (forkedTask) this.#add(forkedTask, chainOf(runId));
    return this.#taskByChain.get(chainOf(runId));
  }

  #add(taskId: string, chain: string): void {
    this.#taskByChain.set(chain, taskId);
    this.#chainsByTask.set(taskId, [...(this.#chainsByTask.get(taskId) ?? []), chain]);
  }

  async #firstOriginOf(runId: string): Promise<string> {
    const chain = chainOf(runId);
    // A caller can store any text as its task's run.
    if (!ID_TOKEN.test(chain)) return chain;
    const spec = await this.#records.readIfValid(runRecordKey("run", chain, "spec"), RunSpec);
    const origin = spec?.value.forkedFrom?.run;
    return origin === undefined ? chain : this.#firstOriginOf(origin);
  }
}
