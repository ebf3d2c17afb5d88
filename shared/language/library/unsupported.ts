/** The parts of the standard language that Cotal refuses (L3101), before the run if it can and otherwise during it. */
import { isObject } from "../../protocol/base/json.ts";

/** Says why a call of a built-in function is refused, and what to do instead. */
export function describeUnsupported(callee: string, [first, options]: readonly unknown[], standard: boolean) {
  const isReplied = callee === "replied" || (callee === "wait" && isObject(first) && first["event"] === "replied");
  if (isReplied && standard)
    return "`replied` is not supported in language 2; use the result of `turn`, or `message(channel, { from: agent })`";
  if (callee !== "spawn") return undefined;
  if (standard && isObject(options) && options["events"] === false)
    return "`events: false` is not supported in language 2; remove the option";
  return undefined;
}
