/** The console's procedures for workflow runs and approvals. */
import { z } from "zod";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { ErrorCode, toCotalError } from "../../../shared/core/contract/errors.ts";
import { approvalsOf } from "../../../shared/sdk/index.ts";
import { type RunSummary, type Runs, type Schedule, runsOf } from "../../../shared/workflows/client/index.ts";
import { readAllSteps } from "../../../shared/workflows/client/runs.ts";
import { CheckpointResponse } from "../../../shared/checkpoints/contract/shapes.ts";
import {
  ForkArgs,
  ListArgs,
  RunArgs,
  ShowArgs,
  StartArgs,
  StepsArgs,
} from "../../../shared/workflows/contract/shapes.ts";
import { mainSource, unpack } from "../../../shared/workflows/language/syntax/bundle.ts";
import { setbackOf } from "../runs/setback.ts";
import { withStatus } from "../runs/status.ts";
import { procedure } from "./procedure.ts";
import { answerOf } from "../../../shared/workflows/contract/answers.ts";
import { OUTCOMES } from "../application.ts";

const CONCURRENCY = 8;

type LastRun = { lastRun?: Pick<RunSummary, "state" | "createdAt" | "error">; unread?: string };

/** A run that has been pruned is absent. `unread` is why one that may still exist could not be read. */
async function lastRunOf(runs: Runs, { lastRunId }: Schedule): Promise<LastRun> {
  if (lastRunId === undefined) return {};
  try {
    const { state, createdAt, error } = await runs.get(lastRunId);
    return { lastRun: { state, createdAt, error } };
  } catch (thrown) {
    const { code, message } = toCotalError(thrown);
    return code === ErrorCode.NotFound ? {} : { unread: message };
  }
}

export const RUNS = {
  runs: procedure(ListArgs, ({ session }, filter) => runsOf(session).list(filter)),
  /** Like `runs`, with each run's cost and what it is waiting for. */
  runList: procedure(ListArgs, async ({ session }, filter) => {
    const page = await runsOf(session).list(filter);
    return { ...page, runs: await withStatus(session, page.runs) };
  }),
  runWaits: procedure(RunArgs, async ({ session }, { runId }) => {
    const [status] = await withStatus(session, [await runsOf(session).get(runId)]);
    return { waits: status?.waits ?? [], unread: status?.unread };
  }),
  runOutcome: procedure(RunArgs, async ({ session }, { runId }) =>
    OUTCOMES.outcomeOf(session, await runsOf(session).get(runId)),
  ),
  /** A run's input and its files. The main file comes first, and has an empty path. */
  program: procedure(RunArgs, async ({ session }, { runId }) => {
    const { source = "", input, budget } = (await runsOf(session).get(runId, { program: true })).program ?? {};
    return { files: [{ file: "", source: mainSource(source) }, ...new Set(unpack(source).values())], input, budget };
  }),
  schedules: procedure(z.object({}), async ({ session }) =>
    mapConcurrent(await runsOf(session).schedules(), CONCURRENCY, async (schedule) => ({
      ...schedule,
      ...(await lastRunOf(runsOf(session), schedule)),
    })),
  ),
  run: procedure(ShowArgs, ({ session }, { runId, ...options }) => runsOf(session).get(runId, options)),
  steps: procedure(StepsArgs, ({ session }, { runId, ...options }) => runsOf(session).steps(runId, options)),
  /**
   * Steps that changed after `changedAfter`, the `position` of an earlier response. Inputs and results can be large, so
   * the browser reads them separately with `steps`.
   */
  timeline: procedure(
    RunArgs.extend({ changedAfter: z.int().min(0) }),
    async ({ session }, { runId, changedAfter }) => {
      const { steps, position } = await readAllSteps(runsOf(session), runId, { changedAfter });
      return {
        steps: steps.map((step) => ({ ...step, result: undefined, setback: setbackOf(step), answer: answerOf(step) })),
        position,
      };
    },
  ),
  /** Starts a new run with an earlier one's stored program, language and budget. */
  runAgain: procedure(
    RunArgs.extend(StartArgs.pick({ input: true, key: true }).shape),
    async ({ session }, { runId, input, key }) => {
      const { name, program } = await runsOf(session).get(runId, { program: true });
      return runsOf(session).start({ source: "", ...program, name, input, key });
    },
  ),
  startRun: procedure(StartArgs.extend({ budget: z.string().optional() }), ({ session }, args) =>
    runsOf(session).start(args),
  ),
  cancelRun: procedure(RunArgs, ({ session }, { runId }) => runsOf(session).cancel(runId)),
  resumeRun: procedure(RunArgs, ({ session }, { runId }) => runsOf(session).resume(runId)),
  forkRun: procedure(ForkArgs, ({ session }, { runId, ...args }) => runsOf(session).fork(runId, args)),
  approvals: procedure(z.object({}), ({ session }) => approvalsOf(session).list()),
  answer: procedure(
    CheckpointResponse.extend({ endpoint: z.string(), token: z.string() }),
    ({ session }, { endpoint, token, deny, ...answer }) =>
      approvalsOf(session)[deny === true ? "deny" : "approve"]({ endpoint, token }, answer),
  ),
};
