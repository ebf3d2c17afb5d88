/**
 * Checks the parts of a Compose deployment that have no metrics of their own, for Prometheus and `cotal doctor`.
 *
 * The renewer has no network, and the broker's monitoring port is private to its container. Both write a file to a
 * volume instead, and a file that is no longer being written counts as missing.
 */
import { existsSync, readFileSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { parseJson } from "../../shared/core/contract/json.ts";
import { RunningBuild, buildsQuery, runningBuilds } from "./builds.ts";
import { Forecast, forecasts, historyQuery } from "./forecast.ts";
import { tryRequest } from "./probe.ts";

/** Written by the scripts that change the number of instances. `service` is a daemon's job in Prometheus. */
const PlannedInstances = z.array(z.object({ service: z.string(), space: z.string(), count: z.int() }));
export type PlannedInstances = z.infer<typeof PlannedInstances>;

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
      /** The two fractions of which `disk` is the larger. */
      fileSystem: z.number().optional(),
      store: z.number().optional(),
      started: z.string().optional(),
    }),
  ),
  /** In Unix seconds. Present if backups have a maximum age. `newest` is 0 if there is none. */
  backup: z.object({ newest: z.number(), due: z.number() }).optional(),
  /** In Unix seconds. Present if the proxy serves A2A calls over TLS. */
  a2aCertificateEnd: z.number().optional(),
  /** Present for a while after a script has set the numbers. */
  instances: PlannedInstances.optional(),
  /** These two are absent without Prometheus. */
  capacity: z.array(Forecast).optional(),
  builds: z.array(RunningBuild).optional(),
});
export type Status = z.infer<typeof Status>;

const RENEWER_SILENCE_MS = 15_000;
const BROKER_SILENCE_MS = 60_000;
/** Longer than `CotalInstanceLost` looks back. The numbers then expire, because Compose alone can also change them. */
const PLANNED_INSTANCES_MS = 45 * 60_000;

const ADDRESSES: Readonly<Record<string, string>> = {
  console: "http://console:7680/livez",
  prometheus: "http://prometheus:9090/-/ready",
  alertmanager: "http://alertmanager:9093/-/ready",
};
export const MONITORED = [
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
    start: z.string().optional(),
    mem: z.number(),
    tls_cert_not_after: z.string().optional(),
    // Both are absent while JetStream is off, as it is after the disk has filled up.
    jetstream: z.object({
      config: z.object({ max_storage: z.number() }).optional(),
      stats: z.object({ storage: z.number() }).optional(),
    }),
  }),
});

/** `volumes` is the parent of the status volumes. */
export async function readStatus(monitored = MONITORED, volumes = "/status"): Promise<Status> {
  const services = monitored.map(async (service) => ({
    service,
    problem: service === "renewer" ? renewerProblem(join(volumes, "renewer", "status")) : await httpProblem(service),
  }));
  const folder = join(volumes, "brokers");
  const files = readdirSync(folder).filter((name) => name.endsWith(".json"));
  return {
    services: await Promise.all(services),
    brokers: files.flatMap((name) => brokerUse(join(folder, name))),
    backup: backupTimes(join(volumes, "backup", "newest")),
    instances: plannedInstances(join(volumes, "backup", "instances.json")),
  };
}

/** Adds what only `cotal doctor` needs. */
export async function readStatusForDoctor(): Promise<Status> {
  if (!MONITORED.includes("prometheus")) return readStatus();
  const now = Math.floor(Date.now() / 1000);
  const ask = (path: string) => tryRequest(`http://prometheus:9090${path}`);
  const [status, history, builds] = await Promise.all([readStatus(), ask(historyQuery(now)), ask(buildsQuery(now))]);
  return {
    ...status,
    capacity: history === undefined ? [] : forecasts(JSON.parse(history), now),
    builds: builds === undefined ? [] : runningBuilds(JSON.parse(builds)),
  };
}

/** A maximum age that is not a number makes every backup overdue, so that the mistake is noticed. */
function backupTimes(path: string): Status["backup"] {
  const hours = process.env["COTAL_BACKUP_MAX_AGE_HOURS"];
  if (!hours) return undefined;
  const newest = existsSync(path) ? Date.parse(readFileSync(path, "utf8")) / 1000 || 0 : 0;
  return { newest, due: newest + (Number.isFinite(Number(hours)) ? Number(hours) * 3600 : 0) };
}

function plannedInstances(path: string): PlannedInstances | undefined {
  return PlannedInstances.safeParse(parseJson(readIfRecent(path, PLANNED_INSTANCES_MS) ?? "")).data;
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

export async function httpProblem(service: string): Promise<string | undefined> {
  const address = ADDRESSES[service];
  if (address === undefined) return "is in COTAL_MONITORED, but cannot be monitored";
  return (await tryRequest(address)) === undefined ? "does not answer" : undefined;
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
  const fileSystem = diskUsed / (diskUsed + diskFree);
  const use = { disk: Math.max(store, fileSystem), fileSystem, store, ...memory };
  return [{ server: varz.server_name, started: varz.start, ...use, ...(certificateEnd > 0 && { certificateEnd }) }];
}

/** The series that `forecast.ts` reads back. */
function useSamples({ server, started = "", fileSystem, store, memory }: Status["brokers"][number]): string[] {
  const labels = `server=${JSON.stringify(server)},started=${JSON.stringify(started)}`;
  return Object.entries({ disk: fileSystem, store, memory }).flatMap(([resource, ratio]) =>
    ratio === undefined ? [] : `cotal_proxy_broker_use_ratio{${labels},resource="${resource}"} ${ratio}`,
  );
}

const gaugeHeader = (name: string, help: string): string[] => [`# HELP ${name} ${help}`, `# TYPE ${name} gauge`];

export function metricsText({ services, brokers, backup, instances = [], a2aCertificateEnd }: Status): string {
  const gauge = (name: string, help: string, label: string, values: (readonly [string, number | undefined])[]) => [
    ...gaugeHeader(name, help),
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
    ...gaugeHeader("cotal_proxy_broker_use_ratio", "The used fraction of a resource, for each start of a broker."),
    ...brokers.flatMap(useSamples),
    ...gaugeHeader("cotal_proxy_backup_due_seconds", "When the newest backup becomes too old."),
    ...(backup === undefined ? [] : [`cotal_proxy_backup_due_seconds ${backup.due}`]),
    ...gaugeHeader("cotal_proxy_a2a_certificate_end_seconds", "When the certificate of the A2A port expires."),
    ...(a2aCertificateEnd === undefined ? [] : [`cotal_proxy_a2a_certificate_end_seconds ${a2aCertificateEnd}`]),
    ...gaugeHeader("cotal_proxy_planned_instances", "How many instances a script has recently set for a space."),
    ...instances.map(
      ({ service, space, count }) =>
        `cotal_proxy_planned_instances{service=${JSON.stringify(service)},space=${JSON.stringify(space)}} ${count}`,
    ),
    "",
  ].join("\n");
}
