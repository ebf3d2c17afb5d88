/** Warns where a call is valid in both languages, but the standard one gives it another result (L2104). */
import { builtinCalled } from "./async.ts";
import type { Bindings } from "./bindings.ts";
import { type Node, type Report, isFunction } from "./tree.ts";

/** Returns what the standard language does with these arguments, if that differs. */
type Difference = (args: readonly Node[]) => string | false;

const takesArray: Difference = ([, callback]) =>
  isFunction(callback) && callback.params.length > 2 && "passes only the item and its index to the callback";

/** By the name of the built-in function. */
const DIFFERENCES = new Map(
  Object.entries({
    map: takesArray,
    filter: takesArray,
    find: takesArray,
    some: takesArray,
    every: takesArray,
  }),
);

export function warnOfDifferences(bindings: Bindings, warning: Report): void {
  for (const node of bindings.nodes) {
    const name = builtinCalled(node, bindings) ?? "";
    const difference = node.type === "CallExpression" && DIFFERENCES.get(name)?.(node.arguments);
    if (difference) warning("L2104", node, `in the standard language, \`${name}\` ${difference}`, undefined, name);
  }
}
