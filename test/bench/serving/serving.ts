/**
 * Measures commands over HTTP, from the request to the recorded reply, and how the gateway copes as operations
 * accumulate. Requests are signed before the clock starts. This process also hosts the application.
 */
import { fork } from "node:child_process";
import { createPublicKey, randomInt } from "node:crypto";
import { Agent, request } from "node:http";
import { join } from "node:path";
import type { Host } from "../../../shared/sdk/endpoint/index.ts";
import { ServingRoute } from "../../../shared/serving/contract/http-shapes.ts";
import { commandRequest, signRead, signSend } from "../../../shared/serving/client/signing.ts";
import { withDaemons } from "../../support/programs/cli.ts";
import { enrolCaller, publishJobs } from "../../support/serving/published.ts";
import { ask, endChild } from "../support/child.ts";
import { type Report, benchLine, median } from "../support/line.ts";
import { residentMiB } from "../support/resident.ts";
import { inTurn, sized } from "../support/rounds.ts";
import { type LocalSpace, startLocalSpace } from "../../support/spaces/local-space.ts";
import { KEEP_ALIVE } from "../../support/keep-alive.ts";

const LARGE = Number(process.env["COTAL_BENCH_OPERATIONS"] ?? sized(20_000, 100_000));
const SMALL = LARGE / 10;
const PER_ROUND = LARGE / 40;
const READS = LARGE / 100;
const ROUNDS = 5;
const IN_FLIGHT = 8;

const agent = new Agent(KEEP_ALIVE);

export async function serving(report: Report): Promise<void> {
  const space = await startLocalSpace(withDaemons("serving"));
  const baseline = fork(join(import.meta.dirname, "serving-bare.ts"));
  let host: Host | undefined;
  try {
    host = await publishJobs(space, ({ payload }) => payload);
    const caller = await enrolCaller(space, "ci", space.state);
    const pem = createPublicKey(caller.key).export({ format: "pem", type: "spki" });
    const bareUrl = String(await ask(baseline, "start", { state: space.state, server: space.url, pem }));
    await measure(space, createLoad(caller, bareUrl), report);
  } finally {
    agent.destroy();
    await host?.drain();
    await endChild(baseline);
    await space.stop();
  }
}

async function measure(space: LocalSpace, load: ReturnType<typeof createLoad>, report: Report): Promise<void> {
  const sampleAt = async (operations: number) => {
    while (load.stored() < operations) await load.ours();
    const reads: number[] = [];
    for (let round = 0; round <= ROUNDS; round += 1) reads.push(await load.read());
    return {
      read: reads.slice(1),
      gateway: [residentMiB(space.pid("serving"))],
      broker: [residentMiB(space.pid("broker"))],
    };
  };
  const small = await sampleAt(SMALL);
  // The gateway is warm by now, so warm the baseline with as many requests.
  for (let sent = 0; sent < SMALL; sent += PER_ROUND) await load.bare();
  const rates = await inTurn(ROUNDS, load.ours, load.bare);
  const rate = {
    metric: "command_rate",
    unit: "1/s",
    aim: ">= 0.3x",
    note: "bare: one signature check and one append",
  };
  report(benchLine("serving", rate, rates.ours, rates.bare), rate);

  const large = await sampleAt(LARGE);
  const note = `at ${LARGE} stored operations; bare: at ${SMALL}`;
  for (const [field, metric] of [
    ["read", { metric: "read_p50", unit: "ms", aim: "<= 1.2x", note }],
    ["gateway", { metric: "gateway_memory", unit: "MiB", aim: "<= 1.2x", note }],
    ["broker", { metric: "broker_memory", unit: "MiB", note }],
  ] as const) {
    report(benchLine("serving", metric, large[field], small[field]), metric);
  }
}

function createLoad({ profile, key }: Awaited<ReturnType<typeof enrolCaller>>, bareUrl: string) {
  let stored = 0;
  let bodies: readonly string[] = [];
  const nextCommand = (): string => {
    const fields = {
      operation: stored++,
      codec: 1,
      revision: 1,
      deadline: Date.now() + 300_000,
      payload: "ab".repeat(40),
    };
    return JSON.stringify(commandRequest(signSend(profile, key, { kind: "submit", ...fields }), 8000));
  };
  return {
    stored: () => stored,
    ours: () => rateOf(profile.url + ServingRoute.Command, (bodies = Array.from({ length: PER_ROUND }, nextCommand))),
    bare: () => rateOf(bareUrl, bodies),
    /** The median time to read a random operation's result. */
    read: async (): Promise<number> => {
      const times: number[] = [];
      while (times.length < READS) {
        const body = JSON.stringify(signRead(profile, key, { kind: "result", operation: randomInt(stored) }));
        const start = performance.now();
        await post(profile.url + ServingRoute.Read, body);
        times.push(performance.now() - start);
      }
      return median(times);
    },
  };
}

async function rateOf(url: string, bodies: readonly string[]): Promise<number> {
  const queue = bodies.values();
  const start = performance.now();
  const sender = async (): Promise<void> => {
    for (const body of queue) await post(url, body);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, sender));
  return (bodies.length * 1000) / (performance.now() - start);
}

/** Rejects unless the response reports a completed operation. */
function post(url: string, body: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const outgoing = request(
      url,
      { agent, method: "POST", headers: { "content-type": "application/json" } },
      (response) => {
        let text = "";
        response.setEncoding("utf8").on("data", (chunk: string) => (text += chunk));
        response.on("end", () => (text.includes('"completed"') ? resolve() : reject(new Error(text))));
      },
    );
    outgoing.on("error", reject).end(body);
  });
}
