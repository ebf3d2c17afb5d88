/**
 * `load-recovery`: the agents of `load`, on a machine where another program keeps one core busy. Half of each channel's
 * members are offline for a while, and then catch up while everyone keeps sending.
 */
import { spawn } from "node:child_process";
import { startSpace } from "../../support/spaces/space.ts";
import { type Metric, type Report, benchLine } from "../support/line.ts";
import type { Shift } from "./load-crew.ts";
import { LOAD_SIZES, crowd, missingMessages } from "./load.ts";
import { sized } from "../support/rounds.ts";
import { merged, shareOf } from "../support/spread.ts";

const OUTAGE = { from: 10, until: sized(40, 70), channels: LOAD_SIZES.channels };
const SECONDS = sized(120, 180);
/** Stops by itself if the benchmark is killed. */
const BUSY_LOOP = `for (const end = Date.now() + ${2 * SECONDS * 1000}; Date.now() < end; );`;

export async function loadRecovery(report: Report): Promise<void> {
  const shifts = await measure();
  const single = (about: Metric, value: number): void => report(benchLine("load-recovery", about, [value]), about);
  const sum = (of: (shift: Shift) => number): number => shifts.reduce((all, shift) => all + of(shift), 0);
  const sends = sum(({ posted, written, failed }) => posted + written + failed);
  single({ metric: "failed", unit: "%", aim: "< 1", note: `of ${sends} sends` }, (100 * sum((s) => s.failed)) / sends);
  const receipts = merged(shifts.map(({ receipt }) => receipt));
  single({ metric: "receipt_p50", unit: "ms" }, shareOf(receipts, 0.5));
  single({ metric: "receipt_p99", unit: "ms" }, shareOf(receipts, 0.99));
  const drained = Math.max(...shifts.map(({ lastLateAt }) => lastLateAt)) / 1000 - OUTAGE.until;
  const note = "from the agents' return to the last message that was over 10 s old";
  single({ metric: "drained", unit: "s", aim: `< ${SECONDS - OUTAGE.until}`, note }, drained);
  const missing = missingMessages("ours", LOAD_SIZES, shifts);
  single({ metric: "missing", unit: "", aim: "0", note: "undelivered at the end, less any repeated" }, missing);
}

async function measure(): Promise<Shift[]> {
  await using cleanup = new AsyncDisposableStack();
  const space = cleanup.adopt(await startSpace({ delivery: true }), (started) => started.stop());
  const agents = cleanup.adopt(await crowd(space, "ours", LOAD_SIZES), ({ end }) => end());
  await agents.run(LOAD_SIZES.warmSeconds);
  cleanup.adopt(spawn(process.execPath, ["-e", BUSY_LOOP], { stdio: "ignore" }), (busy) => void busy.kill());
  return await agents.run(SECONDS, OUTAGE);
}
