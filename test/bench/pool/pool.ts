/**
 * `npm run bench -- pool`: how fast one worker process takes and commits queued items, beside `bare.ts` on the same
 * broker. Before each round the queue is filled up to the backlog again.
 */
import { fork } from "node:child_process";
import { join } from "node:path";
import { leaderNext } from "../../../shared/core/broker/storage/leader.ts";
import { POOL_ENDPOINT, poolEndpoint, textPool } from "../../support/endpoints/pool-endpoint.ts";
import { startSpace } from "../../support/spaces/space.ts";
import { ask, endChild } from "../support/child.ts";
import { type Metric, type Report, benchLine } from "../support/line.ts";
import { inTurn } from "../support/rounds.ts";
import { fillQueue, repeat } from "./bare.ts";
import type { Role } from "./process.ts";
import { endpointToken } from "../../../shared/endpoints/contract/wire/names.ts";

const SIZES = { rounds: 5, items: 3840, backlog: 4000, submissions: 1500 };
const TEXT = "x".repeat(128);

export async function pool(report: Report, { rounds, items, backlog, submissions } = SIZES): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const space = cleanup.adopt(await startSpace(), ({ stop }) => stop());
  const { caller, openWorker, close } = await poolEndpoint(space, [textPool("echo", { capacity: 1e6 })]);
  cleanup.defer(close);
  const start = () => cleanup.adopt(fork(join(import.meta.dirname, "process.ts")), endChild);
  const [owner, worker, store] = [start(), start(), await space.store()];
  const setup = { state: space.state, url: space.url, text: (await openWorker("worker")).minted.text, count: items };
  await ask(owner, "owner", { ...setup, role: "owner" });
  const submit = () => caller.submit(POOL_ENDPOINT, "echo", TEXT);
  await submit();
  // All queues are filled with copies of a real item, which is much quicker than submitting.
  const item = (await leaderNext(store, "EPW_main", ">", 1))?.data ?? new Uint8Array();
  const depth = { ours: 1, bare: 0, plain: 0 };

  const round = (role: Exclude<Role, "owner">, target: number) => async (): Promise<number> => {
    await fillQueue(store, role === "ours" ? endpointToken(POOL_ENDPOINT) : role, target - depth[role], item);
    return rate(async () => {
      const done = Number(await ask(worker, role, { ...setup, role }));
      depth[role] = target - done;
      return done;
    });
  };
  const print = (about: Omit<Metric, "unit">, ours: readonly number[], bare?: readonly number[]): void =>
    report(benchLine("pool", { ...about, unit: "1/s" }, ours, bare), { ...about, unit: "1/s" });

  const plain: number[] = [];
  while (plain.length <= rounds) plain.push(await round("plain", items)());
  for (const [metric, target] of Object.entries({ items_rate: backlog, items_rate_10x: 10 * backlog })) {
    const { ours, bare } = await inTurn(rounds, round("ours", target), round("bare", target));
    print({ metric, aim: "≥ 0.7", note: `backlog of ${target}` }, ours, bare);
  }
  const submitRates: number[] = [];
  while (submitRates.length <= rounds)
    submitRates.push(await rate(() => repeat(submissions, submit).then(() => submissions)));
  print({ metric: "submit_rate", note: "until accepted and queued" }, submitRates.slice(1));
  print({ metric: "work_queue_rate", note: "plain JetStream fetch and ack" }, plain.slice(1));
}

/** `run` returns how many operations it made. */
async function rate(run: () => Promise<number>): Promise<number> {
  const started = performance.now();
  return ((await run()) * 1000) / (performance.now() - started);
}
