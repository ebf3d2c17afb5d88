/**
 * Reports where concurrent branches differ from JavaScript: they cannot change what was created outside them (L2032),
 * and a scope cancels those that it no longer needs (L2101). The engine also refuses the writes that cannot be seen here.
 */
import { SHARED_PATTERN, SHARED_PATTERN_FIX } from "../library/regexps.ts";
import { INTRINSIC, builtinCalled, isInTry } from "./async.ts";
import type { Binding, Bindings } from "./bindings.ts";
import { type CallChecker, branchesOf, checkWorktrees } from "./calls.ts";
import { MUTATORS } from "./promise-lists.ts";
import type { PromiseScope } from "./promises.ts";
import {
  type FunctionNode,
  type Node,
  isFunction,
  keyName,
  nodesIn,
  targetsOf,
  writtenBy,
  writtenName,
} from "./tree.ts";

const RELEASED_MUTATORS = new Set(["push", "pop", "shift", "unshift", "splice"]);
/** These return something that the receiver holds. */
const ACCESSORS = new Set(["get", "at", "find", "findLast"]);
const MAX_ALIASES = 8;

const PROMISE_FIX =
  "return the value from the function, and use the array that the `Promise` call returns; replace a pool of workers with `fanOut(items, body, { name, concurrency })`";

/**
 * A function that runs in a branch. `shared` lists the parameters that hold outer values, where -1 is `this`.
 *
 * Earlier releases accepted most writes that are found here, and their runs must still compile. In their scopes only
 * `direct` writes of an `inline` function, or of a `named` one in the standard language, are errors.
 */
type Visit = {
  readonly fn: FunctionNode;
  readonly shared: readonly number[];
  readonly origin: "promise" | "inline" | "named" | "indirect";
};

export function checkBranches(bindings: Bindings, scopes: readonly PromiseScope[], checker: CallChecker): void {
  const queue: Visit[] = [];
  const queued = new Map<Node, Set<string>>();
  const enqueue = (fn: Node | undefined, shared: readonly number[], origin: Visit["origin"]): void => {
    if (!isFunction(fn)) return;
    const seen = queued.get(fn) ?? new Set();
    const key = `${origin} ${shared.join()}`;
    // The limit keeps the work linear in the size of the program.
    if (seen.has(key) || (seen.size >= MAX_ALIASES && origin !== "inline")) return;
    queued.set(fn, seen.add(key));
    queue.push({ fn, shared, origin });
  };
  const catches = bindings.nodes.some(
    (node) => node.type === "TryStatement" || isCatching(builtinCalled(node, bindings)),
  );
  for (const call of bindings.nodes) {
    const name = builtinCalled(call, bindings);
    if (name === undefined || call.type !== "CallExpression") continue;
    for (const branch of branchesOf(name, call, checker.standard))
      enqueue(bindings.definitionOf(branch), name === "fanOut" ? [0] : [], isFunction(branch) ? "inline" : "named");
  }
  for (const { name, call, branches, passed } of scopes) {
    for (const branch of [...branches, ...passed]) enqueue(bindings.definitionOf(branch), [0, 2], "promise");
    checkWorktrees(branches, checker);
    checkCancellation(name, call, catches, bindings, checker);
  }
  const found = new Map<Node, { name: string; isError: boolean; fix: string | undefined }>();
  const searches = new Set<Node>();
  for (const visit of queue) {
    const { origin } = visit;
    findWrites(
      visit,
      bindings,
      enqueue,
      (node, name, direct) => {
        const isError =
          origin === "promise" || (direct && (origin === "inline" || (origin === "named" && checker.standard)));
        if (!found.get(node)?.isError)
          found.set(node, { name, isError, fix: origin === "promise" ? PROMISE_FIX : undefined });
      },
      searches,
    );
  }
  // Only a warning, because a search that finds nothing changes nothing.
  for (const node of searches) checker.warning("L2032", node, SHARED_PATTERN, SHARED_PATTERN_FIX);
  for (const [node, { name, isError, fix }] of found)
    (isError ? checker.error : checker.warning)(
      "L2032",
      node,
      `a branch cannot change ${name}, which comes from outside it`,
      fix,
    );
}

const isCatching = (name: string | undefined): boolean =>
  ["then", "finally", "allSettled", "any"].some((each) => INTRINSIC + each === name);

function checkCancellation(
  name: string,
  call: Node,
  catches: boolean,
  bindings: Bindings,
  { warning }: CallChecker,
): void {
  const difference = "JavaScript would leave them running, and run their `finally` blocks";
  if (name === "race" || name === "any") {
    warning(
      "L2101",
      call,
      `\`Promise.${name}\` cancels the branches that lose; ${difference}`,
      "no change is needed if the losers may stop; otherwise use `Promise.allSettled`",
    );
  } else if (name === "all" && catches) {
    // A failure that nothing handles ends the program in JavaScript too.
    const mayContinue = isInTry(call, bindings) || bindings.functionOf(call) !== undefined;
    if (mayContinue || nodesIn(call).some((node) => node.type === "TryStatement" && node.finalizer))
      warning("L2101", call, `when one branch fails, \`Promise.all\` cancels the others; ${difference}`);
  }
}

function findWrites(
  { fn, shared, origin }: Visit,
  bindings: Bindings,
  enqueue: (fn: Node | undefined, shared: readonly number[], origin: Visit["origin"]) => void,
  report: (node: Node, name: string, direct: boolean) => void,
  searches: Set<Node>,
): void {
  const nodes = nodesIn(fn);
  const inside = new Set(nodes);
  const parameters = new Set(shared.flatMap((index) => targetsOf(fn.params[index])));
  const isOuter = (binding: Binding | undefined): boolean => binding !== undefined && !inside.has(binding.owner);

  /** Whether an expression's value was certainly created outside the branch. */
  const isShared = (node: Node | null | undefined, aliases = 0): boolean => {
    if (node?.type === "MemberExpression") return isShared(node.object, aliases);
    if (node?.type === "ChainExpression") return isShared(node.expression, aliases);
    if (node?.type === "CallExpression" && node.callee.type === "MemberExpression") {
      const method = keyName(node.callee) ?? "";
      return ACCESSORS.has(method) && !bindings.fields.has(method) && isShared(node.callee.object, aliases);
    }
    const binding = node ? bindings.of(node) : undefined;
    if (binding === undefined || isOuter(binding)) return binding !== undefined;
    if (node?.type === "ThisExpression") return binding.owner === fn && shared.includes(-1);
    if (binding.assigned || aliases >= MAX_ALIASES || bindings.parentOf(binding.id)?.type === "RestElement")
      return false;
    return parameters.has(binding.id) || isShared(originOf(binding, bindings), aliases + 1);
  };
  const reportValue = (at: Node, value: Node, mayBeDirect: boolean): void => {
    let root = value;
    while (root.type === "MemberExpression") root = root.object;
    const name = root.type === "Identifier" ? `\`${writtenName(root)}\`` : "this value";
    if (isShared(value)) report(at, name, mayBeDirect && isOuter(bindings.of(root)));
  };

  const next = origin === "promise" ? origin : "indirect";
  for (const node of nodes) {
    for (const target of writtenBy(node)) {
      const binding = bindings.of(target);
      if (target.type === "MemberExpression") reportValue(target, target.object, true);
      else if (isOuter(binding) && !binding?.constant) reportValue(target, target, true);
    }
    if (node.type !== "CallExpression") continue;
    const { callee, arguments: args } = node;
    const builtin = builtinCalled(node, bindings);
    if (builtin === "output") report(node, "the run's output", false);
    if (builtin === "Object.assign" && args[0]) reportValue(node, args[0], false);
    const sharedArguments = args.flatMap((argument, index) => (isShared(argument) ? [index] : []));
    if (callee.type === "MemberExpression") {
      const method = keyName(callee) ?? "";
      const isReleased =
        RELEASED_MUTATORS.has(method) && bindings.definitionOf(callee.object)?.type === "ArrayExpression";
      // A record may have its own function named `push`, for example.
      if (isReleased || (MUTATORS.test(method) && !bindings.fields.has(method)))
        reportValue(callee, callee.object, isReleased);
      if ((method === "test" || method === "exec") && isShared(callee.object)) {
        const pattern = bindings.definitionOf(callee.object);
        if (pattern?.type === "Literal" && /[gy]/.test(pattern.regex?.flags ?? "")) searches.add(callee);
      }
      const definition = bindings.methodOf(method);
      if (definition && isShared(callee.object)) enqueue(definition, [-1, ...sharedArguments], "indirect");
    } else if (isOuter(bindings.of(callee))) enqueue(bindings.definitionOf(callee), sharedArguments, next);
    for (const argument of args)
      if (isOuter(bindings.of(argument))) enqueue(bindings.definitionOf(argument), [], "indirect");
  }
}

/** Returns the expression that a variable's value is, or is a part of. */
function originOf({ id }: Binding, bindings: Bindings): Node | null | undefined {
  const declarator = bindings
    .pathTo(id)
    .find(
      (node) =>
        node.type === "VariableDeclarator" ||
        isFunction(node) ||
        node.type === "CatchClause" ||
        node.type === "AssignmentPattern",
    );
  if (declarator?.type !== "VariableDeclarator") return undefined;
  const loop = bindings.pathTo(declarator)[2];
  return declarator.init ?? (loop?.type === "ForOfStatement" ? loop.right : undefined);
}
