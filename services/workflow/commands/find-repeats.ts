/**
 * Finds the finished steps that a migration would perform again, because the new program gives them another key.
 *
 * A replay stops at the first new step, so both programs are simulated from there. A simulation follows only one path,
 * so a step also counts if the new program has a similar one that the simulation did not reach.
 */
import type { Json } from "../../../shared/core/contract/canonical.ts";
import { isObject } from "../../../shared/core/contract/json.ts";
import { foldJournal } from "../../../shared/workflows/language/engine/journal.ts";
import { dryWalk, execute } from "../../../shared/workflows/language/execute.ts";
import type { Program } from "../../../shared/workflows/language/program.ts";
import type { Answer } from "../../../shared/workflows/language/simulation/script.ts";
import { Simulator } from "../../../shared/workflows/language/simulation/simulator.ts";
import type { JournalEntry, Orphan, RunState } from "../../../shared/workflows/language/types.ts";
import { MANAGER_STEPS } from "../application.ts";

/** `as` is the key of the step that repeats it, if the simulation reached one. `input` is the finished step's. */
export type Repeat = { readonly key: string; readonly kind: string; readonly input?: Json; readonly as?: string };

type Reached = { readonly key: string; readonly entry: JournalEntry; readonly line: number; readonly input: Json };

/** The kinds of step that change something, and the arguments that say what. */
const TARGETS: ReadonlyMap<string, readonly string[]> = new Map<string, readonly string[]>([
  ["call", ["endpoint", "command"]],
  ["post", ["channel"]],
  ["request", ["to"]],
  ["turn", ["agent"]],
  ["notify", []],
  ["child", []],
  ["signal", ["topic"]],
  ...[...MANAGER_STEPS].flatMap(([kind, { changes }]) => (changes === undefined ? [] : [[kind, changes] as const])),
]);
/** Ends the simulation of an endless program this many steps after it could have repeated every recorded one. */
const EXTRA_STEPS = 1000;

export async function findRepeats(
  from: Program,
  to: Program,
  run: RunState,
  orphans: readonly Orphan[],
): Promise<Repeat[]> {
  const finished = orphans.filter(({ entry }) => TARGETS.has(entry.kind) && mayHaveTakenEffect(entry));
  if (finished.length === 0) return [];
  const before = await simulate(from, run, []);
  const after = await simulate(to, run, orphans);
  const recorded = foldJournal(run.journal);
  // A step that the old program was going to perform anyway repeats nothing.
  const added = [...after.values()].filter(
    ({ key, entry }) => recorded.get(key)?.status !== "ok" && before.get(key)?.entry.inputHash !== entry.inputHash,
  );
  const byHash = new Map(added.map(({ key, entry }) => [`${entry.kind} ${entry.inputHash}`, key]));
  const byTarget = new Map(added.toReversed().map(({ key, entry, input }) => [targetOf(entry.kind, input), key]));
  const unexplored = new Set([...TARGETS.keys()].filter((kind) => hasUnreachedStep(to, kind, [...after.values()])));
  const text = to.source + JSON.stringify(run.input ?? null);
  return finished.flatMap(({ key, entry: { kind, inputHash } }): Repeat | [] => {
    if (after.has(key)) return [];
    const same = byHash.get(`${kind} ${inputHash}`);
    const input = before.get(key)?.input;
    // Without an input, an earlier migration has already left the step behind.
    if (input === undefined) return same === undefined ? [] : { key, kind, as: same };
    const as = same ?? byTarget.get(targetOf(kind, input));
    if (as !== undefined) return { key, kind, input, as };
    const name = isObject(input) ? (input["command"] ?? input["channel"]) : undefined;
    return unexplored.has(kind) && (typeof name !== "string" || text.includes(name)) ? { key, kind, input } : [];
  });
}

function mayHaveTakenEffect({ status, error }: JournalEntry): boolean {
  const outcome = isObject(error?.detail) ? error.detail["outcome"] : undefined;
  return status === "ok" || (status === "failed" && outcome !== undefined && outcome !== "not-executed");
}

const targetOf = (kind: string, input: Json): string =>
  JSON.stringify([kind, ...(TARGETS.get(kind) ?? []).map((field) => (isObject(input) ? input[field] : null))]);

/** Compares how often the source names a kind of step with the places where the simulation began one. */
function hasUnreachedStep({ source }: Program, kind: string, reached: readonly Reached[]): boolean {
  const call = new RegExp(`\\b${kind}\\s*\\(`, "g");
  const counts = source.split("\n").flatMap((line) => line.match(call)?.length ?? []);
  const steps = reached.filter(({ entry }) => entry.kind === kind);
  return (
    counts.length > new Set(steps.map(({ line }) => line)).size ||
    counts.reduce((sum, count) => sum + count, 0) >
      new Set(steps.map(({ line, entry }) => `${line} ${entry.name}`)).size
  );
}

/** Continues the run with placeholder answers, and returns every step that the program reaches, by key. */
async function simulate(program: Program, run: RunState, orphans: readonly Orphan[]): Promise<Map<string, Reached>> {
  // A call has no placeholder of the right shape, but a renamed one probably returns what it did before.
  const replies = orphans.flatMap(({ entry: { kind, status, result = null } }): Answer | [] =>
    kind === "call" && status === "ok" ? { result } : [],
  );
  const now = run.journal.reduce((latest, { startedAt, endedAt = startedAt }) => Math.max(latest, endedAt), 0);
  const simulator = new Simulator(program.steps, new Map(replies.length > 0 ? [["call", replies]] : []), now, true);
  const dropped = orphans.flatMap(({ entry }): JournalEntry | [] =>
    entry.state === "pending" ? { ...entry, state: "settled", status: "cancelled", dropped: true } : [],
  );
  const recorded = [...run.journal, ...dropped];
  const effectCeiling = Math.min(run.pins.effectCeiling, 2 * foldJournal(recorded).size + EXTRA_STEPS);
  const state = { ...run, pins: { ...run.pins, effectCeiling } };
  await simulator.drive(execute(program, { ...state, journal: recorded }, simulator));
  const journal = [...recorded, ...simulator.journal];
  const { reached } = await dryWalk(program, { ...state, journal }, true);
  return new Map(
    [...foldJournal(journal)].flatMap(([key, entry]) => {
      const step = reached.get(key);
      return step === undefined ? [] : [[key, { key, entry, ...step }] as const];
    }),
  );
}
