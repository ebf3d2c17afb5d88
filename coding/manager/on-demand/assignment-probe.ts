/** Finds out whether runs have reserved a manager, without the code that understands their rows. */
import { z } from "zod";
import type { Bucket } from "../../../shared/core/broker/storage/bucket.ts";
import { recordFilter, recordKey } from "../../../shared/endpoints/rows/record-kinds.ts";
import { isRunActor } from "../../../shared/identity/rows/runs.ts";
import { isTransient } from "../../../services/manager/errors.ts";

const PAGE_SIZE = 100;

export class AssignmentProbe {
  readonly #records: Bucket;
  /** There are only delete markers before it. */
  #cursor = 1;

  constructor(records: Bucket) {
    this.#records = records;
  }

  async has(actor: string): Promise<boolean> {
    if (!isRunActor(actor)) return false;
    return (await this.#records.read(recordKey("assignment", { actor }), z.unknown())) !== undefined;
  }

  async hasAny(): Promise<boolean> {
    const request = { filter: recordFilter("assignment"), cursor: this.#cursor, limit: PAGE_SIZE };
    for await (const { kind, seq } of this.#records.rows({ ...request, via: "leader" })) {
      if (kind !== "marker") return true;
      this.#cursor = seq + 1;
    }
    return false;
  }

  /** Like `hasAny`, for a task that repeats. An outage of the broker is reported elsewhere. */
  poll(): Promise<boolean> {
    return this.hasAny().catch((thrown: unknown) => {
      if (isTransient(thrown)) return false;
      throw thrown;
    });
  }
}
