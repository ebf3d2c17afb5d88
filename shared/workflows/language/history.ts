/**
 * Replays a run's journal against a program without performing effects (`dryWalk`), to build a timeline or to plan a
 * migration or fork. The `L5…` error codes are explained in `codes.ts`.
 */
import { isObject } from "../../core/contract/json.ts";
import type { Code } from "./codes.ts";
import { LanguageError, diagnose } from "./diagnostics.ts";
import { childOf, foldJournal, isInside, isWithin, keyOf, withAncestors } from "./engine/journal.ts";
import { dryWalk } from "./execute.ts";
import { STANDARD_LANGUAGE } from "./pins.ts";
import type { Program } from "./program.ts";
import type {
  AgentHandle,
  ForkPlan,
  JournalEntry,
  MigrationOptions,
  MigrationPlan,
  Orphan,
  RunState,
  StepView,
} from "./types.ts";

const SCOPE_KINDS = new Set(["parallel", "race", "fanOut", "once"]);
// An orphan is a recorded step that a migration's new program does not reach. The kinds in these two sets
// never block a migration. They differ only in the verdict that the plan reports. Added steps are also kept.
const IGNORED_ORPHANS = new Set([...SCOPE_KINDS, "sleep", "wait", "waitUntil", "monitor", "ask", "participant"]);
const KEPT_ORPHANS = new Set(["turn", "call", "post", "request", "despawn", "child", "signal", "defer"]);

/** Lists the recorded steps. The journal holds only hashes of their inputs, so a replay recomputes them. */
export async function describeSteps(program: Program, run: RunState): Promise<StepView[]> {
  const { reached } = await dryWalk(program, run, true);
  return timelineOf(run.journal).map(({ key, entry }) => ({
    key,
    entry,
    ...(entry.line !== undefined && { line: entry.line }),
    ...reached.get(key),
  }));
}

/** Lists the recorded steps without their inputs. It leaves out the timer that the engine runs beside a clean-up. */
export const timelineOf = (journal: readonly JournalEntry[]): StepView[] =>
  [...foldJournal(journal)].flatMap(([key, entry]) =>
    /\/defer:[^/]*\/b:timeout$/.test(entry.scope) ? [] : { key, entry },
  );

type StartedCleanUp = { readonly scope: string; readonly ending: unknown };

/**
 * Says what went wrong with the clean-ups of an ended run and of its children. `steps` has each step's last entry.
 * If a clean-up of the run's parent follows, `ending` says how the run ended.
 */
export function cleanUpFailures(steps: readonly JournalEntry[], ending?: string): string[] {
  const started: StartedCleanUp[] = steps.flatMap(({ kind, scope, external }) =>
    kind === "defer" && isObject(external) ? { scope, ending: external["ending"] } : [],
  );
  if (ending !== undefined) started.push({ scope: "", ending });
  return steps.flatMap((step) => {
    const { kind, name, status, error, external, unconfirmed, failedCleanUps = [] } = step;
    if (kind === "defer" && status !== "ok")
      return error?.message ?? `the clean-up ${name} did not ${external ? "finish" : "run"}`;
    if (unconfirmed !== true) return inChildRun(childOf(step) ?? name, failedCleanUps);
    const isOvertaken = started.some((each) => mayOvertake(each, step));
    return isOvertaken ? `the outcome of the step ${name} is unknown, so it may take effect after its clean-up` : [];
  });
}

/** A branch that completed after a step had failed has dealt with that step's error. */
const mayOvertake = (cleanUp: StartedCleanUp, { scope, status }: JournalEntry): boolean =>
  isWithin(scope, cleanUp.scope) &&
  !isInside("defer", scope) &&
  (status === "cancelled" || cleanUp.ending !== "completed");

export const inChildRun = (runId: string, failures: readonly string[] = []): string[] =>
  failures.map((failure) => `in the child run ${runId}, ${failure}`);

/** Checks whether a run can continue with a new program. */
export async function planMigration(
  program: Program,
  run: RunState,
  options: MigrationOptions = {},
): Promise<MigrationPlan> {
  const { reached, skipped, result } = await dryWalk(program, run, false);
  if (result && "error" in result) return { errors: [result.error], orphans: [], consumedThrough: -1 };
  const errors = [];
  const orphans: Orphan[] = [];
  let consumedThrough = -1;
  for (const [key, entry] of foldJournal(run.journal)) {
    // `skipped` holds the paths that need no replay, such as the losers of a race. Their steps are not orphans.
    if (reached.has(key) || withAncestors(key).some((path) => skipped.has(path))) {
      consumedThrough = Math.max(consumedThrough, entry.seq);
      continue;
    }
    // An earlier migration has already cancelled this step.
    if (entry.dropped) continue;
    const isAdded = program.steps.added.has(entry.kind);
    const code = isAdded ? undefined : orphanError(entry, options.carried?.includes(key) ?? false);
    if (code === undefined) {
      orphans.push({ key, entry, verdict: isAdded || KEPT_ORPHANS.has(entry.kind) ? "kept" : "ignored" });
    } else if ((code === "L5003" || code === "L5004") && options.overrides?.includes(key)) {
      orphans.push({ key, entry, verdict: "overridden" });
    } else {
      orphans.push({ key, entry, verdict: "rejected" });
      errors.push(diagnose(program, { code, step: key }));
    }
  }
  return { errors, orphans, consumedThrough };
}

/**
 * Returns the code with which an orphan blocks the migration, if any. `carried` is true for a `notify` step whose
 * notices have all been delivered.
 */
function orphanError({ kind, state, status, result }: JournalEntry, carried: boolean): Code | undefined {
  const mayHaveHappened = state === "pending" || status === "ok";
  switch (kind) {
    case "spawn":
      return mayHaveHappened ? "L5003" : undefined;
    case "checkpoint":
      return isObject(result) && result["status"] === "resolved" ? "L5004" : undefined;
    case "notify":
      return mayHaveHappened && !carried ? "L5013" : undefined;
    case "conclave":
      return state === "pending" ? "L5014" : undefined;
    default:
      return IGNORED_ORPHANS.has(kind) || KEPT_ORPHANS.has(kind) ? undefined : "L5015";
  }
}

/**
 * Builds a fork's journal from the parent's entries before `stepKey` began. Steps that were in progress then, other
 * than scopes, are left out, so that the fork starts them again. An agent spawned earlier is reused (`adopted`) if its
 * spawn has `onFork: "adopt"`, and is otherwise spawned again, unless the run had already despawned it.
 */
export async function planFork(program: Program, parent: RunState, stepKey: string, runId: string): Promise<ForkPlan> {
  const error = (code: Code, step: string): LanguageError => new LanguageError(diagnose(program, { code, step }));
  const cut = parent.journal.findIndex((entry) => keyOf(entry) === stepKey);
  if (cut < 0) throw error("L5017", stepKey);
  if (parent.pins.languageVersion === STANDARD_LANGUAGE && isInside("race", stepKey)) throw error("L5020", stepKey);
  const prefix = parent.journal.slice(0, cut);
  const { reached, result } = await dryWalk(program, { ...parent, journal: prefix }, true);
  // `released`: the replay stopped early, for example because the program does not match the journal.
  if (result?.state === "released") throw new LanguageError(result.error);
  const journal: JournalEntry[] = [];
  const adopted: AgentHandle[] = [];
  const restarted = new Set<string>();
  const steps = [...foldJournal(prefix)];
  const inputOf = (key: string, field: string): unknown => {
    const input = reached.get(key)?.input;
    return isObject(input) ? input[field] : undefined;
  };
  const despawned = new Set(
    steps.flatMap(([key, { kind, status }]) => (kind === "despawn" && status === "ok" ? inputOf(key, "agent") : [])),
  );
  for (const [key, entry] of steps) {
    if (entry.state === "pending" && !SCOPE_KINDS.has(entry.kind)) {
      // A fork cannot start while a conclave is open, or inside a step that would itself start again (`waitUntil`).
      if (entry.kind === "conclave" || withAncestors(stepKey).includes(key)) throw error("L5020", key);
      restarted.add(key);
      // Its scope may have finished, and then cannot register it again.
      if (entry.kind === "defer" && inputOf(key, "until") === "run")
        journal.push({ ...toUnstarted(entry), run: runId });
    }
    if (withAncestors(key).some((path) => restarted.has(path))) continue;
    // The program knows an agent by its first id, also if an earlier fork spawned it again.
    const isLiving =
      entry.kind === "spawn" &&
      entry.status === "ok" &&
      !despawned.has(((entry.inherited?.result ?? entry.result) as AgentHandle).agent);
    const handle = isLiving ? (entry.result as AgentHandle) : undefined;
    const adopt = inputOf(key, "onFork") === "adopt";
    // An agent that has a worktree must be adopted, because a fork cannot recreate the worktree.
    if (handle && adopt) adopted.push(handle);
    else if (handle?.worktree !== undefined) throw error("L5019", key);
    journal.push({ ...(handle && !adopt ? toRespawn(entry) : entry), run: runId });
  }
  if (!reached.has(stepKey)) throw error("L5018", stepKey);
  return { journal, adopted };
}

const toUnstarted = ({ external: _started, ...entry }: JournalEntry): JournalEntry => entry;

/**
 * Makes a fork spawn this agent again. The engine retries any step marked `refused`, and without the old request id it
 * does so under a new one. `inherited` keeps the parent's result, which later recorded steps refer to.
 */
function toRespawn({ result = null, requestId: _id, external: _external, ...entry }: JournalEntry): JournalEntry {
  return {
    ...entry,
    status: "refused",
    inherited: entry.inherited ?? { result, endedAt: entry.endedAt ?? entry.startedAt, wokeAt: entry.wokeAt },
  };
}

/** The clean-ups that are registered or running. */
export const unfinishedCleanUps = (entries: readonly JournalEntry[]): JournalEntry[] =>
  cleanUpsOf(entries).filter(({ state }) => state === "pending");

export const cleanUpsOf = (entries: readonly JournalEntry[]): JournalEntry[] => [
  ...foldJournal(entries.filter(({ kind }) => kind === "defer")).values(),
];
