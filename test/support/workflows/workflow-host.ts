/** Opens a workflow host in this process, and injects faults into its journal appends. */
import type { HostSettings } from "../../../services/workflow/context.ts";
import { openSpace } from "../../../services/workflow/open-space.ts";
import { workflowTelemetry } from "../../../services/workflow/telemetry.ts";
import type { JournalAppender } from "../../../services/workflow/store/journal-appender.ts";
import { createMetrics } from "../../../shared/daemon/process/metrics.ts";
import { openScope } from "../../../shared/daemon/scope.ts";
import { scopeOptions } from "../spaces/scope.ts";

export type TestHostSettings = Partial<HostSettings>;
export type TestHost = Awaited<ReturnType<typeof openTestHost>>;

/** By default the host unloads a run as soon as it waits, so that every test also exercises replay. */
export async function openTestHost(
  space: { readonly url: string; readonly state: string },
  overrides?: TestHostSettings,
) {
  const options = { ...scopeOptions("workflow", space), concurrency: 256, perCaller: 256 };
  const metrics = createMetrics({ daemon: "workflow", processMetrics: false });
  const telemetry = workflowTelemetry({ log: options.log, metrics })(options.space);
  const settings = {
    maxLoaded: 64,
    maxRuns: 1000,
    unloadMs: 0,
    retentionDays: 0,
    drainMs: 10_000,
    slotWaitSeconds: 3600,
    ...overrides,
  };
  return { ...(await openScope(options, (scope) => openSpace(scope, settings, telemetry))), metrics };
}

/** Passes each record of a step, as opposed to an activation, through `intercept`, one at a time. */
export function interceptSteps(
  appender: JournalAppender,
  intercept: (append: () => Promise<number>, record: string) => Promise<number>,
): JournalAppender {
  return async ({ records: [first], ...position }) => {
    const append = async () => (await appender({ ...position, records: [first] })).lastSeq;
    const record = Buffer.from(first).toString();
    return { count: 1, lastSeq: await (record.includes('"kind":"activation"') ? append() : intercept(append, record)) };
  };
}

/** Lets a driver store one step record. It crashes just after that append, or just before the next. */
export function crashAtEachAppend(
  appender: JournalAppender,
  when: string,
  crash: () => Promise<never>,
): JournalAppender {
  let appends = 0;
  return interceptSteps(appender, async (append) => {
    if ((appends += 1) > 1) return crash();
    const seq = await append();
    return when === "after" ? crash() : seq;
  });
}
