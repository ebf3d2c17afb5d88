/** The handlers of the `workflow` endpoint. */
import pLimit from "p-limit";
import { WORKFLOW_CLUSTER } from "../../../shared/workflows/contract/commands.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import type { HostContext } from "../context.ts";
import { answerRun, cancelRun, resumeRun } from "./control.ts";
import { listRuns, listSteps, showRun } from "./inspect.ts";
import { migrateRun } from "./migrate.ts";
import { pruneRuns } from "./prune.ts";
import { deleteSchedule, listSchedules, setSchedule } from "./schedules.ts";
import { forkRun, startRun } from "./start.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { REMOVAL_MS } from "../../../shared/core/broker/storage/remove.ts";

/** Bounds the memory of commands that load a whole journal. Those that change a run are counted separately. */
const CONCURRENT_JOURNALS = 4;

export function workflowHandlers(host: HostContext): HandlerTable {
  const [reading, changing] = [pLimit(CONCURRENT_JOURNALS), pLimit(CONCURRENT_JOURNALS)];
  return handlersOf(WORKFLOW_CLUSTER, {
    "run-start": (args, { caller, traceparent }) =>
      startRun(host, { ...args, traceparent, starter: { ...caller.principal, uid: caller.uid } }),
    "run-fork": (args, { caller }) => changing(forkRun, host, caller, args),
    "run-list": (args, { caller }) => listRuns(host, caller, args),
    "run-show": (args, { caller }) => showRun(host, caller, args),
    "run-steps": (args, { caller }) => reading(listSteps, host, caller, args),
    "run-answer": (args, { caller }) => changing(answerRun, host, caller, args),
    "run-cancel": ({ runId, reason }, { caller }) => cancelRun(host, caller, runId, reason),
    "run-resume": ({ runId }, { caller }) => resumeRun(host, caller, runId),
    "run-migrate": (args, { caller }) => changing(migrateRun, host, caller, args),
    "run-prune": async ({ olderThanMs }) => {
      const result = await pruneRuns(host, olderThanMs);
      // The space is free only once the broker has dropped the markers that replace the removed rows.
      if (result.pruned > 0 && result.remaining === 0) await pause(1.5 * REMOVAL_MS, host.stopping);
      return result;
    },
    "schedule-set": (args, { caller }) => setSchedule(host, caller, args),
    "schedule-list": async (_, { caller }) => ({ schedules: await listSchedules(host, caller) }),
    "schedule-delete": (args, { caller }) => deleteSchedule(host, caller, args),
  });
}
