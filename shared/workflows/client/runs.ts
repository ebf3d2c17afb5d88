/** The SDK for workflow runs and their schedules. */
import type { z } from "zod";
import { retry } from "../../core/async/retry.ts";
import { CotalError, ErrorCode, badRequest, malformedReply } from "../../core/contract/errors.ts";
import { assertExactJson } from "../../core/contract/exact-json.ts";
import type { CommandName } from "../../endpoints/contract/schema/declare.ts";
import { EndpointName } from "../../endpoints/contract/wire/names.ts";
import { type BudgetOption, checkBudget, parseBudget } from "../contract/budget.ts";
import { budgetWarnings } from "../contract/budget-text.ts";
import { WORKFLOW_CLUSTER } from "../contract/commands.ts";
import type { LanguageOption } from "../contract/language.ts";
import * as shape from "../contract/shapes.ts";
import { addBuiltinEndpoint } from "../../endpoints/client/builtin-digests.ts";
import type { Call } from "../../endpoints/client/caller.ts";
import { mayRetryCall } from "../../endpoints/client/retry.ts";
import { compressSource } from "../source-encoding.ts";
import { startOnce } from "./start-once.ts";
import type { FollowOptions, RunEvent, Runs } from "./types.ts";
import { LOG_LIMIT_NOTICE, mayLackLines } from "../contract/log-limit.ts";

const DEADLINE_MS = 30_000;
/**
 * A lost reply is noticed only at the deadline, so the first attempts of a start have shorter ones. Together they outlast
 * the time for which the broker still sends requests to a dead host.
 */
const FIRST_START_DEADLINES_MS = [10_000, 10_000, 10_000];
const WAIT_MS = 3000;
const FOLLOW_MS = 250;
const RETRY_MS = 500;

/**
 * Returns the workflow API of a session.
 * @see docs/teams/workflows.md#from-a-program-or-an-agent
 */
export function runsOf(session: { readonly call: Call }): Runs {
  addBuiltinEndpoint(EndpointName.Workflow, WORKFLOW_CLUSTER);
  const call = async <S extends z.ZodType>(
    command: CommandName<typeof WORKFLOW_CLUSTER>,
    args: object,
    reply: S,
    deadlineMs = DEADLINE_MS,
  ): Promise<z.output<S>> => {
    assertExactJson(args, "args");
    const { data } = await session.call(EndpointName.Workflow, command, compressSource(args) ?? args, { deadlineMs });
    const parsed = reply.safeParse(data);
    if (parsed.success) return parsed.data;
    throw malformedReply(`the reply to ${command} is malformed`);
  };
  const sendProgram = async <S extends z.ZodType>(
    command: "run-start" | "schedule-set",
    { language, budget, ...args }: LanguageOption & BudgetOption & Partial<shape.StartArgs>,
    reply: S,
    deadlineMs?: number,
  ): Promise<z.output<S>> => {
    if (language !== undefined && language !== "1" && language !== "2")
      throw badRequest(`the language ${JSON.stringify(language)} is unknown`, 'use "1" or "2"');
    const options = {
      ...(language !== undefined && { language }),
      ...(budget !== undefined && { budget: typeof budget === "string" ? parseBudget(budget) : checkBudget(budget) }),
    };
    return call(command, { ...args, ...options }, reply, deadlineMs);
  };
  const runs: Runs = {
    start: (args) =>
      startOnce(args.key, (key, retries) =>
        sendProgram("run-start", { ...args, key }, shape.Started, FIRST_START_DEADLINES_MS[retries] ?? DEADLINE_MS),
      ),
    list: (filter = {}) => call("run-list", filter, shape.RunPage),
    get: (runId, options) => call("run-show", { ...options, runId }, shape.Run, (options?.waitMs ?? 0) + 5000),
    steps: (runId, options) => call("run-steps", { ...options, runId }, shape.StepPage),
    result: async (runId, options = {}) => {
      for (;;) {
        const run = await retryOutages(() => runs.get(runId, { waitMs: WAIT_MS }), options);
        if (!shape.isActive(run.state)) return run;
      }
    },
    follow: (runId, options = {}) => follow(runs, runId, options),
    answer: (runId, answer) => call("run-answer", { ...answer, runId }, shape.Answered),
    signal: async (runId, topic, value) => (await call("run-signal", { runId, topic, value }, shape.Signalled)).index,
    cancel: (runId, reason) => call("run-cancel", { runId, reason }, shape.RunSummary),
    resume: (runId) => call("run-resume", { runId }, shape.RunSummary),
    migrate: (runId, args) => call("run-migrate", { ...args, runId }, shape.Migrated),
    fork: (runId, args) => startOnce(args.key, (key) => call("run-fork", { ...args, runId, key }, shape.Started)),
    prune: async (olderThanMs) => {
      for (let total = 0; ;) {
        const { pruned, remaining } = await call("run-prune", { olderThanMs }, shape.Pruned);
        total += pruned;
        if (remaining === 0) return total;
      }
    },
    setSchedule: (args) => sendProgram("schedule-set", args, shape.Schedule),
    schedules: async () => (await call("schedule-list", {}, shape.ScheduleList)).schedules,
    deleteSchedule: (schedule, options) => call("schedule-delete", { ...options, schedule }, shape.Schedule),
  };
  return runs;
}

/**
 * Reads every page of a run's steps. Pass the returned `position` as `changedAfter` to read later changes. It is the
 * first page's position, so a change made while paging is reported again.
 */
export async function readAllSteps(
  runs: Runs,
  runId: string,
  filter: Pick<shape.StepsArgs, "state" | "changedAfter"> = {},
): Promise<Pick<shape.StepPage, "steps" | "position">> {
  let page = await runs.steps(runId, { ...filter, limit: 1000 });
  const { steps, position } = page;
  while (page.cursor !== undefined) {
    page = await runs.steps(runId, { ...filter, limit: 1000, cursor: page.cursor });
    steps.push(...page.steps);
  }
  return { steps, position };
}

async function* follow(runs: Runs, runId: string, options: FollowOptions): AsyncGenerator<RunEvent> {
  let changedAfter = 0;
  let logged = new Set<string>();
  let budget: shape.Run["budget"];
  for (;;) {
    const run = await retryOutages(() => runs.get(runId, { waitMs: FOLLOW_MS }), options);
    const filter = { changedAfter };
    const { steps, position } = await retryOutages(() => readAllSteps(runs, runId, filter), options);
    changedAfter = position;
    const lines = run.log.filter(({ id }) => !logged.has(id));
    logged = new Set(run.log.map(({ id }) => id));
    if (mayLackLines(lines)) yield { kind: "log", text: LOG_LIMIT_NOTICE };
    // Merge steps and log lines by time. A log line has the time at which the previous step ended, which is often when
    // the next one starts. Adding 0.5 ms sorts that start after the line.
    const events = [
      ...steps.map((step) => ({ at: step.endedAt ?? step.startedAt + 0.5, event: { kind: "step", step } as const })),
      ...lines.map(({ at, text }) => ({ at, event: { kind: "log", text } as const })),
    ];
    for (const { event } of events.toSorted((a, b) => a.at - b.at)) yield event;
    const { continuedAs } = run;
    if (continuedAs !== undefined) {
      yield { kind: "log", text: `Continued as run ${continuedAs}.`, continuedAs };
      [runId, changedAfter, logged] = [continuedAs, 0, new Set()];
      continue;
    }
    yield* budgetEvents(budget, run.budget);
    ({ budget } = run);
    if (shape.isActive(run.state)) continue;
    yield { kind: "end", run };
    return;
  }
}

/** Yields the warnings and the question that a budget has gained. */
export function* budgetEvents(
  before: shape.Run["budget"],
  now: shape.Run["budget"],
): Generator<Extract<RunEvent, { kind: "log" }>> {
  if (now === undefined) return;
  const { id, prompt = "" } = now.question ?? {};
  const known = before === undefined ? [] : budgetWarnings(before);
  for (const text of budgetWarnings(now))
    if (!known.includes(text) && !prompt.includes(text)) yield { kind: "log", text };
  if (id !== undefined && id !== before?.question?.id) yield { kind: "log", text: prompt, approval: id };
}

export function retryOutages<T>(read: () => Promise<T>, { signal, outageMs = 300_000 }: FollowOptions): Promise<T> {
  // `expired` is a reply from a host that has since been replaced.
  const retryIf = (error: CotalError): boolean => mayRetryCall(error, "read") || error.code === ErrorCode.Expired;
  return retry({ retryIf, delay: RETRY_MS, timeoutMs: outageMs, wakeSignal: signal, wrapsErrors: true }, () => {
    if (signal?.aborted === true) throw new CotalError(ErrorCode.Cancelled, "stopped waiting; the run continues");
    return read();
  });
}
