/** Settings of the workflow host. */
import { setting } from "../../shared/daemon/process/config.ts";
import { STRICT, wholeNumber } from "../../shared/daemon/process/settings.ts";
import { defineDaemonConfig } from "../../shared/daemon/config.ts";

/** Maximum concurrent requests per space and per caller. */
const DEFAULT_LIMITS = { concurrency: 1024, perCaller: 256 };

export const workflowConfig = defineDaemonConfig("workflow", DEFAULT_LIMITS, {
  maxLoaded: setting({
    env: "COTAL_WORKFLOW_MAX_LOADED",
    schema: wholeNumber(1, 10_000),
    default: 128,
    doc: "Maximum runs per space that one host has in memory at once. Further runs are queued. A run that was unloaded while it waits does not count.",
    example: "512",
  }),
  maxRuns: setting({
    env: "COTAL_WORKFLOW_MAX_RUNS",
    schema: wholeNumber(1, 1_000_000),
    default: 50_000,
    doc: "Maximum unfinished runs per space. Further starts fail with `resource-exhausted`.",
    example: "1000",
  }),
  unloadMs: setting({
    env: "COTAL_WORKFLOW_UNLOAD_MS",
    schema: wholeNumber(0, 3_600_000),
    default: 1000,
    doc: "Milliseconds that a run may wait before it is unloaded from memory and its connections are closed.",
    example: "10000",
  }),
  slotWaitSeconds: setting({
    env: "COTAL_WORKFLOW_SLOT_WAIT_SECONDS",
    schema: wholeNumber(0, 31_536_000),
    default: 3600,
    doc: "Seconds that a run's `spawn` waits for a slot while every manager is full. It then fails with `resource-exhausted`.",
    example: "86400",
  }),
  retentionDays: setting({
    env: "COTAL_WORKFLOW_RETENTION_DAYS",
    schema: wholeNumber(0, 36_500),
    default: 0,
    doc: "Days after which a finished run is deleted. With 0, the retention from `cotal limits set work` applies, if there is one.",
    example: "30",
  }),
  isStrict: STRICT,
});
