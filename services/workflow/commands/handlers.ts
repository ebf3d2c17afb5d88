/** The handlers of the `workflow` endpoint. */
import pLimit from "p-limit";
import { WORKFLOW_CLUSTER } from "../../../shared/workflows/contract/commands.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";
import type { RunSummary } from "../../../shared/workflows/contract/shapes.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import { expandSource } from "../../../shared/workflows/source-encoding.ts";
import type { HostContext } from "../context.ts";
import { isOperator } from "./access.ts";
import { answerRun, cancelRun, resumeRun, signalRun } from "./control.ts";
import { listSteps, showRun } from "./inspect.ts";
import { listRuns } from "./list.ts";
import { migrateRun } from "./migrate.ts";
import { outlineRun } from "./outline.ts";
import { pruneRuns } from "./prune.ts";
import { deleteSchedule, listSchedules, setSchedule } from "./schedules.ts";
import { forkRun, startRun } from "./start.ts";
import { pause } from "../../../shared/core/async/wait.ts";
import { REMOVAL_MS } from "../../../shared/core/broker/storage/remove.ts";
import { RUN_ERASURE_CLUSTER } from "../../../shared/spaces/contract/erasure.ts";
import { eraseRuns } from "./erase.ts";

/** Bounds the memory of commands that load a whole journal. Those that change a run are counted separately. */
const CONCURRENT_JOURNALS = 4;

export const workflowHandlers = (host: HostContext): HandlerTable => ({
  ...runHandlers(host),
  ...handlersOf(RUN_ERASURE_CLUSTER, { "run-erase": (args, { caller }) => eraseRuns(host, caller, args) }),
});

function runHandlers(host: HostContext): HandlerTable {
  const [reading, changing] = [pLimit(CONCURRENT_JOURNALS), pLimit(CONCURRENT_JOURNALS)];
  // The operator may not read inputs. It does get the `subject`, which a deployment's notifications name.
  const shownTo = (caller: Caller, run: RunSummary): RunSummary =>
    isOperator(host, caller) ? { ...run, task: undefined } : run;
  return handlersOf(WORKFLOW_CLUSTER, {
    "run-start": async (args, call) => {
      const { caller, traceparent } = call;
      const requester = await (args.parent ? host.requesterOfParent(args.parent) : call.requester());
      const starter = { ...caller.principal, uid: caller.uid };
      return startRun(host, { ...expandSource(args), traceparent, starter, requester });
    },
    "run-fork": async (args, { caller, requester }) =>
      changing(forkRun, host, caller, expandSource(args), await requester()),
    "run-list": async (args, { caller }) => {
      const page = await listRuns(host, caller, args);
      return { ...page, runs: page.runs.map((run) => shownTo(caller, run)) };
    },
    "run-show": (args, { caller }) => showRun(host, caller, args),
    "run-steps": (args, { caller }) => reading(listSteps, host, caller, args),
    "run-outline": (args) => reading(outlineRun, host, args),
    "run-answer": (args, { caller }) => changing(answerRun, host, caller, args),
    "run-cancel": async ({ runId, reason }, { caller }) =>
      shownTo(caller, await cancelRun(host, caller, runId, reason)),
    "run-resume": async ({ runId }, { caller }) => shownTo(caller, await resumeRun(host, caller, runId)),
    "run-migrate": (args, { caller }) => changing(migrateRun, host, caller, expandSource(args)),
    "run-signal": (args, { caller }) => signalRun(host, caller, args),
    "run-prune": async ({ olderThanMs }) => {
      const result = await pruneRuns(host, olderThanMs);
      // The space is free only once the broker has dropped the markers that replace the removed rows.
      if (result.pruned > 0 && result.remaining === 0) await pause(1.5 * REMOVAL_MS, host.stopping);
      return result;
    },
    "schedule-set": (args, { caller }) => setSchedule(host, caller, expandSource(args)),
    "schedule-list": async (_, { caller }) => ({ schedules: await listSchedules(host, caller) }),
    "schedule-delete": (args, { caller }) => deleteSchedule(host, caller, args),
  });
}
