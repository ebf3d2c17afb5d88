/** Sends the notifications of one or more spaces, and follows changes to their settings. */
import { rmSync } from "node:fs";
import { z } from "zod";
import { usesDesktop, webhookPaths } from "../../../launcher/stack/notifier.ts";
import { runningStack } from "../../../shared/local/stack-record.ts";
import { isAwake } from "../../../shared/local/wake.ts";
import { backoffDelay } from "../../../shared/core/async/backoff.ts";
import { repeat } from "../../../shared/core/async/retry.ts";
import { pollInterval } from "../../../shared/core/async/timings.ts";
import { pause, unlessAborted } from "../../../shared/core/async/wait.ts";
import { isCode } from "../../../shared/core/broker/errors.ts";
import { ErrorCode, notExecuted, toCotalError } from "../../../shared/core/contract/errors.ts";
import { tryReadFile } from "../../../shared/core/files.ts";
import { writePrivate } from "../../../shared/identity/keys/folder.ts";
import { type CommandClient, withClient } from "../../core/connection/operator.ts";
import type { Target } from "../../core/connection/target.ts";
import { OWN_ACTOR } from "../../../shared/local/sign-in/sign-in.ts";
import { takeLock } from "../files.ts";
import type { ClientProcess } from "../process.ts";
import { destinationsOf, readWebhook } from "./destinations.ts";
import { Outbox } from "./outbox.ts";
import { type Source, createSources } from "./sources.ts";
import { type Telemetry, createTelemetry } from "./telemetry.ts";
import { actorCredentials } from "../../identity/actor-secret.ts";

/** What the notifier cannot do at present, such as `read runs`. */
export const Problems = z.record(z.string(), z.object({ since: z.number(), message: z.string(), next: z.string() }));

const BUSY_MS = pollInterval(2000);
const IDLE_MS = pollInterval(10_000);
/** A new connection picks up changes to the actor's permissions. */
const CONNECTION_MS = 600_000;
const RECONNECT = { baseMs: IDLE_MS / 2, capMs: 6 * IDLE_MS };

type Report = (action: string, thrown?: unknown) => void;

export async function runNotifier(targets: () => Target[], host: ClientProcess): Promise<void> {
  const telemetry = createTelemetry(host);
  const running = new Map<string, { stop: AbortController; done: Promise<void> }>();
  const stopExcept = async (wanted: ReadonlyMap<string, Target>): Promise<void> => {
    for (const [key, { stop, done }] of running) {
      if (wanted.has(key)) continue;
      stop.abort();
      await done;
      running.delete(key);
    }
  };
  const onError = (thrown: unknown): void => host.warn(toCotalError(thrown).message);
  await repeat({ delay: BUSY_MS, signal: host.stopping, onError }, async () => {
    const wanted = new Map(targets().map((target) => [settingsOf(target), target]));
    await stopExcept(wanted);
    for (const [key, target] of wanted) {
      if (running.has(key)) continue;
      const stop = new AbortController();
      const policy = { delay: IDLE_MS, signal: stop.signal, onError };
      running.set(key, { stop, done: repeat(policy, () => notifySpace(target, telemetry, stop.signal)) });
    }
  });
  await stopExcept(new Map());
}

function settingsOf(target: Target): string {
  const { webhook, desktop } = webhookPaths(target);
  return JSON.stringify([target.space, tryReadFile(webhook), tryReadFile(desktop)]);
}

async function notifySpace(target: Target, telemetry: Telemetry, signal: AbortSignal): Promise<"done" | undefined> {
  const paths = webhookPaths(target);
  const release = await takeLock(paths.notifierLock);
  if (release === undefined) return undefined;
  const failed = new AbortController();
  const stopping = AbortSignal.any([signal, failed.signal]);
  const report = problemReporter(target, telemetry, signal);
  try {
    writePrivate(paths.problems, "{}");
    const destinations = destinationsOf(target);
    // Other commands take this file to mean that the notifier uses the desktop.
    if (!usesDesktop(target)) rmSync(paths.outbox("desktop"), { force: true });
    if (destinations.length === 0) return "done";
    const outboxes = destinations.map(
      (destination) => new Outbox(paths.outbox(destination.name), destination, telemetry.outbox(target, destination)),
    );
    const types = destinations.flatMap(({ events }) => events);
    const isWanted = (prefix: string): boolean => types.some((type) => type.startsWith(prefix));
    const daemons = target.hasExplicitServer ? undefined : runningStack(target.state)?.daemons;
    const sources = createSources().filter(
      ({ prefixes, daemon }) => prefixes.some(isWanted) && (daemons?.includes(daemon) ?? true),
    );
    const tasks = [watch(target, sources, outboxes, report, stopping), ...outboxes.map((box) => box.deliver(stopping))];
    await Promise.allSettled(tasks.map((task) => task.catch((thrown: unknown) => failed.abort(thrown))));
    failed.signal.throwIfAborted();
    return "done";
  } catch (thrown) {
    report("use its files", thrown);
    return undefined;
  } finally {
    telemetry.forget(target);
    release();
  }
}

async function watch(
  target: Target,
  sources: readonly Source[],
  outboxes: readonly Outbox[],
  report: Report,
  signal: AbortSignal,
): Promise<void> {
  const actor = readWebhook(target)?.actor ?? OWN_ACTOR;
  const poll = async (client: CommandClient): Promise<void> => {
    report("connect");
    const allowed = new Set(sources);
    const read = (source: Source) =>
      source.read(client).then(
        (found) => (report(`read ${source.name}`), found),
        (thrown: unknown) => {
          const isDenied = isCode(thrown, ErrorCode.PermissionDenied) && allowed.delete(source);
          report(`read ${source.name}`, isDenied ? missingCapability(actor, source) : thrown);
        },
      );
    for (const endsAt = performance.now() + CONNECTION_MS; performance.now() < endsAt && !signal.aborted;) {
      if (!isAwake(target)) return;
      const found = (await unlessAborted(Promise.all([...allowed].map(read)), signal))?.filter((each) => !!each) ?? [];
      // The connection may be closed.
      if (found.length === 0 && allowed.size > 0) return;
      for (const outbox of outboxes) for (const observation of found) outbox.observe(observation);
      await pause(found.some(({ isBusy }) => isBusy) ? BUSY_MS : IDLE_MS, signal);
    }
  };
  let failures = 0;
  await repeat({ delay: () => backoffDelay(RECONNECT, failures), signal }, async () => {
    // Nothing happens in a space while it sleeps.
    if (!isAwake(target)) return;
    let isConnected = false;
    try {
      await withClient(target, actorCredentials(target, actor), (client) => ((isConnected = true), poll(client)));
      failures = 0;
    } catch (thrown) {
      // Only an outbox throws while polling. Starting over reads again what it could not store.
      if (isConnected) throw thrown;
      failures += 1;
      report("connect", thrown);
    }
  });
}

const missingCapability = (actor: string, { capability }: Source): Error =>
  notExecuted(
    ErrorCode.PermissionDenied,
    `the actor ${actor} lacks the capability ${capability}`,
    "have it granted, or leave these events out with cotal notify set --event",
  );

/** Records a problem for `cotal doctor`, or without `thrown` its end. */
function problemReporter(target: Target, telemetry: Telemetry, stopping: AbortSignal): Report {
  const problems = new Map<string, z.infer<typeof Problems>[string]>();
  return (action, thrown) => {
    if (stopping.aborted || problems.has(action) === (thrown !== undefined)) return;
    if (thrown === undefined) problems.delete(action);
    else {
      const { message, next = "run cotal status to see which service is down" } = toCotalError(thrown);
      problems.set(action, { since: Date.now(), message, next });
      telemetry.warn(`Space ${target.space}: cannot ${action}: ${message}`);
    }
    telemetry.problems(target, problems.size);
    writePrivate(webhookPaths(target).problems, JSON.stringify(Object.fromEntries(problems)));
  };
}
