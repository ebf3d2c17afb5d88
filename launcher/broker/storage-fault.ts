/** After one failed write, as on a full disk, nats-server refuses all writes to that stream until it is restarted. */
import { statfsSync } from "node:fs";
import { z } from "zod";
import { pollInterval } from "../../shared/core/async/timings.ts";
import { pause } from "../../shared/core/async/wait.ts";
import { parseJson } from "../../shared/core/contract/json.ts";
import { unlessFailing } from "../../shared/core/files.ts";
import { brokerMonitorUrl } from "../../shared/local/broker-monitor.ts";
import type { Child } from "../processes/child.ts";
import { fetchText } from "../processes/fetch-text.ts";
import type { HealthCheck } from "../processes/readyz.ts";
import type { Report } from "../stack/events.ts";

/** Room for two of the broker's files. With less, it could fail again at once. */
const MIN_FREE_MIB = 16;
const POLL_MS = pollInterval(3000);
const GRACE_MS = 10_000;

const Healthz = z.looseObject({ errors: z.array(z.looseObject({ error: z.string() })).default([]) });
/** The broker gives these faults no codes. Its older versions turn all storage off instead. */
const WRITE_FAULT = /write error|JetStream not enabled/i;

async function healthErrors(state: string): Promise<string[]> {
  const url = unlessFailing(() => brokerMonitorUrl(state));
  const text = url === undefined ? undefined : await fetchText(`${url}/healthz?details=true`);
  return Healthz.safeParse(parseJson(text ?? "")).data?.errors.map(({ error }) => error) ?? [];
}

function isDiskFull(state: string): boolean {
  const disk = unlessFailing(() => statfsSync(state));
  return disk !== undefined && disk.bavail * disk.bsize < MIN_FREE_MIB * 2 ** 20;
}

/** Returns the failing check, if the broker cannot store messages or soon will not. */
export async function storageFault(state: string): Promise<HealthCheck | undefined> {
  const fault = { name: "storage", ok: false };
  if (isDiskFull(state)) {
    const next = `free at least ${MIN_FREE_MIB} MiB outside that directory; the space then recovers by itself`;
    return { ...fault, detail: `the disk of ${state} is full`, next };
  }
  const error = (await healthErrors(state)).find((each) => WRITE_FAULT.test(each));
  if (error === undefined) return undefined;
  return { ...fault, detail: `it refuses writes: ${error}`, next: "wait a few seconds, until it has been restarted" };
}

/** Stops the broker, so that its supervisor starts it again, once it has had a failed write and the disk has room. */
export async function restartAfterStorageFault(broker: Child, state: string, report: Report): Promise<void> {
  const ended = new AbortController();
  void broker.ended.then(() => ended.abort());
  // A broker that starts on a full disk can fail to open a stream, which it does not report as a failed write.
  let hasBeenFull = false;
  while (!ended.signal.aborted) {
    if (isDiskFull(state)) {
      hasBeenFull = true;
    } else {
      const error = (await healthErrors(state)).find((each) => hasBeenFull || WRITE_FAULT.test(each));
      if (error !== undefined) {
        report({ kind: "warning", message: `restarting the broker: ${error}`, next: "keep space free on the disk" });
        return broker.end(GRACE_MS);
      }
    }
    await pause(POLL_MS, ended.signal);
  }
}
