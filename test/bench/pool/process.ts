/** A worker of the `pool` benchmark, or the baseline's owner. Exits with its parent. */
import type { NatsConnection } from "@nats-io/transport-node";
import { type Session, connect } from "../../../shared/sdk/index.ts";
import { startWorker } from "../../../shared/sdk/endpoint/index.ts";
import { POOL_ENDPOINT, staticLogin, textPool } from "../../support/endpoints/pool-endpoint.ts";
import { connectStoreObserver } from "../../support/spaces/store-observer.ts";
import { answerParent } from "../support/child.ts";
import { IN_FLIGHT, serveBareOwner, workBare, workPlain } from "./bare.ts";

export type Role = "owner" | "ours" | "bare" | "plain";
type Job = Readonly<Record<"state" | "url" | "text", string>> & { readonly role: Role; readonly count: number };

let session: Session | undefined;
let store: NatsConnection | undefined;

/** Returns the number of items committed, which can exceed `count` by one batch. */
async function work(worker: Session, count: number): Promise<number> {
  const enough = Promise.withResolvers<void>();
  let done = 0;
  const options = { endpoint: POOL_ENDPOINT, pool: textPool("echo"), concurrency: IN_FLIGHT, onTrouble: enough.reject };
  const { drain } = await startWorker(worker, options, async (text) => {
    if ((done += 1) === count) enough.resolve();
    return text;
  });
  await enough.promise.then(drain);
  return done;
}

answerParent(async (job: Job) => {
  const { role, state, url, count } = job;
  if (role === "ours") return work((session ??= await connect(staticLogin(url, job))), count);
  store ??= (await connectStoreObserver(state, url)).nc;
  await { owner: serveBareOwner, bare: workBare, plain: workPlain }[role](store, count);
  return count;
});
