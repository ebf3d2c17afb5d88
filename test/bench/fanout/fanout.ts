/**
 * `fanout`: compares durable channels with plain NATS and with other installed brokers.
 *
 * See `fanout-copies.ts` for write throughput, `fanout-whole.ts` for end-to-end delivery and `fanout-others.ts` for
 * other brokers.
 */
import { copies } from "./fanout-copies.ts";
import { others } from "./fanout-others.ts";
import { type FanoutSizes, FANOUT_SIZES } from "./fanout-sizes.ts";
import { whole } from "./fanout-whole.ts";
import type { Report } from "../support/line.ts";

export async function fanout(report: Report, sizes: FanoutSizes = FANOUT_SIZES, env = process.env): Promise<void> {
  await copies(report, sizes);
  await whole(report, sizes);
  await others(report, sizes, env);
}
