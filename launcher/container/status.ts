/**
 * Checks the parts of a Compose deployment that have no metrics of their own, for Prometheus and `cotal doctor`.
 *
 * The renewer has no network, and the broker's monitoring port is private to its container. Both write a file to a
 * volume instead, and a file that is no longer being written counts as missing.
 */
import { once } from "node:events";
import { readFileSync, readdirSync, statSync } from "node:fs";
import { type IncomingMessage, request } from "node:http";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { z } from "zod";

export const Status = z.object({
  /** `problem` completes a sentence about the service, and is absent if it works. */
  services: z.array(z.object({ service: z.string(), problem: z.string().optional() })),
  brokers: z.array(
    z.object({
      server: z.string(),
      /** Fractions of the limit. `memory` is absent if there is no limit. */
      disk: z.number(),
      memory: z.number().optional(),
      /** When the certificate that it has loaded expires, in Unix seconds. Absent without TLS. */
      certificateEnd: z.number().optional(),
    }),
  ),
});
export type Status = z.infer<typeof Status>;

const PROBE_MS = 3000;
const RENEWER_SILENCE_MS = 15_000;
const BROKER_SILENCE_MS = 60_000;
const PROMETHEUS_CHECK_MS = 5000;
const PROMETHEUS_SILENCE_MS = 40_000;

const ADDRESSES: Readonly<Record<string, string>> = {
  console: "http://console:7680/livez",
  prometheus: "http://prometheus:9090/-/ready",
  alertmanager: "http://alertmanager:9093/-/ready",
};
const MONITORED = [
  ...(process.env["COTAL_MONITORED"] ?? "").split(",").map((name) => name.trim()),
  ...(process.env["COTAL_ALERTMANAGER"] === "true" ? ["alertmanager"] : []),
].filter((name) => name !== "");

/** Written by `deploy/broker-health.sh`. */
const BrokerFile = z.object({
  diskUsed: z.number(),
  diskFree: z.number(),
  memoryLimit: z.string(),
  varz: z.object({
    server_name: z.string(),
    mem: z.number(),
    tls_cert_not_after: z.string().optional(),
    // Both are absent while JetStream is off, as it is after the disk has filled up.
    jetstream: z.object({
      config: z.object({ max_storage: z.number() }).optional(),
      stats: z.object({ storage: z.number() }).optional(),
    }),
  }),
});

/** `volumes` is the parent of the renewer's and the brokers' volumes. */
export async function readStatus(monitored = MONITORED, volumes = "/status"): Promise<Status> {
  const services = monitored.map(async (service) => ({
    service,
    problem: service === "renewer" ? renewerProblem(join(volumes, "renewer", "status")) : await httpProblem(service),
  }));
  const folder = join(volumes, "brokers");
  const files = readdirSync(folder).filter((name) => name.endsWith(".json"));
  return { services: await Promise.all(services), brokers: files.flatMap((name) => brokerUse(join(folder, name))) };
}

function readIfRecent(path: string, maxAgeMs: number): string | undefined {
  const written = statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
  return Date.now() - written < maxAgeMs ? readFileSync(path, "utf8") : undefined;
}

function renewerProblem(path: string): string | undefined {
  const status = readIfRecent(path, RENEWER_SILENCE_MS);
  if (status === undefined) return "is not running";
  return status === "ok" ? undefined : "cannot renew credentials";
}

async function httpProblem(service: string): Promise<string | undefined> {
  const address = ADDRESSES[service];
  if (address === undefined) return "is in COTAL_MONITORED, but cannot be monitored";
  return (await succeeds(address)) ? undefined : "does not answer";
}

/** Avoids `fetch`, whose library would take more memory than the rest of the proxy. */
async function succeeds(url: string, json?: object): Promise<boolean> {
  const post = json === undefined ? {} : { method: "POST", headers: { "content-type": "application/json" } };
  const sent = request(url, { ...post, agent: false, signal: AbortSignal.timeout(PROBE_MS) });
  sent.on("error", () => undefined).end(JSON.stringify(json));
  try {
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    return response.resume().statusCode === 200;
  } catch {
    return false;
  }
}

function brokerUse(path: string): Status["brokers"] {
  const text = readIfRecent(path, BROKER_SILENCE_MS);
  if (text === undefined) return [];
  const { diskUsed, diskFree, memoryLimit, varz } = BrokerFile.parse(JSON.parse(text));
  const { config, stats } = varz.jetstream;
  const store = config === undefined || config.max_storage <= 0 ? 0 : (stats?.storage ?? 0) / config.max_storage;
  const memory = Number(memoryLimit) > 0 ? { memory: varz.mem / Number(memoryLimit) } : {};
  // Without TLS, the time is absent or in the year 1.
  const certificateEnd = Date.parse(varz.tls_cert_not_after ?? "") / 1000;
  const disk = Math.max(store, diskUsed / (diskUsed + diskFree));
  return [{ server: varz.server_name, disk, ...memory, ...(certificateEnd > 0 && { certificateEnd }) }];
}

export function metricsText({ services, brokers }: Status): string {
  const gauge = (name: string, help: string, label: string, values: (readonly [string, number | undefined])[]) => [
    `# HELP ${name} ${help}`,
    `# TYPE ${name} gauge`,
    ...values.flatMap(([key, value]) =>
      value === undefined ? [] : `${name}{${label}=${JSON.stringify(key)}} ${value}`,
    ),
  ];
  const states = services.map(({ service, problem }) => [service, Number(problem === undefined)] as const);
  const use = (kind: "disk" | "memory" | "certificateEnd") =>
    brokers.map((broker) => [broker.server, broker[kind]] as const);
  return [
    ...gauge("cotal_proxy_service_state", "1 if the service works, 0 if not.", "service", states),
    ...gauge("cotal_proxy_broker_disk_ratio", "The used fraction of a broker's disk.", "server", use("disk")),
    ...gauge("cotal_proxy_broker_memory_ratio", "The used fraction of a broker's memory.", "server", use("memory")),
    ...gauge(
      "cotal_proxy_broker_certificate_end_seconds",
      "When a broker's certificate expires.",
      "server",
      use("certificateEnd"),
    ),
    "",
  ].join("\n");
}

/** Prometheus cannot report its own failure, so this sends that one alert to Alertmanager directly. */
export async function watchPrometheus(): Promise<void> {
  if (!MONITORED.includes("alertmanager") || !MONITORED.includes("prometheus")) return;
  const labels = { alertname: "CotalServiceDown", job: "prometheus", severity: "critical" };
  const annotations = {
    summary: "Prometheus does not answer, so no other alert can fire",
    runbook: "docs/operations/monitoring.md#respond-to-an-alert",
  };
  for (let seenAt = performance.now(); ; await sleep(PROMETHEUS_CHECK_MS)) {
    if ((await httpProblem("prometheus")) === undefined) seenAt = performance.now();
    if (performance.now() - seenAt < PROMETHEUS_SILENCE_MS) continue;
    // The alert resolves by itself once it is no longer repeated.
    const endsAt = new Date(Date.now() + PROMETHEUS_SILENCE_MS).toISOString();
    await succeeds("http://alertmanager:9093/api/v2/alerts", [{ labels, annotations, endsAt }]);
  }
}
