/** Prometheus cannot report that it or its machine has failed, so the proxy sends those alerts to Alertmanager directly. */
import { setTimeout as sleep } from "node:timers/promises";
import { KEY_COPY_PORT } from "../../shared/identity/keys/copy-port.ts";
import { acceptsConnections, tryRequest } from "./probe.ts";
import { MONITORED, httpProblem } from "./status.ts";

const CHECK_MS = 5000;
const SILENCE_MS = 40_000;

async function alertWhileSilent(job: string, summary: string, answers: () => Promise<boolean>): Promise<void> {
  const labels = { alertname: "CotalServiceDown", job, severity: "critical" };
  const annotations = { summary, runbook: "docs/operate/alerts.md#cotalservicedown" };
  for (let seenAt = performance.now(); ; await sleep(CHECK_MS)) {
    if (await answers()) seenAt = performance.now();
    if (performance.now() - seenAt < SILENCE_MS) continue;
    // The alert resolves by itself once it is no longer repeated.
    const endsAt = new Date(Date.now() + SILENCE_MS).toISOString();
    await tryRequest("http://alertmanager:9093/api/v2/alerts", [{ labels, annotations, endsAt }]);
  }
}

export function startWatchdogs(): void {
  if (!MONITORED.includes("alertmanager")) return;
  if (MONITORED.includes("prometheus")) {
    const summary = "Prometheus does not answer, so no other alert can fire";
    void alertWhileSilent("prometheus", summary, async () => (await httpProblem("prometheus")) === undefined);
  }
  const address = process.env["COTAL_FIRST_MACHINE"];
  if (address) {
    const summary = `The first machine, ${address}, does not answer; while it is down, no other alert can fire`;
    void alertWhileSilent("first-machine", summary, () => acceptsConnections(address, KEY_COPY_PORT));
  }
}
