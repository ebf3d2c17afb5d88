/**
 * The functions that `../syntax/promises.ts` calls in place of `Promise` and its methods. `Promise.all` and
 * `allSettled` are recorded as `parallel` scopes, and `race` and `any` as `race` scopes. A branch's key is its position.
 */
import { createError } from "../library/errors.ts";
import { Duration } from "../library/duration.ts";
import { asHandler, catchable, withFinally } from "../runtime/catching.ts";
import { type Eventual, after } from "../runtime/eventual.ts";
import {
  Fn,
  ProgramError,
  type Value,
  type ValueRecord,
  callable,
  callbackOf,
  created,
  describe,
  elementsOf,
  fault,
  fieldOrMethod,
  isPrimitive,
  isRecord,
  setField,
  toNumber,
  unsupported,
} from "../runtime/values.ts";
import { INTRINSIC } from "../syntax/async.ts";
import type { Branch } from "./branch.ts";
import { runEffect } from "./effects.ts";
import { builtin } from "./globals.ts";
import { type Arm, runScope } from "./scopes.ts";

/** Each source is `[function]`, or `[list, callback]`. */
async function armsOf(sources: Value[], branch: Branch, wrap: (body: Fn) => Fn = (body) => body): Promise<Arm[]> {
  const arms: Arm[] = [];
  const add = (body: Fn, args: Value[]): unknown => arms.push({ key: String(arms.length), body, args });
  for (const source of sources as Value[][]) {
    const [list] = source;
    const callback = callable(source.at(-1), "the callback");
    const body = wrap(new Fn(callbackOf(callback), callback.source));
    if (source.length === 1) {
      add(body, []);
      continue;
    }
    if (isRecord(list) && fieldOrMethod(list, "map"))
      throw unsupported("L4014", "the list of a `Promise` call cannot come from a record's own `map`");
    if (isPrimitive(list) || isRecord(list)) throw fault("L4014", `${describe(list)} has no member "map"`);
    const items = await elementsOf(list, branch);
    branch.meter.spend(items.length);
    // `map` does not call its callback for a hole.
    for (const [index, item] of items.entries()) add(index in items ? body : wrap(NOTHING), [item, index, list]);
  }
  return arms;
}

const NOTHING = new Fn(() => undefined);

function settlement(status: string, key: string, value: Value, branch: Branch): ValueRecord {
  const record = created({}, branch);
  setField(record, "status", status, branch);
  setField(record, key, value, branch);
  return record;
}

function rejection(reason: Value, branch: Branch): ValueRecord {
  // Before revision 2, the branch's clean-ups were told that it had completed.
  branch.rejected = branch.walk.run.pins.revision >= 2;
  return settlement("rejected", "reason", reason, branch);
}

/** Makes a function return an element of `Promise.allSettled`'s result. */
const settling = ({ call, source }: Fn): Fn =>
  new Fn(
    (args, context) =>
      catchable(
        () => after(call(args, context), (value) => settlement("fulfilled", "value", value, context as Branch)),
        ({ value }) => rejection(value, context as Branch),
        context,
      ),
    source,
  );

const isFulfilled = (result: Value): boolean => (result as ValueRecord)["status"] === "fulfilled";

async function run(
  kind: "parallel" | "race",
  name: string,
  arms: Arm[],
  branch: Branch,
  wins?: (result: Value) => boolean,
): Promise<Value[]> {
  const results = await runScope(kind, { name, input: {}, local: {} }, arms, branch, { uncopied: true, wins });
  return created(
    results.map(([, value]) => value),
    branch,
  );
}

async function race(sources: Value[], branch: Branch): Promise<Value> {
  const arms = await armsOf(sources, branch);
  if (arms.length === 0) throw unsupported("L4016", "`Promise.race` of an empty list would never finish");
  return (await run("race", "first", arms, branch))[0];
}

async function any(sources: Value[], branch: Branch): Promise<Value> {
  const results = (await run(
    "race",
    "any",
    await armsOf(sources, branch, settling),
    branch,
    isFulfilled,
  )) as ValueRecord[];
  const winner = results.find(isFulfilled);
  if (winner) return winner["value"];
  const errors = created(
    results.map(({ reason }) => reason),
    branch,
  );
  throw new ProgramError(createError("AggregateError", { message: "All promises were rejected", errors }, branch));
}

/** Runs `start`, and passes its result or its error on. */
function settle(
  start: Value,
  branch: Branch,
  next: (outcome: Value | ProgramError) => Eventual<Value>,
): Eventual<Value> {
  return after(
    catchable<Value | ProgramError>(
      () => (start as Fn).call([], branch),
      (error) => error,
      branch,
    ),
    next,
  );
}

function unwrap(outcome: Value | ProgramError): Value {
  if (outcome instanceof ProgramError) throw outcome;
  return outcome;
}

/** The executor only calls `setTimeout`, which has finished when it returns. */
function promise([executor]: Value[], branch: Branch): Eventual<Value> {
  const outcomes: (Value | ProgramError)[] = [];
  const settler = (outcomeOf: (value: Value) => Value | ProgramError): Fn =>
    builtin(([value]) => {
      if (outcomes.length === 0) outcomes.push(outcomeOf(value));
      return undefined;
    });
  const settlers = [settler((value) => value), settler((value) => new ProgramError(value))];
  return after((executor as Fn).call(settlers, branch), () => {
    if (outcomes.length === 0) throw unsupported("L4016", "the timer did not call `resolve` or `reject`");
    return unwrap(outcomes[0]);
  });
}

function timer([callback, delay, ...args]: Value[], branch: Branch): Eventual<Value> {
  const { call } = callable(callback, "the callback");
  const { data: duration } = Duration.safeParse(Math.max(0, toNumber(delay, branch) || 0));
  if (duration === undefined) throw unsupported("L4016", "the delay is longer than 100 years");
  return after(runEffect("sleep", { name: "", input: { duration }, local: {} }, branch), () => call(args, branch));
}

const FUNCTIONS: readonly (readonly [string, (args: Value[], branch: Branch) => Eventual<Value>])[] = [
  ["all", async (sources, branch) => run("parallel", "all", await armsOf(sources, branch), branch)],
  [
    "allSettled",
    async (sources, branch) => run("parallel", "all-settled", await armsOf(sources, branch, settling), branch),
  ],
  ["race", race],
  ["any", any],
  ["resolve", ([value]) => value],
  ["reject", ([value]) => unwrap(new ProgramError(value))],
  ["promise", promise],
  ["setTimeout", timer],
  [
    "then",
    ([start, onResult, onError], branch) =>
      settle(start, branch, (outcome) => {
        const [handler, value] = outcome instanceof ProgramError ? [onError, outcome.value] : [onResult, outcome];
        if (!(handler instanceof Fn)) return unwrap(outcome);
        const call = (): Eventual<Value> => handler.call([value], branch);
        return outcome instanceof ProgramError ? asHandler(call, branch) : call();
      }),
  ],
  [
    "finally",
    ([start, handler], branch) =>
      withFinally(
        () => (start as Fn).call([], branch),
        () => after(handler instanceof Fn ? handler.call([], branch) : undefined, () => undefined),
        branch,
      ),
  ],
];

export const PROMISE_INTRINSICS = FUNCTIONS.map(([name, call]) => [INTRINSIC + name, builtin(call)] as const);
