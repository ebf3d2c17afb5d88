/** Every name that a program can use without declaring it. */
import type { Json } from "../../../core/contract/canonical.ts";
import { DESCRIPTOR_SIGNATURES, OWN_SIGNATURES, type Signature } from "../library/signatures.ts";
import type { AddedStep, StepTable } from "../library/step-table.ts";
import { assertRecordable, mapFields, toJson, toResult } from "../runtime/data.ts";
import { type Eventual, after } from "../runtime/eventual.ts";
import { type Fn, type Value, fault, unsupported } from "../runtime/values.ts";
import { type Work, atOnce, paced } from "../runtime/work.ts";
import type { EffectKind, OwnStepKind, RunState, StepKind } from "../types.ts";
import { type Arguments, parseArguments } from "./arguments.ts";
import { freezeArguments } from "./boundary.ts";
import { type Branch, CANCELLED } from "./branch.ts";
import { runConclave } from "./conclave.ts";
import { runDefer } from "./defer.ts";
import { runCheckpoint, runEffect, runSpawn, runWait } from "./effects.ts";
import { GLOBALS, builtin } from "./globals.ts";
import { runFanOut, runOnce, runParallel, runRace } from "./scopes.ts";
import { runWaitUntil } from "./wait-until.ts";

const arity = ({ params, options }: Signature): number => params.length + (options.size > 0 ? 1 : 0);

type RunStep = (args: Arguments, branch: Branch) => Eventual<Value>;

function stepFunction(kind: StepKind, argumentCount: number, run: RunStep): Fn {
  function* parse(args: Value[], branch: Branch): Work<Arguments> {
    const parsed = yield* parseArguments(kind, branch.walk.steps.signatureOf(kind), args, branch);
    if (branch.standard)
      yield* freezeArguments(
        args.filter((arg) => !Object.values(parsed.local).includes(arg)),
        branch,
      );
    return parsed;
  }
  return builtin(
    (args, branch) => after(paced(parse(args, branch), branch), (parsed) => run(parsed, branch)),
    argumentCount,
  );
}

const step = (kind: OwnStepKind, run: RunStep): Fn => stepFunction(kind, arity(OWN_SIGNATURES[kind]), run);

const effect = (kind: EffectKind & OwnStepKind): Fn => step(kind, (args, branch) => runEffect(kind, args, branch));

function addedEffect(kind: EffectKind, { signature, conflictIn }: AddedStep): Fn {
  return stepFunction(kind, arity(signature), (args, branch) => {
    const conflict = conflictIn?.(args.input);
    if (conflict !== undefined) throw fault("L3011", conflict);
    return runEffect(kind, args, branch);
  });
}

/** Functions such as `replied` and `channel`, which only build a record that describes an event or a channel. */
const DESCRIPTORS = mapFields(DESCRIPTOR_SIGNATURES, (signature, name) =>
  builtin((args, branch) => {
    const parsed = paced(parseArguments(name, signature, args, branch), branch);
    return after(parsed, ({ input }) => Object.freeze(name === "channel" ? input : { event: name, ...input }));
  }, arity(signature)),
);

export const BUILTINS: ReadonlyMap<string, Value> = new Map(
  Object.entries({
    ...GLOBALS,
    ...DESCRIPTORS,
    spawn: step("spawn", runSpawn),
    turn: effect("turn"),
    ask: effect("ask"),
    checkpoint: step("checkpoint", runCheckpoint),
    sleep: effect("sleep"),
    wait: step("wait", runWait),
    waitUntil: step("waitUntil", runWaitUntil),
    notify: effect("notify"),
    monitor: effect("monitor"),
    parallel: step("parallel", runParallel),
    race: step("race", runRace),
    fanOut: step("fanOut", runFanOut),
    conclave: step("conclave", runConclave),
    once: step("once", runOnce),
    participant: effect("participant"),
    run: builtin(
      (_args, { legacy, walk: { run, programHash } }) =>
        Object.freeze({ id: run.runId, startedAt: run.pins.startedAt, ...(!legacy && { programHash }) }),
      0,
    ),
  }),
);

function* recordableJson(value: Value, name: string, branch: Branch, copy = toJson): Work<Json> {
  const json = yield* copy(value, name, branch);
  assertRecordable(json, `the run's ${name}`, branch);
  return json;
}

const COTAL_FUNCTIONS = {
  call: effect("call"),
  post: effect("post"),
  despawn: effect("despawn"),
  child: effect("child"),
  signal: effect("signal"),
  receive: effect("receive"),
  defer: step("defer", runDefer),
  continueAsNew: builtin(([input = null], branch) => {
    if (branch.path !== "") throw unsupported("L2032", "a branch cannot continue the run; return from the scope first");
    if (branch.fatal) throw branch.fatal;
    return after(paced(recordableJson(input, "input", branch), branch), (json) => {
      branch.walk.continued = { input: json };
      // Unwinds the program without running its `catch` and `finally` blocks.
      throw CANCELLED;
    });
  }, 1),
  output: builtin(([value], branch) => {
    if (branch.depth > 0) throw unsupported("L2032", "a branch cannot set the run's output");
    return after(paced(recordableJson(value, "output", branch), branch), (json) => void (branch.walk.output = json));
  }, 1),
  request: effect("request"),
};

/** A program can list the members of `cotal`, so their order must not change. */
function cotalFunctions({ added }: StepTable): Record<string, Fn> {
  const { call, post, despawn, ...later } = COTAL_FUNCTIONS;
  const addedEffects = [...added].map(([kind, each]) => [kind, addedEffect(kind as EffectKind, each)] as const);
  return { call, post, despawn, ...Object.fromEntries(addedEffects), ...later };
}

const SIMULATED_REQUESTER: NonNullable<RunState["requester"]> = { id: "simulated.requester" };

/** Returns the value of `cotal` for one run. */
export function cotalRecord(root: Branch): Value {
  const { input = null, requester: { id, name, thread } = SIMULATED_REQUESTER } = root.walk.run;
  const listed = {
    input: atOnce(recordableJson(input, "input", root, toResult)),
    ...cotalFunctions(root.walk.steps),
  };
  // It is neither listed nor charged, so that a stored run computes what it did without it.
  const value = Object.freeze({ id, ...(name !== undefined && { name }), ...(thread !== undefined && { thread }) });
  return Object.freeze(Object.defineProperty(listed, "requester", { value }));
}
