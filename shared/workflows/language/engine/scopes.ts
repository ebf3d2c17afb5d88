/**
 * Runs the scopes `parallel`, `race` and `fanOut`, whose branches run concurrently, and `once`, which has one branch.
 *
 * Invariants
 * 1. A scope ends only after all its branches have, so nothing that it started is still running.
 * 2. The deciding branch (a race's winner, or the first to fail) is chosen by run clock (the latest end time of a
 *    step that the branch awaited) and then by declaration order, never by the order of the host's results. A fatal
 *    error comes before all others, so that no scope hides it.
 * 3. The scope's journal entry records that branch as `cancel.winner`, even if it failed, but records no results. A
 *    replay runs the deciding branch again, or all branches if there was none, so it detects changes inside them and
 *    the combined result has no size limit of its own.
 */
import { ARRAY_METHODS } from "../library/arrays.ts";
import { asArray } from "../library/functions.ts";
import { isBranchKey } from "../library/signatures.ts";
import { LIMITS } from "../limits.ts";
import { assertRecordable, delivered } from "../runtime/data.ts";
import { after } from "../runtime/eventual.ts";
import { Halt } from "../runtime/meter.ts";
import {
  Fn,
  type Value,
  callable,
  callbackOf,
  describe,
  fault,
  isExtended,
  isRecord,
  readField,
  transferToParent,
} from "../runtime/values.ts";
import { type Work, paced } from "../runtime/work.ts";
import type { JournalEntry } from "../types.ts";
import type { Arguments } from "./arguments.ts";
import { copyResult, freezeArguments } from "./boundary.ts";
import { type Branch, type BranchOutcome, CANCELLED, hasFailedFatally, toStepError } from "./branch.ts";
import { passOnCleanUps, undoBranches } from "./defer.ts";
import { despawnWithin } from "./dispatch.ts";
import { branchPath, digest } from "./journal.ts";
import { Step } from "./step.ts";

/** The code and arguments of one branch, as opposed to its running state (`Branch`). */
export type Arm = { readonly key: string; readonly body: Fn; readonly args: Value[] };
type Ended = {
  readonly key: string;
  readonly clock: number;
  readonly outcome: BranchOutcome<Value>;
  readonly child: Branch;
};
type Results = (readonly [key: string, value: Value])[];

/** How the scopes of `Promise` differ from the others. */
type Rules = {
  /** Results are passed on as they are, instead of as JSON copies. */
  readonly uncopied?: boolean;
  /** Whether a result may win a race. By default every result may. */
  readonly wins?: ((result: Value) => boolean) | undefined;
};

const decides = ({ outcome }: Ended, { kind }: Step, { wins }: Rules): boolean =>
  outcome.status === "failed" || (outcome.status === "ok" && kind === "race" && (wins?.(outcome.value) ?? true));

export async function runParallel(args: Arguments, branch: Branch): Promise<Value> {
  const { branches } = args.local;
  const results = await runScope("parallel", args, armsOf(branches, branch), branch);
  return delivered(Array.isArray(branches) ? results.map(([, value]) => value) : Object.fromEntries(results), branch);
}

export async function runRace(args: Arguments, branch: Branch): Promise<Value> {
  const { branches } = args.local;
  const arms = armsOf(branches, branch);
  if (arms.length === 0) throw fault("L4016", "race needs at least one branch");
  const [[key, value]] = (await runScope("race", args, arms, branch)) as [Results[number]];
  const index = Array.isArray(branches) ? Number(key) : key;
  return delivered({ ...(!branch.standard && { winner: index }), ...(!branch.legacy && { index }), value }, branch);
}

/** The rules for the steps inside it are in `Step` and `hold.ts`. */
export async function runOnce(args: Arguments, branch: Branch): Promise<Value> {
  const arm = { key: "in", body: callable(args.local["body"], "the body"), args: [] };
  return (await runScope("once", args, [arm], branch))[0]?.[1];
}

/**
 * The branch key of a `fanOut` item if the program gives none: a record's `id`, or else the item itself. Text that is
 * not a valid key, such as a path, is shortened and made unique by a hash. The standard language takes only an
 * `id` that is text, as it is.
 */
const defaultKey = new Fn(([item], context) =>
  after(isRecord(item) ? readField(item, "id", context) : item, (id) => {
    const { meter, standard } = context;
    if (standard) return isRecord(item) && typeof id === "string" ? id : undefined;
    if (typeof id !== "string" || isBranchKey(id, LIMITS.keptBranchKeyLength)) return id;
    meter.allocateString(id.length);
    return `${id.slice(0, 48).replace(/[^\w.]/g, "-")}~${digest(id).slice(-12)}`;
  }),
);

export async function runFanOut(args: Arguments, branch: Branch): Promise<Value> {
  const items = [...asArray(args.local["items"])];
  const callback = callable(args.local["body"], "the body");
  const body = new Fn(callbackOf(callback), callback.source);
  const keyOf = args.local["key"] ?? defaultKey;
  const ofItem = new Fn(([item], context) => callbackOf(keyOf)([item], context));
  const keys = asArray(await ARRAY_METHODS.map(items, [branch.standard ? ofItem : keyOf], branch));
  const arms = keys.map((key, index): Arm => {
    if (typeof key !== "string" && typeof key !== "number")
      throw fault("L3021", `the key of item ${index} is ${describe(key)}`);
    return { key: String(key), body, args: [items[index], index] };
  });
  return delivered(
    (await runScope("fanOut", args, arms, branch)).map(([, value]) => value),
    branch,
  );
}

function armsOf(branches: Value, { meter }: Branch): Arm[] {
  if (!isRecord(branches) && !Array.isArray(branches))
    throw fault("L4016", `expected a record of functions, not ${describe(branches)}`);
  meter.spend(Object.keys(branches).length);
  return Object.entries(branches).map(([key, body]) => ({ key, body: callable(body, `the branch ${key}`), args: [] }));
}

function checkedKeys(arms: readonly Arm[], branch: Branch): string[] {
  if (arms.length > LIMITS.branches) throw new Halt("L4102", `a scope has more than ${LIMITS.branches} branches`);
  const keys = new Set<string>();
  for (const { key } of arms) {
    if (!isBranchKey(key, branch.legacy ? LIMITS.keptBranchKeyLength : undefined))
      throw fault("L3025", `"${key}" is not a valid branch key`);
    if (keys.has(key)) throw fault("L3024", `two branches have the key "${key}"`);
    keys.add(key);
  }
  assertRecordable([...keys], "the list of branch keys", branch);
  return [...keys];
}

export async function runScope(
  kind: "parallel" | "race" | "fanOut" | "once",
  args: Arguments,
  arms: Arm[],
  branch: Branch,
  rules: Rules = {},
): Promise<Results> {
  const branches = checkedKeys(arms, branch);
  const step = new Step(kind, args, branch);
  if (!step.entry) step.begin({ branches });
  let ended: Ended[];
  if (step.settled) ended = await replay(step, step.settled, arms, rules);
  else {
    const all = await runArms(step, arms, rules);
    const deciding = all.filter((each) => decides(each, step, rules)).sort((a, b) => a.clock - b.clock);
    const first = deciding.find(({ outcome }) => hasFailedFatally(outcome, branch)) ?? deciding[0];
    const keepsAll = first === undefined && all.every(({ outcome }) => outcome.status === "ok");
    const discarded = keepsAll ? [] : all.filter((each) => each !== first && each.child.cleanUps.length > 0);
    if (discarded.length > 0) await undoBranches(discarded.map(({ child }) => child));
    const withdrawn = branch.standard ? await withdraw(step, all, first) : [];
    ended = decide(step, arms, all, first, withdrawn.length > 0 ? { withdrawn } : {});
  }
  branch.advanceClock(step.entry?.endedAt, step.entry?.wokeAt);
  passOnCleanUps(
    ended.map(({ child }) => child),
    branch,
  );
  return paced(resultsOf(ended, branch, rules), branch);
}

function* resultsOf(ended: readonly Ended[], branch: Branch, rules: Rules): Work<Results> {
  const results: Results = [];
  for (const { key, outcome, child } of ended) {
    yield* freezeArguments(child.passed, branch);
    if (outcome.status === "cancelled") throw CANCELLED;
    if (outcome.status === "failed") {
      yield* transferToParent(outcome.error.value, branch);
      throw outcome.error;
    }
    if (rules.uncopied || isExtended(branch)) yield* transferToParent(outcome.value, branch);
    results.push([key, outcome.value]);
  }
  return results;
}

async function runArm({ key, body, args }: Arm, child: Branch, { uncopied }: Rules): Promise<Ended> {
  const outcome = await child.run(async () =>
    uncopied
      ? await body.call(args, child)
      : await copyResult(() => body.call(args, child), `the result of ${key}`, child),
  );
  return { key, clock: child.clock, outcome, child };
}

/** Returns the outcomes of the branches that started, in declaration order. */
async function runArms(step: Step, arms: readonly Arm[], rules: Rules): Promise<Ended[]> {
  const { walk } = step.branch;
  const children = arms.map(({ key }) => step.child(key));
  const cancelAll = (): void => children.forEach((child) => child.cancel());
  step.branch.onCancel = cancelAll;
  const ended: (Ended | undefined)[] = arms.map(() => undefined);
  const concurrency = Number(step.input["concurrency"] ?? Infinity);
  const queue = children.entries();
  let decided = false;
  const work = async (): Promise<void> => {
    for (const [index, child] of queue) {
      // A branch that began before a resume must run, so that its pending effects are cancelled.
      if (decided && !walk.lastSeqByPath.has(child.path)) continue;
      if (index >= concurrency && child.cancelled && !walk.lastSeqByPath.has(child.path)) child.cancelledInQueue = true;
      const result = await runArm(arms[index] as Arm, child, rules);
      ended[index] = result;
      if (decided || (result.outcome.status !== "cancelled" && !decides(result, step, rules))) continue;
      decided = true;
      cancelAll();
    }
  };
  await Promise.all(arms.slice(0, concurrency).map(work));
  walk.assertRunning();
  return ended.filter((result) => result !== undefined);
}

/** Despawns the agents of the cancelled branches and of a race's losers. Returns the paths of those branches. */
async function withdraw(step: Step, ended: readonly Ended[], first: Ended | undefined): Promise<string[]> {
  const paths = ended
    .filter((each) => each !== first && (step.kind === "race" || each.outcome.status === "cancelled"))
    .map(({ key }) => branchPath(step.key, key));
  await despawnWithin(step, new Set(paths));
  return paths;
}

/** Settles the scope, and returns the branches that make up its result. `first` is the deciding branch. */
function decide(
  step: Step,
  arms: readonly Arm[],
  ended: Ended[],
  first: Ended | undefined,
  fields: Partial<JournalEntry>,
): Ended[] {
  const branches = arms.map(({ key }) => key);
  const latest = ended.reduce((time, { clock }) => Math.max(time, clock), step.branch.clock);
  if (first === undefined) {
    const status = ended.every(({ outcome }) => outcome.status === "ok") ? "ok" : "cancelled";
    step.settle({ status, branches, ...fields }, latest);
    return ended;
  }
  const { key: winner, outcome, clock } = first;
  const losers = arms.filter(({ key }) => key !== winner);
  step.settle(
    {
      status: outcome.status,
      branches,
      cancel: { winner, losers: losers.map(({ key }) => key) },
      ...(outcome.status === "failed" && { error: toStepError(outcome.error) }),
      ...(step.kind === "race" && { branchDigest: digestBodies(losers, step.branch) }),
      ...fields,
    },
    step.branch.standard ? latest : clock,
  );
  return [first];
}

/**
 * Hashes the source of a race's losing branches. A replay does not run them, so this is how it detects a change. White
 * space and the order of the branches are ignored.
 */
function digestBodies(arms: readonly Arm[], branch: Branch): string {
  const bodies = arms.map(({ key, body }) => {
    branch.meter.allocateString(body.source.length);
    return `${key}:${body.source.replace(/\s+/g, "")}`;
  });
  return digest(JSON.stringify(bodies.sort()));
}

async function replay(step: Step, entry: JournalEntry, arms: readonly Arm[], rules: Rules): Promise<Ended[]> {
  const keys = new Set(arms.map(({ key }) => key));
  const missing = entry.branches?.find((key) => !keys.has(key));
  if (missing !== undefined)
    throw new Halt("L5022", `the recorded branch ${missing} of ${step.key} is missing`, { step: step.key });
  if (entry.branches && keys.size > entry.branches.length)
    throw step.diverged("has finished, but now has more branches");
  const isReplayed = ({ key }: Arm): boolean => (entry.cancel ? key === entry.cancel.winner : entry.status === "ok");
  const losers = arms.filter((arm) => !isReplayed(arm));
  if (entry.branchDigest !== undefined && entry.branchDigest !== digestBodies(losers, step.branch)) {
    throw step.diverged("has finished, but the code of a losing branch has changed");
  }
  await traceLosers(step, losers, rules);
  if (entry.status === "cancelled") throw CANCELLED;
  const ended = await runArms(step, arms.filter(isReplayed), rules);
  if (ended.some(({ outcome }) => outcome.status !== entry.status) && !step.branch.cancelled) {
    throw step.diverged(`was recorded as ${entry.status}, but now ends differently`);
  }
  return ended;
}

/**
 * In a dry walk (a replay that only inspects the journal), notes the losing branches as skipped, so that a migration
 * does not report their steps as removed. With `enterLosers` it also replays them, to recover their steps' inputs.
 */
async function traceLosers(step: Step, losers: readonly Arm[], rules: Rules): Promise<void> {
  const { trace, lastSeqByPath } = step.branch.walk;
  if (trace === undefined) return;
  for (const arm of losers) {
    const path = branchPath(step.key, arm.key);
    trace.skipped.add(path);
    if (!trace.enterLosers || !lastSeqByPath.has(path)) continue;
    await runArm(arm, Object.assign(step.child(arm.key), { replaying: false, cancelled: true }), rules);
  }
}
