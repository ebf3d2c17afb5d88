/** Remembers the latest epoch that each instance has replied from, to reject the replies of replaced processes (§13.2). */
import { LRUCache } from "lru-cache";
import { CotalError, ErrorCode } from "../../core/contract/errors.ts";
import type { Incarnation } from "../contract/wire/grammar.ts";
import { outcomeOf } from "../contract/wire/outcome.ts";
import type { TransportResponse } from "./request.ts";

const MAX_INSTANCES = 1024;

export class KnownEpochs {
  // With `max`, the cache would allocate all its slots now.
  readonly #epochs = new LRUCache<string, number>({ maxSize: MAX_INSTANCES, sizeCalculation: () => 1 });
  /** Saves the lookup while one instance keeps answering. */
  #lastAccepted: (Incarnation & { readonly endpoint: string }) | undefined;

  /** Throws if the reply is from an older epoch than the latest seen for its instance. */
  requireCurrent(endpoint: string, response: TransportResponse): TransportResponse {
    const { instanceId, epoch } = response.by;
    const last = this.#lastAccepted;
    if (last?.instanceId === instanceId && last.epoch === epoch && last.endpoint === endpoint) return response;
    const key = `${endpoint} ${instanceId}`;
    if (epoch >= (this.#epochs.get(key) ?? -1)) {
      this.#epochs.set(key, epoch);
      this.#lastAccepted = { endpoint, instanceId, epoch };
      return response;
    }
    throw new CotalError(ErrorCode.Expired, "the reply came from a service process that has been replaced", {
      outcome: outcomeOf({ seen: "reply", reply: response.reply }),
      next: "if the command did not run, retry to reach the new process",
    });
  }
}
