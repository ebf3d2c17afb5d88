/**
 * Starts and forks runs.
 *
 * Invariant: the caller's idempotency key is bound to a run id first, and every later write is create-only. Repeating a
 * start therefore finishes creating the same run.
 */
import { randomBytes } from "node:crypto";
import {
  type JournalEntry,
  LIMITS,
  type Pins,
  foldJournal,
  planFork,
  resolvePins,
} from "../../../shared/workflows/language/index.ts";
import { stepNameOf } from "../../../shared/workflows/language/library/step-name.ts";
import type { LifecycleRef } from "../../../shared/identity/rows/runs.ts";
import { MAX_DEPTH, isBounded, nonJsonProblem } from "../../../shared/core/contract/canonical.ts";
import { ErrorCode, badRequest, notExecuted } from "../../../shared/core/contract/errors.ts";
import { dotForm, encodeToken, type Caller } from "../../../shared/core/contract/principals.ts";
import { derivedId } from "../../../shared/checkpoints/rows.ts";
import type { Budget } from "../../../shared/workflows/contract/budget.ts";
import { a2aTaskOfKey, keyTtlSeconds } from "../../../shared/workflows/contract/start-key.ts";
import type { RunSpec } from "../../../shared/workflows/rows/records.ts";
import {
  type PostsRow,
  type RunRow,
  StartRow,
  chainOf,
  summariseRun,
  workflowKey,
} from "../../../shared/workflows/rows/runs.ts";
import type { ForkArgs, StartRequest, Started } from "../../../shared/workflows/contract/shapes.ts";
import type { HostContext } from "../context.ts";
import { RUN_ID_LENGTH, assertCapacity, createRun } from "../runs/create.ts";
import { inheritedPosts } from "../effects/wait/post-cursors.ts";
import { latestRun, summariseChain } from "../store/chains.ts";
import { readRunState } from "../store/programs.ts";
import { beginRunSpan } from "../tracing.ts";
import { requireRun } from "./access.ts";
import { assertSafeFork } from "./fork-check.ts";
import { failedTaskOf, handOverTask } from "./task-forks.ts";
import { assertStartable } from "../../../shared/workflows/language/program.ts";
import { LANGUAGE_VERSION } from "../../../shared/workflows/language/pins.ts";
import type { Requester } from "../../../shared/requests/contract/requester.ts";

export const DEFAULT_NAME = "workflow";

export type NewRun = StartRequest & {
  readonly starter: LifecycleRef;
  /** Default: the starter. */
  readonly requester?: Requester;
  readonly schedule?: string;
  readonly traceparent?: string | undefined;
  readonly fork?: {
    readonly from: NonNullable<RunSpec["forkedFrom"]>;
    readonly a2aTask: string | undefined;
    readonly pins: Pins;
    readonly budget: Budget | undefined;
    readonly posts: PostsRow;
    readonly postsAfter: number | undefined;
    readonly journal: (runId: string) => Promise<readonly JournalEntry[]>;
  };
};

export async function startRun(host: HostContext, request: NewRun): Promise<Started> {
  const { name = DEFAULT_NAME, input = null, key, seed, starter, schedule, fork } = request;
  const { source } = request;
  const language = fork?.pins.languageVersion ?? request.language ?? LANGUAGE_VERSION;
  const budget = fork === undefined ? request.budget : fork.budget;
  const program = host.compile(source, name, language);
  assertStartable(program, fork?.pins.revision);
  const programHash = program.hash;
  checkInput(input);
  const startedBy = dotForm(starter);
  const { requester = { id: startedBy } } = request;
  const isForOther = requester.id !== startedBy;
  const startId = key && derivedId([startedBy, schedule ?? null, key]);
  let runId = encodeToken(randomBytes(RUN_ID_LENGTH), RUN_ID_LENGTH);
  if (startId !== undefined) {
    const content = [
      programHash,
      input,
      seed ?? null,
      fork?.from ?? null,
      // Stored fingerprints omit the default language.
      ...(language === LANGUAGE_VERSION ? [] : [language]),
      ...(budget === undefined ? [] : [budget]),
      // An agent that uses one key for two people must not give one of them the other's run.
      ...(isForOther ? [requester.id] : []),
    ];
    const start = { runId, fingerprint: derivedId(content), ttlSeconds: keyTtlSeconds(key) };
    runId = await bindKey(host, startId, start);
    const existing = runId === start.runId ? undefined : await host.table.read(runId);
    if (existing !== undefined) {
      return { ...summariseChain(host.table, existing, await latestRun(host.table, runId)), created: false };
    }
  }
  const fixed = {
    runId,
    name,
    startedBy,
    createdAt: host.now(),
    programHash,
    startId,
    schedule,
    forkedFrom: fork?.from,
    postsAfter: fork?.postsAfter,
    a2aTask: fork === undefined ? a2aTaskOfKey(key) : fork.a2aTask,
    trace: beginRunSpan(request.traceparent),
  };
  const row: RunRow = {
    v: 1,
    ...fixed,
    budget: budget && { id: runId, amounts: budget },
    starterUid: starter.uid,
    requester: isForOther || requester.thread !== undefined ? requester : undefined,
    fencingToken: 0,
    host: host.id,
  };
  try {
    await host.withinQuota(starter.owner, () => createFirstRun(host, row, { ...request, source }, language));
    return { ...summariseRun(row), created: true };
  } catch (error) {
    // A concurrent request with the same key may have created the run.
    const existing = startId === undefined ? undefined : await host.table.read(runId);
    if (existing === undefined) throw error;
    return { ...summariseRun(existing), created: false };
  }
}

async function createFirstRun(
  host: HostContext,
  row: RunRow,
  { source, input = null, seed, starter, fork }: NewRun,
  languageVersion: string,
) {
  assertCapacity(host);
  const pins = fork?.pins ?? resolvePins(row.runId, row.createdAt, { seed, languageVersion });
  const entries = await fork?.journal(row.runId);
  await createRun(host, row, { program: { source, input }, pins, starter, entries, posts: fork?.posts });
}

export function checkInput(input: unknown): void {
  // The second argument of `isBounded` is the depth to start counting at, so this allows `valueDepth` levels.
  const isShallow = isBounded(input, MAX_DEPTH - LIMITS.valueDepth + 1);
  const problem = isShallow ? nonJsonProblem(input, "input") : undefined;
  if (problem !== undefined) throw badRequest(problem);
  if (isShallow && Buffer.byteLength(JSON.stringify(input)) <= LIMITS.valueBytes) return;
  throw badRequest(
    `the input must be JSON of at most ${LIMITS.valueBytes / 1024} KiB and ${LIMITS.valueDepth} levels`,
    "pass a reference to large data, such as a file name or URL",
  );
}

/** Binds the idempotency key (as `startId`) to `runId` unless it is bound already. Returns the run id that it has. */
async function bindKey({ store }: HostContext, startId: string, row: StartRow): Promise<string> {
  const { runId, fingerprint, ttlSeconds } = row;
  if ((await store.workflow.tryPut(workflowKey.start(startId), row, { ifRevision: 0, ttlSeconds })) !== undefined)
    return runId;
  const bound = (await store.workflow.require(workflowKey.start(startId), StartRow)).value;
  if (bound.pruned === true) {
    const message = `the key belongs to run ${bound.runId}, which has already finished and was pruned`;
    throw notExecuted(ErrorCode.Conflict, message, "to run it again, use a new key");
  }
  if (bound.fingerprint === fingerprint) return bound.runId;
  throw notExecuted(
    ErrorCode.Conflict,
    `the key belongs to run ${bound.runId}, which has a different program, input, budget or requester`,
    "use a new key",
  );
}

/**
 * The fork has its own starter and requester, and not the parent's, unless it takes over a failed A2A task. It has
 * spent none of its budget.
 */
export async function forkRun(
  host: HostContext,
  caller: Caller,
  args: ForkArgs,
  requester: Requester,
): Promise<Started> {
  const row = await requireRun(host, caller, args.runId);
  const parent = await readRunState(host.store, row);
  const { source = parent.source, key, overrides = [] } = args;
  const named = [...foldJournal(parent.journal)]
    .filter(([, entry]) => [args.step, stepNameOf(args.step)].includes(entry.name))
    .map(([step]) => step);
  if (named.length > 1) {
    throw badRequest(`${named.length} steps are named ${args.step}`, `pass the key of one, such as ${named.at(-1)}`);
  }
  const step = named[0] ?? args.step;
  const journal = async (runId: string): Promise<readonly JournalEntry[]> => {
    const program = host.compile(parent.source, row.name, parent.pins.languageVersion);
    const { journal: copied, adopted } = await planFork(program, parent, step, runId);
    const hasOtherProgram = source !== parent.source;
    await assertSafeFork(host, { row, journal: parent.journal, step, copied, adopted, hasOtherProgram, overrides });
    return copied;
  };
  const inherited = await inheritedPosts(host.store, row);
  const posts = { ...inherited, chains: [...inherited.chains, chainOf(row.runId)] };
  const task = await failedTaskOf(host, row);
  const started = await startRun(host, {
    source,
    // The keys of everyone who forks the task's runs are then bound for the same starter.
    key: task === undefined ? key : key && `${key}/${dotForm(caller.principal)}`,
    name: row.name,
    input: parent.input,
    starter: task?.caller ?? { ...caller.principal, uid: caller.uid },
    requester: task?.requester ?? requester,
    fork: {
      from: { run: row.runId, step },
      a2aTask: task?.a2aTask,
      pins: parent.pins,
      budget: row.budget?.amounts,
      journal,
      posts,
      postsAfter: row.postsAfter,
    },
  });
  if (task !== undefined) await handOverTask(host, row.runId, started.runId);
  return started;
}
