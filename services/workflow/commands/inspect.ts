/** Reads a run's result and timeline. Any host can answer, whichever one drives the run. */
import { z } from "zod";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { type StepView, childOf, describeSteps, timelineOf } from "../../../shared/workflows/language/index.ts";
import { STANDARD_LANGUAGE } from "../../../shared/workflows/language/pins.ts";
import type { JournalEntry } from "../../../shared/workflows/language/types.ts";
import { RunSpec, runRecordKey } from "../../../shared/workflows/rows/records.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { LogRow, OutputRow, type RunRow, workflowKey } from "../../../shared/workflows/rows/runs.ts";
import type * as shape from "../../../shared/workflows/contract/shapes.ts";
import { budgetStatus } from "../budget/question.ts";
import type { HostContext } from "../context.ts";
import { participantOfTurn } from "../effects/participant.ts";
import { latestRun, summariseChain } from "../store/chains.ts";
import { readJournal } from "../store/journal-reader.ts";
import { readProgram, readRunState } from "../store/programs.ts";
import { runNotFound, waitForRow } from "../store/run-table.ts";
import { readRunUsage, readStepUsage } from "../store/usage.ts";
import { requireRun } from "./access.ts";
import { readSuccessor } from "./task-forks.ts";
import type { Caller } from "../../../shared/core/contract/principals.ts";

const DEFAULT_PAGE = 50;
const READ_CONCURRENCY = 16;
/** A page ends with the step that takes its total size past this. */
const PAGE_BYTES = 192 * 1024;

export async function showRun(host: HostContext, caller: Caller, args: shape.ShowArgs): Promise<shape.Run> {
  const { store, table, stopping } = host;
  const { runId, waitMs: timeoutMs } = args;
  const first = await requireRun(host, caller, runId, "review");
  const hasStopped = ({ end, paused }: RunRow): boolean => end !== undefined || paused !== undefined;
  const follow = async (from: RunRow): Promise<RunRow> =>
    from.end?.continuedAs === undefined ? from : ((await latestRun(table, from.runId)) ?? prunedChain(from));
  let latest = await follow(first);
  if (timeoutMs !== undefined) await waitForRow(table, latest.runId, hasStopped, { timeoutMs, signal: stopping });
  const row = table.cached(runId) ?? first;
  latest = await follow(latest.runId === runId ? row : (table.cached(latest.runId) ?? latest));
  const [output, log, program, usage, budget] = await Promise.all([
    latest.end?.state === "completed"
      ? store.workflow.read(workflowKey.output(latest.runId, latest.programHash), OutputRow)
      : undefined,
    store.workflow.read(workflowKey.log(runId), LogRow),
    args.program === true ? describeProgram(store, row) : undefined,
    readRunUsage(store, runId),
    budgetStatus(host, latest),
  ]);
  // A prune that is under way has removed the program together with any output.
  if (latest.cleanedUp === true && output === undefined) await requireProgram(store, latest);
  return {
    ...summariseChain(table, row, latest),
    output: output?.value.output ?? null,
    stopping: latest.end !== undefined && latest.cleanedUp !== true,
    log: log?.value.lines ?? [],
    program,
    usage,
    budget,
    forkedAs: latest.end?.state === "failed" ? await readSuccessor(host, runId) : undefined,
  };
}

/** Returns what is needed to start the run again. */
async function describeProgram(store: HostContext["store"], row: RunRow): Promise<shape.Run["program"]> {
  const [program, spec] = await Promise.all([
    readProgram(store, row),
    store.records.require(runRecordKey("run", row.runId, "spec"), RunSpec),
  ]);
  const language = spec.value.pins.languageVersion === STANDARD_LANGUAGE ? "2" : undefined;
  return { ...program, language, budget: row.budget?.amounts };
}

async function requireProgram({ workflow }: HostContext["store"], { runId, programHash }: RunRow): Promise<void> {
  if ((await workflow.read(workflowKey.program(runId, programHash), z.unknown())) === undefined)
    throw runNotFound(runId);
}

/** The outcome is gone, and the first run's own state would be a wrong answer. */
function prunedChain({ runId }: RunRow): never {
  throw runNotFound(runId);
}

export async function listSteps(host: HostContext, caller: Caller, args: shape.StepsArgs): Promise<shape.StepPage> {
  const { state, limit = DEFAULT_PAGE, cursor = 0 } = args;
  const row = await requireRun(host, caller, args.runId, "review");
  const { views, position } = await readSteps(host, row, args.changedAfter);
  const matches = views
    .map((view, index) => ({ index, step: stepOf(view, row) }))
    .filter(({ step }) => state === undefined || step.state === state);
  const page: shape.StepPage = { steps: [], total: matches.length, position };
  let bytes = 0;
  for (const { index, step } of matches) {
    if (index < cursor) continue;
    if (page.steps.length === limit || bytes > PAGE_BYTES) {
      page.cursor = index;
      break;
    }
    page.steps.push(step);
    bytes += Buffer.byteLength(JSON.stringify(step));
  }
  const turns = page.steps.filter((step) => (step.kind === "turn" || step.kind === "ask") && step.state !== "pending");
  const totals = turns.length === 0 ? undefined : await readRunUsage(host.store, row.runId);
  await mapConcurrent(turns, READ_CONCURRENCY, async (step) => {
    step.usage = await readStepUsage(host.store, row.runId, step.key);
    // The scripted agent reports nothing for a turn, but is known to be free.
    const { cost } = totals?.agents.find(({ agent }) => agent === step.agent) ?? {};
    if (cost?.amount === 0) step.usage = { ...step.usage, cost };
  });
  return page;
}

export async function readStepsWithoutInputs(host: HostContext, row: RunRow): Promise<shape.RunStep[]> {
  return (await readSteps(host, row, 0)).views.map((view) => stepOf(view, row));
}

/**
 * The journal stores only a hash of each step's input, so the inputs come from replaying the program. With `after`,
 * only the steps that changed after that stream sequence are returned, without a replay and so without inputs.
 * `position` is the stream sequence read up to, which the next call can pass as `after`.
 */
async function readSteps(
  host: HostContext,
  row: RunRow,
  after: number | undefined,
): Promise<{ readonly views: readonly StepView[]; readonly position: number }> {
  if (after === undefined) {
    const run = await readRunState(host.store, row);
    return {
      views: await describeSteps(host.compile(run.source, row.name, run.pins.languageVersion), run),
      position: run.position,
    };
  }
  const { entries, lastSeq } = await readJournal(host.store, row.runId, { after });
  return { views: timelineOf(entries), position: lastSeq };
}

function stepOf({ key, entry, line = entry.line, file, input }: StepView, { cleanedUp }: RunRow): shape.RunStep {
  const { kind, name, scope, status, result, error, startedAt, endedAt } = entry;
  const limitMs = isObject(input) ? (input["duration"] ?? input["timeout"] ?? input["deadline"]) : undefined;
  return {
    key,
    // The scope path has one `/b:` segment for each enclosing branch.
    depth: scope.split("/b:").length - 1,
    kind,
    name: name || undefined,
    // A revoked run cannot record that its steps were stopped.
    state: status ?? (cleanedUp === true ? "cancelled" : "pending"),
    line,
    file,
    input,
    result,
    error: error && { code: error.code, message: error.message },
    startedAt,
    endedAt,
    // A clean-up's timeout counts from its start, not from its registration.
    deadline:
      (kind === "ask" ? entry.expiresAt : undefined) ??
      (typeof limitMs === "number" && kind !== "defer" ? Math.ceil(startedAt + limitMs) : undefined),
    held: entry.hold === undefined ? undefined : true,
    participant: participantOfTurn(entry),
    agent: agentOf(entry),
    child: childOf(entry),
  };
}

/** A fork's steps have the parent's agents in their inputs, so the name comes from what the host recorded. */
function agentOf({ kind, external }: JournalEntry): string | undefined {
  if (!isObject(external) || external["participant"] !== undefined) return undefined;
  const name = kind === "spawn" ? external["name"] : kind === "turn" || kind === "ask" ? external["agent"] : undefined;
  return typeof name === "string" ? name : undefined;
}
