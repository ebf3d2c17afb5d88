/** Sets many timers, moves each deadline three times, and kills brokers while they come due. */
import type { NatsConnection } from "@nats-io/transport-node";
import { expect } from "vitest";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { retryWhileLeaderless } from "../../../shared/backup/messages.ts";
import { entriesAfter } from "../../../shared/core/broker/storage/leader.ts";
import type { Checkpoints, Host } from "../../../shared/sdk/endpoint/index.ts";
import { settlementFilter, settlementSubject } from "../../../shared/checkpoints/rows.ts";
import { DEPLOY, hostDeploy } from "../../support/endpoints/deploy-endpoint.ts";
import type { TestBroker } from "../../support/broker/nats-server.ts";
import type { TestSpace } from "../../support/spaces/space.ts";
import { until } from "../../support/until.ts";

type Storm = {
  readonly count: number;
  /** Deadlines start this long from now, and are spread over the same time. */
  readonly spreadMs: number;
  /** Each is killed once, in order, and stays down while a tenth of the deadlines pass. */
  readonly brokers: readonly TestBroker[];
  readonly store: () => Promise<NatsConnection>;
};

const HOUR_MS = 3_600_000;

export async function hostTimers(space: TestSpace): Promise<Host> {
  await space.call("endpoint-assign", { endpoint: DEPLOY, owner: "acme" });
  const { text } = await space.mint({ actor: "deploy", capabilities: ["serve"] });
  return hostDeploy({ servers: [space.url], credentials: { kind: "static", text } });
}

/** Returns how late each timer settled, in milliseconds and in ascending order. */
export async function expectEachSettlesOnce(
  checkpoints: Checkpoints,
  { count, spreadMs, brokers, store }: Storm,
): Promise<number[]> {
  const tokens = Array.from({ length: count }, (_, n) => `timer-${n}`);
  await mapConcurrent(tokens, 16, async (token) => {
    await checkpoints.create({ token, deadline: Date.now() + HOUR_MS });
    for (const hours of [2, 3]) await checkpoints.extend(token, Date.now() + hours * HOUR_MS);
  });
  const start = Date.now() + spreadMs;
  await Promise.all(tokens.map((token, n) => checkpoints.extend(token, start + Math.floor((n * spreadMs) / count))));
  const waits = Promise.all(tokens.map((token) => checkpoints.wait(token)));
  for (const [n, broker] of brokers.entries()) {
    const killAt = start + ((n + 0.3) * spreadMs) / brokers.length;
    await until("timers are coming due", () => Date.now() >= killAt, HOUR_MS);
    await broker.kill();
    await until("deadlines have passed", () => Date.now() >= killAt + spreadMs / 10, HOUR_MS);
    await broker.restart();
  }
  const settled = await waits;
  expect(settled.filter(({ state, generation }) => state !== "expired" || generation !== 4)).toEqual([]);
  const nc = await store();
  const expected = tokens.map((token) => settlementSubject("main", { endpoint: DEPLOY, token }));
  expect(await retryWhileLeaderless(() => settlementSubjects(nc))).toEqual(expected.toSorted());
  const lateMs = settled.map(({ settledAt = 0, deadline }) => settledAt - deadline).toSorted((a, b) => a - b);
  expect(lateMs[0]).toBeGreaterThanOrEqual(0);
  return lateMs;
}

async function settlementSubjects(nc: NatsConnection): Promise<string[]> {
  const subjects: string[] = [];
  const position = { stream: "EPF_main", filter: settlementFilter("main"), after: 0 };
  for await (const { subject } of entriesAfter(nc, position)) subjects.push(subject);
  return subjects.toSorted();
}
