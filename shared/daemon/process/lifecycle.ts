/**
 * Runs a daemon process through its phases: starting, ready, draining and stopped. A drain can also interrupt startup.
 *
 * Invariants
 * 1. Every stop reason (`stop-reasons.ts`) leads through the same drain and exit. Only a repeated signal skips the
 *    drain.
 * 2. The first failure determines the exit code.
 * 3. The health server starts first and stops last.
 * 4. Loops and connections acquired by a failed startup are still released.
 */
import { TIMINGS, TIMINGS_VARIABLE } from "../../core/async/timings.ts";
import { unlessAborted } from "../../core/async/wait.ts";
import { CotalError, ErrorCode } from "../../core/contract/errors.ts";
import { type BackoffOptions, createBackoff } from "../../core/async/backoff.ts";
import type { Config, ConfigSource } from "./config.ts";
import { type Phase, type PhaseFailure, drainPhases } from "./drain.ts";
import { EXIT_CODES, ExitCode, exitCodeOf } from "./exit-codes.ts";
import { startHealthServer } from "./health-server.ts";
import { type Health, createHealth } from "./health.ts";
import { type Host, processHost } from "./host.ts";
import { type SupervisedLoop, type Loop, type LoopEnd, superviseLoop } from "./supervise.ts";
import { type Log, createLog } from "./log.ts";
import { countHeldBytes } from "./held-bytes.ts";
import { type Metrics, createMetrics } from "./metrics.ts";
import { countPermissionViolations } from "./permission-telemetry.ts";
import { type Releasers, createReleasers } from "./releasers.ts";
import type { CommonValues } from "./settings.ts";
import { type StopReason, watchStops } from "./stop-reasons.ts";

/** Returned by `start`: how to stop accepting work, and how to finish accepted work. */
export type Running = {
  readonly stopIntake: () => Promise<void> | void;
  /** Settles when no work is in progress. `giveUp` is aborted at the deadline. */
  readonly drain: (giveUp: AbortSignal) => Promise<void> | void;
};

const NOTHING_RUNNING: Running = { stopIntake: () => undefined, drain: () => undefined };

/** Passed to a daemon's `start`. */
export type Context<V> = {
  readonly values: V;
  readonly log: Log;
  readonly metrics: Metrics;
  readonly health: Health;
  /** Cleanup functions, run in reverse order at shutdown. Push one as soon as each resource is acquired. */
  readonly releasers: Pick<Releasers, "push">;
  /** Aborted when the drain begins. An unfinished `start` should then return. */
  readonly stopping: AbortSignal;
  /** Starts a supervised loop. It is stopped after work has drained and before resources are released. */
  readonly supervise: (name: string, run: (loop: Loop) => Promise<LoopEnd>, backoff?: BackoffOptions) => SupervisedLoop;
  /** Drains the process and exits with the code for `cause`. */
  readonly end: (cause: unknown) => void;
};

export type Daemon<V extends CommonValues> = {
  /** Lower case. Used as the log's `service` field and in metric names. */
  readonly name: string;
  readonly config: Config<V>;
  readonly options?: ConfigSource<V>["options"];
  readonly start: (context: Context<V>) => Promise<Running>;
};

type StartResult =
  | { readonly kind: "running"; readonly running: Running }
  | Extract<StopReason, { readonly kind: "start-failed" }>;

type State =
  | { readonly phase: "starting" }
  | { readonly phase: "ready"; readonly running: Running }
  | { readonly phase: "draining"; readonly reason: StopReason }
  | { readonly phase: "stopped"; readonly code: ExitCode };

/** Runs a daemon until it exits. The promise settles only in tests, where `host.exit` returns. */
export async function runDaemon<V extends CommonValues>(
  daemon: Daemon<V>,
  host: Host = processHost(),
): Promise<ExitCode> {
  const sink = host.log === undefined ? {} : { destination: host.log };
  let log = createLog({ service: daemon.name, level: "info", ...sink });
  let code: ExitCode;
  try {
    const options = daemon.options === undefined ? {} : { options: daemon.options };
    const { values, warnings } = daemon.config.read({ env: host.env, ...options });
    log = createLog({ service: daemon.name, level: values.logLevel, ...sink });
    for (const warning of warnings) log.warn("Configuration warning", { warning });
    if (host.env[TIMINGS_VARIABLE]) {
      log.warn(`${TIMINGS_VARIABLE} is set; it is for tests and applies only with NODE_ENV=test`, TIMINGS);
    }
    code = await runUntilStopped(daemon, values, host, log);
  } catch (cause) {
    // Only configuration errors are expected here.
    log.fatal("Cannot start", { err: cause });
    code = exitCodeOf(cause);
  }
  log.info("stopped", { exitCode: code, ...EXIT_CODES[code] });
  host.exit(code);
  return code;
}

async function runUntilStopped<V extends CommonValues>(
  daemon: Daemon<V>,
  values: V,
  host: Host,
  log: Log,
): Promise<ExitCode> {
  const stops = watchStops(host, log, values.parentIpc);
  const metrics = createMetrics({ daemon: daemon.name });
  const health = createHealth();
  const releasers = createReleasers();
  const stopping = new AbortController();
  const loops = new Set<SupervisedLoop>();
  exportCheckMetrics(metrics, health);
  releasers.push("the count of permission violations", countPermissionViolations(metrics, log));
  releasers.push("the count of held bytes", countHeldBytes(metrics));
  const restarts = metrics.counter({
    name: `${metrics.prefix}loop_restarts_total`,
    help: "Restarts of background loops after a failure.",
    labels: ["loop"],
  });

  const lifecycleCheck = health.check("lifecycle");
  let state: State = { phase: "starting" };
  const enter = (next: State): void => {
    state = next;
    if (next.phase === "ready") {
      log.info("started");
      lifecycleCheck.ok();
    } else if (next.phase === "draining") {
      logStopReason(log, next.reason, values.drainMs);
      lifecycleCheck.fail("the process is draining", "send new work to another instance");
      stopping.abort();
    }
  };
  lifecycleCheck.fail("the process is starting", "wait; the other checks and the log show what is pending");

  const context: Context<V> = {
    values,
    log,
    metrics,
    health,
    releasers,
    stopping: stopping.signal,
    supervise: (name, run, backoff = {}) => {
      if (stopping.signal.aborted) {
        throw new CotalError(ErrorCode.FailedPrecondition, `cannot start the loop ${name}: the process is draining`);
      }
      const loop = superviseLoop(name, run, {
        health,
        log,
        backoff: createBackoff({ random: host.random, now: host.now, ...backoff }),
        onFatal: (cause) => stops.request({ kind: "fault", cause }),
        onRestart: () => restarts.inc({ loop: name }),
      });
      loops.add(loop);
      void loop.ended.then(() => loops.delete(loop));
      return loop;
    },
    end: (cause) => stops.request({ kind: "fault", cause }),
  };

  const start = async (): Promise<StartResult> => {
    try {
      const { healthHost, healthPort } = values;
      const server = await startHealthServer({ host: healthHost, port: healthPort, health, metrics, log });
      releasers.push("the health server", server.close);
      log.info("Health server listening", { host: healthHost, port: server.port });
      host.notifyParent({ kind: "listening", health: server.port });
      onceReady(
        health,
        () => state.phase === "ready",
        () => {
          log.info("ready");
          host.notifyParent({ kind: "ready", health: server.port });
        },
      );
      if (values.parentHold) {
        await unlessAborted(host.parentMessage(), stopping.signal);
        if (stopping.signal.aborted) return { kind: "running", running: NOTHING_RUNNING };
      }
      return { kind: "running", running: await daemon.start(context) };
    } catch (cause) {
      return { kind: "start-failed", cause };
    }
  };

  const starting = start();
  let first: StartResult | StopReason = await Promise.race([starting, stops.first]);
  if (first.kind === "running") {
    enter({ phase: "ready", running: first.running });
    first = await stops.first;
  }
  enter({ phase: "draining", reason: first });
  const failures = await drainPhases(shutdownPhases(starting, loops, releasers, log), {
    drainMs: values.drainMs,
    now: host.now,
    log,
  });
  const code = chooseExitCode(first, failures, stops.uncaught());
  enter({ phase: "stopped", code });
  stops.off();
  return code;
}

/** Begins by awaiting an unfinished startup. `work` phases time out early, leaving time for the `end` phases. */
function shutdownPhases(
  starting: Promise<StartResult>,
  loops: ReadonlySet<SupervisedLoop>,
  releasers: Releasers,
  log: Log,
): readonly Phase[] {
  let running: Running | undefined;
  return [
    {
      name: "start",
      until: "work",
      run: async () => {
        const result = await starting;
        if (result.kind === "running") running = result.running;
      },
    },
    { name: "intake", until: "work", run: () => running?.stopIntake() },
    { name: "in flight", until: "work", run: (giveUp) => running?.drain(giveUp) },
    { name: "background", until: "end", run: () => Promise.all([...loops].map((loop) => loop.stop())) },
    {
      name: "connections",
      until: "end",
      run: async () => {
        const { failed } = await releasers.releaseAll();
        for (const { name, cause } of failed) log.error("Failed to release a resource", { name, err: cause });
        if (failed[0] !== undefined) throw failed[0].cause;
      },
    },
  ];
}

/** Uses the first failure among the stop reason, an uncaught exception and the drain phases. */
function chooseExitCode(reason: StopReason, failures: readonly PhaseFailure[], uncaught: boolean): ExitCode {
  const codes: ExitCode[] = [
    "cause" in reason && reason.kind !== "uncaught" ? exitCodeOf(reason.cause) : ExitCode.Clean,
    uncaught ? ExitCode.Internal : ExitCode.Clean,
    ...failures.map(({ cause }) =>
      cause instanceof CotalError && cause.code === ErrorCode.DeadlineExceeded
        ? ExitCode.DrainCutShort
        : ExitCode.Internal,
    ),
  ];
  return codes.find((code) => code !== ExitCode.Clean) ?? ExitCode.Clean;
}

function logStopReason(log: Log, reason: StopReason, drainMs: number): void {
  if ("cause" in reason) log.fatal("draining", { reason: reason.kind, drainMs, err: reason.cause });
  else log.info("draining", { ...reason, drainMs });
}

/** Calls back once, when the daemon has started and all checks first pass. */
function onceReady(health: Health, started: () => boolean, callback: () => void): void {
  let called = false;
  health.onChange(() => {
    if (called || !started() || health.report().status !== "ok") return;
    called = true;
    callback();
  });
}

function exportCheckMetrics(metrics: Metrics, health: Health): void {
  const gauge = metrics.gauge({
    name: `${metrics.prefix}check_state`,
    help: "1 if the health check is ok, 0 if it fails.",
    labels: ["check"],
  });
  health.onChange((change) => {
    if ("removed" in change) gauge.remove({ check: change.name });
    else gauge.set({ check: change.name }, change.ok ? 1 : 0);
  });
}
