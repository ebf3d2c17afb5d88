/** What a gateway needs to serve one space, which the Serving protocol calls a realm. */
import { refuse } from "../../../shared/serving/contract/refusals.ts";
import type { RequestLimits } from "../../../shared/daemon/config.ts";
import type { ReadActor } from "../actors.ts";
import { type WatchOperation, watchCommits } from "../commits.ts";
import type { ServingStore } from "../store.ts";
import { Access } from "./access.ts";
import { type QuotaLimits, type Quotas, createQuotas } from "./quotas.ts";

export type Realm = {
  readonly store: ServingStore;
  readonly access: Access;
  readonly quotas: Quotas;
  readonly watch: WatchOperation;
  /** Runs an authenticated request, or throws `too_many_requests`. `principal` is the caller's numeric Serving ID. */
  readonly limit: <T>(principal: number, run: () => Promise<T>) => Promise<T>;
};

export function createRealm(store: ServingStore, readActor: ReadActor, limits: QuotaLimits & RequestLimits): Realm {
  return {
    store,
    access: new Access(store, readActor),
    quotas: createQuotas(store, limits),
    watch: watchCommits(store),
    limit: limitRequests(limits),
  };
}

function limitRequests({ concurrency, perCaller }: RequestLimits): Realm["limit"] {
  const running: number[] = [];
  return async (principal, run) => {
    if (running.length >= concurrency || running.filter((other) => other === principal).length >= perCaller) {
      throw refuse("too_many_requests");
    }
    running.push(principal);
    try {
      return await run();
    } finally {
      running.splice(running.indexOf(principal), 1);
    }
  };
}
