/** Warns where a call is valid in both languages, but the standard one gives it another result (L2104). */
import { builtinCalled } from "./async.ts";
import type { Bindings } from "./bindings.ts";
import { hasKnownKeys, literalValue, optionOf, propertiesOf } from "./calls.ts";
import { type Node, type Report, isFunction, keyName, nodesIn } from "./tree.ts";

/** Returns what the standard language does with these arguments, if that differs. */
type Difference = (args: readonly Node[], bindings: Bindings) => string | false;

const takesArray: Difference = ([, callback]) =>
  isFunction(callback) && callback.params.length > 2 && "passes only the item and its index to the callback";

/** A probe that mentions `null` is taken to return it while it waits, which means the same in both languages. */
const endsOnFalse: Difference = ([probe, options], bindings) => {
  if (probe === undefined || !hasKnownKeys(options) || optionOf(options, "terminal")) return false;
  const nodes = nodesIn(bindings.definitionOf(probe) ?? probe);
  const usesNull = nodes.some((node) => node.type === "Literal" && node.raw === "null");
  return !usesNull && "without `terminal` ends on any result but `null`, even `false`";
};

const sortsKeys: Difference = ([value]) => {
  const keys = propertiesOf(value).map(([key]) => key);
  return keys.join() !== keys.toSorted().join() && "sorts the keys";
};

const withdraws: Difference = ([branches], bindings) =>
  branches !== undefined &&
  nodesIn(branches).some((node) => ["spawn", "notify"].includes(builtinCalled(node, bindings) ?? "")) &&
  "despawns the agents of a losing branch, and withdraws its notices";

/** By the name of the built-in function. */
const DIFFERENCES = new Map(
  Object.entries<Difference>({
    map: takesArray,
    filter: takesArray,
    find: takesArray,
    some: takesArray,
    every: takesArray,
    "json.stringify": sortsKeys,
    waitUntil: endsOnFalse,
    race: withdraws,
    replied: () => "means the end of a turn, and not a post",
    checkpoint: ([, , options]) =>
      literalValue(optionOf(options, "onExpiry")) === "escalate" &&
      'returns the status "expired" if the escalation expires too, instead of throwing L4007',
    spawn: ([, options]) =>
      optionOf(optionOf(options, "permits"), "wallClock") !== undefined &&
      "with `wallClock` also refuses a turn whose deadline lies beyond that time",
  }),
);

export function warnOfDifferences(bindings: Bindings, warning: Report): void {
  for (const node of bindings.nodes) {
    const name = builtinCalled(node, bindings) ?? "";
    const difference = node.type === "CallExpression" && DIFFERENCES.get(name)?.(node.arguments, bindings);
    if (difference) warning("L2104", node, `in the standard language, \`${name}\` ${difference}`, undefined, name);
  }
}

/** In the standard language, warns of reading `winner`, which only the default language's `race` returns. */
export function warnOfWinner(bindings: Bindings, warning: Report): void {
  if (bindings.fields.has("winner") || !bindings.nodes.some((node) => builtinCalled(node, bindings) === "race")) return;
  for (const node of bindings.nodes) {
    if ((node.type === "MemberExpression" || node.type === "Property") && keyName(node) === "winner")
      warning("L2104", node, "in the standard language, the result of `race` has no `winner`", "use `index`");
  }
}
