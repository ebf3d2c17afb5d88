/** The library, and the functions that need a branch but are not steps: the log, the clock and random values. */
import { truncate } from "../diagnostics.ts";
import { join } from "../library/arrays.ts";
import { COLLECTIONS } from "../library/collections.ts";
import { dateType } from "../library/dates.ts";
import { ERRORS } from "../library/errors.ts";
import { LIBRARY, asArray, asInteger } from "../library/functions.ts";
import { JAVASCRIPT_JSON, display } from "../library/json.ts";
import { namespace, tableOf } from "../library/native.ts";
import { NUMBER_GLOBALS, mathWith } from "../library/numbers.ts";
import { OBJECT_GLOBALS } from "../library/objects.ts";
import { REGEXP } from "../library/regexps.ts";
import { STRING_GLOBALS } from "../library/strings.ts";
import { URL_GLOBALS } from "../library/urls.ts";
import type { Eventual } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import {
  Fn,
  type Native,
  type Value,
  type ValueRecord,
  fault,
  isPrimitive,
  joining,
  toText,
} from "../runtime/values.ts";
import { type Work, awaited, paced } from "../runtime/work.ts";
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

function* log(args: Value[], branch: Branch): Work<undefined> {
  const { walk, path, lastSeq } = branch;
  const parts: string[] = [];
  for (const arg of args) {
    parts.push(yield* display(arg, branch));
    yield;
  }
  const text = truncate(yield* awaited(join(parts, [" "], branch)));
  // If the journal already has a later step of this branch, an earlier execution has passed this line.
  const replayed = branch.replaying || lastSeq < (walk.lastSeqByPath.get(path) ?? -1);
  walk.host.log?.({ text, line: branch.at.line, at: branch.clock, replayed });
}

/** Like `log`, but first fills in placeholders such as `%s` in the first argument. */
function* logFormatted([first, ...others]: Value[], branch: Branch): Work<undefined> {
  let used = 0;
  function* fill(placeholder: string): Work<string> {
    yield;
    if (placeholder === "%%") return "%";
    if (used === others.length) return placeholder;
    const arg = others[used++];
    if (placeholder === "%c") return "";
    if (!/[dif]/.test(placeholder)) return yield* display(arg, branch);
    const text = isPrimitive(arg) ? toText(arg, branch) : "NaN";
    return String(placeholder === "%d" ? Number(text) : placeholder === "%i" ? parseInt(text) : parseFloat(text));
  }
  const parts = toText(first, branch).split(/(%[%sdifjoOc])/);
  for (let index = 1; index < parts.length; index += 2) parts[index] = yield* fill(parts[index] as string);
  return yield* log([yield* joining(parts, "", branch), ...others.slice(used)], branch);
}

const print = builtin((args, branch) =>
  paced((typeof args[0] === "string" && args.length > 1 ? logFormatted : log)(args, branch), branch),
);

export const GLOBALS: ValueRecord = {
  ...LIBRARY,
  log: builtin((args, branch) => paced(log(args, branch), branch)),
  now: builtin((_args, branch) => branch.time, 0),
  random: builtin((_args, branch) => random(branch), 0),
  randomInt: builtin(([first, second], branch) => {
    const start = second === undefined ? 0 : asInteger(first);
    return start + randomBelow(asInteger(second ?? first) - start, branch);
  }, 2),
  pick: builtin(([list], branch) => asArray(list)[randomBelow(asArray(list).length, branch)], 1),
};

/** JavaScript's own globals. They are not part of the standard language, and a program's variables may shadow them. */
export const JAVASCRIPT_GLOBALS: ValueRecord = {
  ...ERRORS,
  ...OBJECT_GLOBALS,
  ...STRING_GLOBALS,
  ...NUMBER_GLOBALS,
  ...COLLECTIONS,
  ...URL_GLOBALS,
  RegExp: REGEXP,
  JSON: JAVASCRIPT_JSON,
  Math: mathWith(builtin((_args, branch) => random(branch))),
  Date: dateType((context) => (context as Branch).time),
  console: namespace(tableOf("log info warn error debug trace dir table", () => print)),
};
