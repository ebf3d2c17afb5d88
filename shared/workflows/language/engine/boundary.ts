/** What happens to values that pass into a step, or out of a branch. */
import { toJson, toResult } from "../runtime/data.ts";
import type { Eventual } from "../runtime/eventual.ts";
import { Fn, Instance, ProgramError, type Value, isOwned, isPrimitive } from "../runtime/values.ts";
import { type Work, paced } from "../runtime/work.ts";
import { type Branch, toStepError } from "./branch.ts";

/**
 * Deeply freezes a step's arguments, as the standard language does. Those that the branch did not create are frozen
 * when its scope ends (`Branch.passed`), because a replay does not run a branch that has lost.
 */
export function* freezeArguments(values: Iterable<Value>, branch: Branch): Work<void> {
  const queue = new Set(values);
  for (const value of queue) {
    if (isPrimitive(value) || value instanceof Fn || value instanceof Instance) continue;
    if (!isOwned(value, branch)) {
      branch.passed.add(value);
      continue;
    }
    const members = Object.values(Object.freeze(value));
    branch.meter.read(members.length);
    for (const member of members) {
      queue.add(member);
      yield;
    }
    yield;
  }
}

/** Runs the code of a branch, and returns a JSON copy of its result. `name` describes that result in errors. */
export async function copyResult(body: () => Eventual<Value>, name: string, child: Branch): Promise<Value> {
  if (!child.standard) return paced(toResult((await body()) ?? null, name, child), child);
  let result: Value;
  try {
    result = await body();
  } catch (thrown) {
    if (!(thrown instanceof ProgramError)) throw thrown;
    const copy = new ProgramError(
      await paced(standardCopy(thrown.value, "the thrown value", child), child),
      thrown.step,
    );
    throw Object.assign(copy, { at: thrown.at, fix: thrown.fix });
  }
  return result === undefined ? undefined : paced(standardCopy(result, name, child), child);
}

function* standardCopy(value: Value, name: string, child: Branch): Work<Value> {
  try {
    return yield* toJson(value, name, child);
  } catch (thrown) {
    if (!(thrown instanceof ProgramError)) throw thrown;
    throw new ProgramError(Object.freeze({ code: "L4000", kind: "scope-fault", message: toStepError(thrown).message }));
  }
}
