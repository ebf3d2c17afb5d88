/** Every name that a program can use without declaring it. */
import type { Json } from "../../protocol/base/canonical.ts";
import { truncate } from "../diagnostics.ts";
import { join } from "../library/arrays.ts";
import { LIBRARY, asArray, asInteger } from "../library/functions.ts";
import { DESCRIPTOR_SIGNATURES, STEP_SIGNATURES } from "../library/signatures.ts";
import { assertRecordable, mapFields, serialize, toJson } from "../runtime/data.ts";
import type { Eventual } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import { Fn, type Value, fault, isPrimitive } from "../runtime/values.ts";
import type { EffectKind, StepKind } from "../types.ts";
import { type Arguments, parseArguments } from "./arguments.ts";
import type { Branch } from "./branch.ts";
import { runConclave } from "./conclave.ts";
import { runCheckpoint, runEffect, runLand, runSpawn } from "./effects.ts";
import { seededRandom } from "./journal.ts";
import { runFanOut, runParallel, runRace } from "./scopes.ts";
import { runWaitUntil } from "./wait-until.ts";

/** The engine runs all code with a `Branch` as its context. */
function builtin(call: (args: Value[], branch: Branch) => Eventual<Value>): Fn {
  return new Fn((args, context) => {
    context.meter.allocate(SIZE.object);
    context.meter.spend(1);
    return call(args, context as Branch);
  });
}

function step(kind: StepKind, run: (args: Arguments, branch: Branch) => Eventual<Value>): Fn {
  return builtin((args, branch) => run(parseArguments(kind, STEP_SIGNATURES[kind], args, branch), branch));
}

const effect = (kind: EffectKind): Fn => step(kind, (args, branch) => runEffect(kind, args, branch));

/** Functions such as `replied` and `channel`, which only build a record that describes an event or a channel. */
const DESCRIPTORS = mapFields(DESCRIPTOR_SIGNATURES, (signature, name) =>
  builtin((args, branch) => {
    const { input } = parseArguments(name, signature, args, branch);
    return Object.freeze(name === "channel" ? input : { event: name, ...input });
  }),
);

const random = (branch: Branch): number => seededRandom(branch.walk.run.pins.seed, branch.path, branch.draws++);

function randomBelow(count: number, branch: Branch): number {
  if (count < 1) throw fault("L4016", "cannot choose from an empty range or array");
  return Math.floor(random(branch) * count);
}

function log(args: Value[], branch: Branch): undefined {
  const { walk, path, lastSeq } = branch;
  const parts = args.map((arg) => (isPrimitive(arg) ? String(arg) : serialize(arg, branch)));
  const text = truncate(join(parts, [" "], branch));
  // If the journal already has a later step of this branch, an earlier execution has passed this line.
  const replayed = branch.replaying || lastSeq < (walk.lastSeqByPath.get(path) ?? -1);
  walk.host.log?.({ text, line: branch.at.line, at: branch.clock, replayed });
}

export const BUILTINS: ReadonlyMap<string, Value> = new Map(
  Object.entries({
    ...LIBRARY,
    ...DESCRIPTORS,
    spawn: step("spawn", runSpawn),
    turn: effect("turn"),
    ask: effect("ask"),
    checkpoint: step("checkpoint", runCheckpoint),
    sleep: effect("sleep"),
    wait: effect("wait"),
    waitUntil: step("waitUntil", runWaitUntil),
    notify: effect("notify"),
    monitor: effect("monitor"),
    parallel: step("parallel", runParallel),
    race: step("race", runRace),
    fanOut: step("fanOut", runFanOut),
    conclave: step("conclave", runConclave),
    log: builtin(log),
    now: builtin((_args, branch) => branch.clock),
    run: builtin((_args, { walk: { run } }) => Object.freeze({ id: run.runId, startedAt: run.pins.startedAt })),
    random: builtin((_args, branch) => random(branch)),
    randomInt: builtin(([first, second], branch) => {
      const start = second === undefined ? 0 : asInteger(first);
      return start + randomBelow(asInteger(second ?? first) - start, branch);
    }),
    pick: builtin(([list], branch) => asArray(list)[randomBelow(asArray(list).length, branch)]),
  }),
);

function recordableJson(value: Value, name: string, branch: Branch): Json {
  const json = toJson(value, name, branch);
  assertRecordable(json, `the run's ${name}`, branch);
  return json;
}

const COTAL_FUNCTIONS = {
  call: effect("call"),
  post: effect("post"),
  despawn: effect("despawn"),
  exec: effect("exec"),
  diff: effect("diff"),
  land: step("land", runLand),
  output: builtin(([value], branch) => {
    if (branch.depth > 0) throw fault("L2032", "a branch cannot set the run's output");
    branch.walk.output = recordableJson(value, "output", branch);
    return undefined;
  }),
};

/** Returns the value of `cotal` for one run. */
export function cotalRecord(root: Branch): Value {
  return Object.freeze({ input: recordableJson(root.walk.run.input ?? null, "input", root), ...COTAL_FUNCTIONS });
}
