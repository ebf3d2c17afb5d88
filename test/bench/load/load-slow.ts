/**
 * The 500 agents of `load`, with slow handlers. In `load-slow` they take a second, and most of their reports of posts
 * handled live still arrive in time. In `load-copies` they take five, so the delivery service has to write copies.
 */
import { type Metric, type Report, benchLine } from "../support/line.ts";
import {
  FAILED_AT_START,
  LOAD_SIZES,
  byQuarter,
  failedSends,
  measure,
  medianReceipt,
  missingMessages,
} from "./load.ts";

const HANDLER_MS = { "load-slow": 1000, "load-copies": 5000 };

export async function loadSlow(report: Report, bench: keyof typeof HANDLER_MS): Promise<void> {
  const sizes = { ...LOAD_SIZES, handlerMs: HANDLER_MS[bench], seconds: 80, warmSeconds: 20 };
  const measured = await measure("ours", sizes);
  const { shifts, samples, seconds } = measured;
  const single = (about: Metric, value: number): void => report(benchLine(bench, about, [value]), about);
  const copies = (samples.at(-1)?.written ?? 0) - (samples[0]?.written ?? 0);
  single({ metric: "receipt_p50", unit: "ms" }, medianReceipt(measured));
  single({ metric: "copies_rate", unit: "1/s", note: "written by the delivery service" }, copies / seconds);
  for (const [metric, unit, field] of [
    ["copies_behind", "posts", "lag"],
    ["member_backlog", "copies", "unread"],
  ] as const) {
    const peaks = byQuarter(measured, field);
    single({ metric, unit, note: `by quarter: ${peaks.join(", ")}` }, Math.max(...peaks));
  }
  single({ metric: "failed", unit: "", aim: "0" }, failedSends(shifts));
  single(FAILED_AT_START, failedSends(measured.warmUp));
  single({ metric: "missing", unit: "", aim: "0" }, missingMessages("ours", sizes, shifts));
}
