/** Generates a history for each seed, runs several at once in shared spaces, and shortens one that breaks a rule. */
import * as fc from "fast-check";
import { expect } from "vitest";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { withTimeout } from "../../../shared/core/async/wait.ts";
import { History, type Team } from "./history.ts";
import { KINDS } from "./holders.ts";
import type { Model } from "./model.ts";
import { Command, OPERATIONS, commandOf, limit } from "./operations.ts";
import { checkErased } from "./rules.ts";
import { type HistorySpace, startHistorySpace } from "./space.ts";
import type { HistoryVersion } from "./version.ts";

export type Script = { readonly team: Team; readonly steps: readonly Command["step"][] };
export type Outcome = { readonly seed: number; readonly script: Script; readonly model: Model };

/** Holds a `Script` as JSON, which then runs instead of the seeds. */
const REPLAY_VARIABLE = "COTAL_TEST_HISTORY";

/** A history mostly waits. */
const CONCURRENCY = 8;
/** While one space waits for its last histories, the other uses the processor. */
const SPACES = 2;
/** Each backup is searched whole, so a space must stay small. */
const HISTORIES_PER_SPACE = 50;
const MAX_STEPS = 14;
/**
 * Finds a call that never returns. A request that does not end is found much sooner, by `Model.eventually`. A history with
 * many requests can take five minutes while the others of its space keep killing the broker and the delivery service.
 */
const HISTORY_MS = 600_000;
const SHRINK_MS = 120_000;

const NAMES = Object.keys(OPERATIONS);
const SENDS = NAMES.filter((name) => /^(?:send|ask|handOver|repeatKey)/.test(name));
const OTHERS = NAMES.filter((name) => !SENDS.includes(name));

const holdersOf = (kinds: readonly string[], counts: number[]) =>
  fc
    .constantFrom(...counts)
    .chain((count) => fc.array(fc.constantFrom(...kinds), { minLength: count, maxLength: count }));

const team = fc.record({
  desk: holdersOf(KINDS.desk, [1, 1, 2]),
  // A reader differs most from the other kinds.
  peer: holdersOf([...KINDS.peer, "reader", "reader"], [0, 1, 1, 1, 2]),
  limit: fc.oneof(fc.constant(undefined), limit),
  hanging: fc.constantFrom(undefined, "desk", "peer"),
});

/** Each seed uses only some operations. They then meet far more often than if every history drew from all. */
async function stepsOf(seed: number) {
  const some = async (names: string[], count: number) => {
    const subset = fc.shuffledSubarray(names, { minLength: count, maxLength: count });
    return (await fc.sample(subset, { seed, numRuns: 1, unbiased: true }))[0];
  };
  const commands = [...(await some(SENDS, 3)), ...(await some(OTHERS, 3))].map(commandOf);
  return fc.commands(commands, { maxCommands: MAX_STEPS, size: "max" });
}

async function runScript(space: HistorySpace, script: Script): Promise<Model> {
  const history = new History(space);
  const commands = script.steps.map((step, place) => new Command(step, place));
  const run = async () => {
    await history.start(script.team);
    await fc.asyncModelRun(() => ({ model: history.model, real: history }), commands);
    await history.finish();
  };
  try {
    await withTimeout(run(), HISTORY_MS, () => new Error(`it hangs in step ${history.model.step}`));
  } catch (error) {
    history.model.report(0, "an operation fails", error.stack.split("\n").slice(0, 3).join(" "));
  }
  await history.stop();
  return history.model;
}

async function scriptOf(seed: number): Promise<Script> {
  const sample = <T>(arbitrary: fc.Arbitrary<T>) => fc.sample(arbitrary, { seed, numRuns: 4, unbiased: true });
  const candidates = (await sample(await stepsOf(seed))).map((commands) => Array.from(commands, ({ cmd }) => cmd.step));
  // The generator also makes histories that are too short to combine anything.
  const [steps] = candidates.toSorted((a, b) => b.length - a.length);
  return { team: (await sample(team))[0], steps };
}

export const seedsFrom = (first: number, count: number): number[] =>
  Array.from({ length: count }, (_, at) => first + at);

/** Runs several scripts at a time. One backup then shows for all of them whether erased text is still stored, or has returned. */
async function runScripts(space: HistorySpace, scripts: readonly Script[]): Promise<Model[]> {
  const models = await mapConcurrent(scripts, CONCURRENCY, (script) => runScript(space, script));
  await space.crashBroker();
  await Promise.all(models.map((model) => checkErased(model, space.searchBackup)));
  return models;
}

/** They take about two minutes. */
export const FIXED_SEEDS = seedsFrom(1, 24);

export async function runSeeds(version: HistoryVersion, given: readonly number[]): Promise<Outcome[]> {
  const seeds = process.env[REPLAY_VARIABLE] === undefined ? [...given] : [0];
  const batches: number[][] = [];
  while (seeds.length > 0) batches.push(seeds.splice(0, HISTORIES_PER_SPACE));
  return (await mapConcurrent(batches, SPACES, (batch) => runInNewSpace(version, batch))).flat();
}

async function runInNewSpace(version: HistoryVersion, seeds: readonly number[]): Promise<Outcome[]> {
  const replayed = process.env[REPLAY_VARIABLE];
  const scripts = replayed === undefined ? await Promise.all(seeds.map(scriptOf)) : [JSON.parse(replayed)];
  const space = await startHistorySpace(version);
  const models = await runScripts(space, scripts);
  await space.stop();
  const outcomes = seeds.map((seed, at) => ({ seed, script: scripts[at], model: models[at] }));
  const failed = outcomes.filter(({ model }) => model.violations.length > 0);
  const summary = `Seeds ${seeds[0]} to ${seeds.at(-1)}: ${failed.length} break a rule.`;
  console.log([summary, ...failed.map(describeFailure)].join("\n"));
  return outcomes;
}

/** Fails with the first history that breaks a rule, made as short as possible. */
export async function expectRulesHold(version: HistoryVersion, outcomes: readonly Outcome[]): Promise<void> {
  const failed = outcomes.filter(({ model }) => model.violations.length > 0);
  if (failed.length > 0 && process.env[REPLAY_VARIABLE] === undefined)
    throw new Error(describeFailure(await shorten(version, failed[0])));
  expect(failed.map(({ seed }) => seed)).toEqual([]);
}

/**
 * Leaves out steps for as long as the same fault occurs. A failing history takes a minute, so this tries several shorter
 * ones at once, which fast-check's own shrinking does not.
 */
async function shorten(version: HistoryVersion, failed: Outcome): Promise<Outcome> {
  const space = await startHistorySpace(version);
  const { fault } = failed.model.violations[0];
  const deadline = Date.now() + SHRINK_MS;
  const tryAll = async (scripts: Script[]) => {
    const models = await runScripts(space, scripts);
    return models.map((model) => (model.violations.some((each) => each.fault === fault) ? model : undefined));
  };
  let shortest = failed;
  while (Date.now() < deadline) {
    const { team: sameTeam, steps } = shortest.script;
    const withoutOne = await tryAll(steps.map((_, at) => ({ team: sameTeam, steps: steps.toSpliced(at, 1) })));
    const unneeded = withoutOne.flatMap((model, at) => (model === undefined ? [] : at));
    // Of two steps that can each be left out, one may be needed.
    const scripts = unneeded.map((_, kept) => ({
      team: sameTeam,
      steps: steps.filter((_step, at) => !unneeded.slice(kept).includes(at)),
    }));
    const models = await tryAll(scripts);
    const best = models.findIndex((model) => model !== undefined);
    if (best === -1) break;
    shortest = { seed: failed.seed, script: scripts[best], model: models[best] };
  }
  await space.stop();
  return shortest;
}

function describeFailure({ seed, script, model }: Outcome): string {
  const violations = model.violations.map(({ rule, fault, detail }) => `  Rule ${rule}: ${fault}: ${detail}`);
  const replay = `  Replay it with ${REPLAY_VARIABLE}='${JSON.stringify(script)}'`;
  return [`The history of seed ${seed} breaks a rule.`, ...violations, replay].join("\n");
}

/** Counts, for each two operations, the histories in which the first ran before the second. */
export function countPairs(outcomes: readonly Outcome[]): { readonly table: string; readonly missing: string[] } {
  const count = (first: string, second: string): number =>
    outcomes.filter(({ model: { operations } }) => {
      const at = operations.indexOf(first);
      return at !== -1 && operations.includes(second, at + 1);
    }).length;
  const cell = (value: number): string => String(value).padStart(4);
  const header = "".padEnd(19) + NAMES.map((_, at) => cell(at + 1)).join("");
  const rows = NAMES.map(
    (first, at) => `${at + 1} ${first}`.padEnd(19) + NAMES.map((second) => cell(count(first, second))).join(""),
  );
  const pairs = NAMES.flatMap((first, at) => NAMES.slice(at + 1).map((second) => [first, second]));
  const missing = pairs.filter(([one, other]) => count(one, other) + count(other, one) === 0);
  return { table: [header, ...rows].join("\n"), missing: missing.map((pair) => pair.join(" and ")) };
}
