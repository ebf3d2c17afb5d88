/** The users' program on one machine. It takes jobs from the test, and prints its history on standard output. */
import { jetstreamManager } from "@nats-io/jetstream";
import { join } from "node:path";
import { answerParent } from "../../../bench/support/child.ts";
import { connectStoreObserver } from "../../../support/spaces/store-observer.ts";
import { DAEMONS, type MachineName, brokerUrl, healthPort } from "../topology.ts";
import { type Application, startApplication } from "./application.ts";
import { machine, root } from "./context.ts";
import {
  CLEAN_UP_INTERVAL_MS,
  PROBE_INTERVAL_MS,
  identityWork,
  revokeAbandonedGuests,
  revokedGuests,
  tryToSignIn,
} from "./identities.ts";
import { otherClients } from "./other-clients.ts";
import { returningActor } from "./returning.ts";
import { setUpSpace, useOneReplica } from "./set-up.ts";
import { type Acknowledged, type Work, readBackWork, schedule } from "./work.ts";
import { workloadOf } from "./workload.ts";

export type Job =
  | { readonly name: "set-up" | "one-replica" | "connect" | "stop-work" }
  | { readonly name: "start-work"; readonly maxRequests: number | undefined }
  | { readonly name: "health"; readonly scope: "broker" | "all" }
  | { readonly name: "read-back"; readonly items: readonly Acknowledged[] }
  /** For the laptop. It gives each `cotal` command only one address, which must be that of a working broker. */
  | { readonly name: "avoid-broker"; readonly machine: MachineName }
  /** Plants a loss, for the test of the checker. */
  | { readonly name: "delete-message"; readonly stream: string; readonly subject: string };

let started: Promise<Application> | undefined;
let workload: Promise<Work[]> | undefined;
let timers: Promise<NodeJS.Timeout[]> | undefined;

const startOnce = (): Promise<Application> => (started ??= startApplication());

function connectOnce(): Promise<Work[]> {
  workload ??= startOnce().then(async (application) => [
    ...workloadOf(application),
    ...identityWork(application),
    ...(await otherClients(application)),
    await returningActor(application),
  ]);
  return workload;
}

async function startWork(maxRequests?: number): Promise<NodeJS.Timeout[]> {
  const probeNewest = (): void => void Promise.all(revokedGuests().slice(-1).map(tryToSignIn));
  const cleanUp = (): void => void startOnce().then(revokeAbandonedGuests);
  return [
    setInterval(probeNewest, PROBE_INTERVAL_MS),
    schedule(await connectOnce(), maxRequests),
    setInterval(cleanUp, CLEAN_UP_INTERVAL_MS),
  ];
}

/** The broker's check fails until all its replicas have caught up, and briefly whenever a consumer is created. */
async function unhealthy(scope: "broker" | "all"): Promise<string[]> {
  const urls = new Map([["broker", "http://127.0.0.1:8222/healthz"]]);
  if (scope === "all")
    for (const daemon of DAEMONS[machine]) urls.set(daemon, `http://127.0.0.1:${healthPort(machine, daemon)}/readyz`);
  const checks = [...urls].map(async ([name, url]) => {
    try {
      const response = await fetch(url, { signal: AbortSignal.timeout(5000) });
      const body = await response.text();
      return response.ok ? [] : [`${name} on ${machine} (${body.trim()})`];
    } catch {
      return [`${name} on ${machine} (no answer)`];
    }
  });
  return (await Promise.all(checks)).flat();
}

async function readBack(items: readonly Acknowledged[]): Promise<void> {
  await readBackWork(await connectOnce(), items);
  for (const guest of revokedGuests()) await tryToSignIn(guest);
}

async function deleteNewest(stream: string, subject: string): Promise<void> {
  const store = await connectStoreObserver(join(root, "state"), brokerUrl(machine));
  const { streams } = await jetstreamManager(store.nc);
  const message = await streams.getMessage(stream, { last_by_subj: subject });
  await streams.deleteMessage(stream, message?.seq ?? 0, false);
  await store.close();
}

answerParent(async (job: Job) => {
  switch (job.name) {
    case "set-up":
      return setUpSpace();
    case "one-replica":
      return useOneReplica();
    case "connect":
      await connectOnce();
      return;
    case "start-work":
      timers ??= startWork(job.maxRequests);
      return undefined;
    case "stop-work":
      return (await timers)?.forEach(clearInterval);
    case "avoid-broker":
      return undefined;
    case "health":
      return unhealthy(job.scope);
    case "read-back":
      return readBack(job.items);
    case "delete-message":
      return deleteNewest(job.stream, job.subject);
  }
});
