/** The library, and the functions that need a branch but are not steps: the log, the clock and random values. */
import { truncate } from "../diagnostics.ts";
import { join } from "../library/arrays.ts";
import { ERRORS } from "../library/errors.ts";
import { LIBRARY, asArray, asInteger } from "../library/functions.ts";
import { serialize } from "../runtime/data.ts";
import type { Eventual } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import { Fn, type Native, type Value, type ValueRecord, fault, isPrimitive } from "../runtime/values.ts";
import type { Branch } from "./branch.ts";
import { seededRandom } from "./journal.ts";

/** The engine runs all code with a `Branch` as its context. */
export function builtin(call: (args: Value[], branch: Branch) => Eventual<Value>, maxArguments = Infinity): Fn {
  const charged: Native = (args, context) => {
    context.meter.allocate(SIZE.object);
    context.meter.spend(1);
    return call(args, context as Branch);
  };
  return new Fn(charged, "", { maxArguments });
}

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

export const GLOBALS: ValueRecord = {
  ...LIBRARY,
  log: builtin(log),
  now: builtin((_args, branch) => branch.clock),
  random: builtin((_args, branch) => random(branch)),
  randomInt: builtin(([first, second], branch) => {
    const start = second === undefined ? 0 : asInteger(first);
    return start + randomBelow(asInteger(second ?? first) - start, branch);
  }),
  pick: builtin(([list], branch) => asArray(list)[randomBelow(asArray(list).length, branch)]),
};

/** JavaScript's own globals. They are not part of the standard language, and a program's variables may shadow them. */
export const JAVASCRIPT_GLOBALS: ValueRecord = { ...ERRORS };
