/** A worker process for the pool `jobs`. Each result names the lease that produced it. Exits with its parent. */
import { setTimeout as sleep } from "node:timers/promises";
import { type SessionOptions, connect } from "../../../shared/sdk/index.ts";
import { definePool, startWorker, z } from "../../../shared/sdk/endpoint/index.ts";

const pool = definePool({ name: "jobs", input: z.string(), output: z.string() });

async function work({ login, endpoint }: { login: SessionOptions; endpoint: string }): Promise<void> {
  await startWorker(await connect(login), { endpoint, pool, concurrency: 16 }, (text, { fencingToken }) =>
    sleep(80, `${text} lease ${fencingToken}`),
  );
}

process.once("message", (setup: Parameters<typeof work>[0]) => void work(setup));
process.once("disconnect", () => process.exit());
