/** What `cotal notify serve` and `cotal run trigger serve` share: stopping, and the health and metrics port. */
import { stopSignals } from "../../launcher/processes/stop-signals.ts";
import { startHealthServer } from "../../shared/daemon/process/health-server.ts";
import { createHealth } from "../../shared/daemon/process/health.ts";
import type { Log } from "../../shared/daemon/process/log.ts";
import { type Metrics, createMetrics } from "../../shared/daemon/process/metrics.ts";
import { wholeNumber } from "../core/exit.ts";
import { type Output, outputFailureSignal } from "../core/output/output.ts";
import { oneLine } from "../core/output/text.ts";

export type ClientProcess = {
  readonly metrics: Metrics;
  readonly healthPort: number | undefined;
  /** Aborts on a signal, and when the launcher that started this process has gone. */
  readonly stopping: AbortSignal;
  readonly warn: (message: string) => void;
};

export async function startClientProcess(name: string, out: Output): Promise<ClientProcess> {
  const orphaned = new AbortController();
  process.once("disconnect", () => orphaned.abort());
  const { stop, force } = stopSignals();
  force.addEventListener("abort", () => process.exit(1));
  const stopping = AbortSignal.any([stop, orphaned.signal, outputFailureSignal()]);
  const warn = (message: string): void =>
    out.notice({ kind: "notice", about: name, time: new Date().toISOString(), message }, oneLine(message));
  // Node's process metrics would sample the event loop of an idle process.
  const metrics = createMetrics({ daemon: name, processMetrics: false });
  const { COTAL_HEALTH_HOST: host, COTAL_HEALTH_PORT: portText } = process.env;
  if (!portText) return { metrics, healthPort: undefined, stopping, warn };
  const port = wholeNumber("COTAL_HEALTH_PORT", 0, 65_535)(portText);
  const log: Pick<Log, "error"> = { error: warn };
  const server = await startHealthServer({ host: host || "127.0.0.1", port, health: createHealth(), metrics, log });
  return { metrics, healthPort: server.port, stopping, warn };
}
