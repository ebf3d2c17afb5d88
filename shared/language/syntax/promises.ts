/**
 * Rewrites the uses of promises as calls of the functions in `../engine/promises.ts`. A promise is never a value: every
 * call finishes before its caller continues. Calls that must run concurrently are therefore wrapped in functions, which
 * a scope runs as branches.
 *
 * | Source | Becomes |
 * | --- | --- |
 * | `Promise.all([a(), ...items.map(f)])` | `%all([() => a()], [items, f])` |
 * | `a().then(f, g)`, `a().catch(g)` | `%then(() => a(), f, g)` |
 * | `new Promise((resolve) => setTimeout(resolve, 5))` | `%promise((resolve) => %setTimeout(resolve, 5))` |
 */
import type * as ast from "acorn";
import { INTRINSIC, asynchronyOf } from "./async.ts";
import type { Binding, Bindings } from "./bindings.ts";
import {
  type Node,
  type Report,
  declarationsOf,
  identifierAt,
  isFunction,
  keyName,
  nodeAt,
  nodesIn,
  replaceNode,
} from "./tree.ts";

export const COMBINATORS = ["all", "allSettled", "race", "any"];

const ownCode = (node: Node): Node[] => (isFunction(node) ? [] : nodesIn(node, (inner) => !isFunction(inner)));

export function lowerPromises(bindings: Bindings, error: Report): void {
  const become = (node: Node, name: string, args: readonly Node[]): void =>
    replaceNode(node, {
      type: "CallExpression",
      callee: identifierAt(node, INTRINSIC + name),
      arguments: args,
      optional: false,
    });
  // The operands of a refused form are dropped, so that its calls are not also reported as not awaited.
  const refuse = (node: Node, at: Node, message: string, fix: string): void => {
    error("L2011", at, message, fix);
    replaceNode(node, { type: "Literal", value: null });
  };
  const defer = (node: Node): Node => {
    const waiting = ownCode(node).find(({ type }) => type === "AwaitExpression");
    if (waiting) {
      const fix = "await the value in an earlier statement; to run it concurrently, move it into an async function";
      error("L2011", waiting, "JavaScript would finish this `await` before the promise exists", fix);
    }
    return nodeAt(node, { type: "ArrowFunctionExpression", params: [], body: node });
  };

  const lowerCombinator = (call: ast.CallExpression, name: string): void => {
    const [list, extra] = call.arguments;
    const moved: Binding[] = [];
    const sources = list && !extra ? sourcesOf(list, bindings, moved) : undefined;
    if (sources === undefined) {
      const fix = `write \`await Promise.${name}(items.map(async (item) => ...))\`, or list the calls: \`Promise.${name}([a(), b()])\``;
      return refuse(call, list ?? call, `\`Promise.${name}\` needs one array literal, \`map\` or \`Array.from\``, fix);
    }
    const stranded = moveDeclarations(moved, call, bindings);
    if (stranded) {
      const message = `a promise is kept in a variable that is not used only by the \`Promise.${name}\` directly after it`;
      return refuse(call, stranded.id, message, `write the call inside \`Promise.${name}(...)\``);
    }
    const elementsOf = (source: Source): Node[] => (source.length === 1 ? [defer(source[0])] : source);
    become(
      call,
      name,
      sources.map((source) => nodeAt(source[0], { type: "ArrayExpression", elements: elementsOf(source) })),
    );
  };

  const lowerChain = (call: ast.CallExpression, { object }: ast.MemberExpression, method: string | undefined): void => {
    if (object.type !== "CallExpression" || (method !== "then" && method !== "catch" && method !== "finally")) return;
    // The result of an ordinary function may be a record with its own `catch` or `finally`.
    if (bindings.fields.has(method) && asynchronyOf(object, bindings) !== "certain") return;
    const skipped = method === "catch" ? [nodeAt(call, { type: "Literal", value: null })] : [];
    become(call, method === "finally" ? method : "then", [defer(object), ...skipped, ...call.arguments]);
  };

  const lowerTimer = (node: ast.NewExpression): void => {
    const [executor] = node.arguments;
    const body = isFunction(executor) ? executor.body : undefined;
    const only = body?.type === "BlockStatement" && body.body.length === 1 ? body.body[0] : body;
    const call =
      only?.type === "ExpressionStatement" ? only.expression : only?.type === "ReturnStatement" ? only.argument : only;
    if (call?.type !== "CallExpression" || bindings.globalName(call.callee) !== "setTimeout") {
      const fix = "write an async function that awaits its steps and returns the result";
      return refuse(node, node, "`new Promise` can only wrap one call of `setTimeout`", fix);
    }
    replaceNode(call.callee, { type: "Identifier", name: `${INTRINSIC}setTimeout` });
    become(node, "promise", node.arguments);
  };

  const lower = (node: Node): void => {
    if (node.type === "NewExpression" && bindings.globalName(node.callee) === "Promise") return lowerTimer(node);
    if (node.type !== "CallExpression" || node.callee.type !== "MemberExpression") return;
    const method = keyName(node.callee) ?? "";
    if (bindings.globalName(node.callee.object) !== "Promise") lowerChain(node, node.callee, method);
    else if (COMBINATORS.includes(method)) lowerCombinator(node, method);
    else if (method === "resolve" || method === "reject") become(node, method, node.arguments);
  };

  // Operands come before the calls that use them, and earlier statements before later ones.
  const timers = bindings.nodes.filter(({ type }) => type === "NewExpression");
  timers.forEach(lower);
  const calls = bindings.nodes.filter(({ type }) => type === "CallExpression").reverse();
  calls.sort((a, b) => a.end - b.end).forEach(lower);
}

/** One expression, or a list and the function to call for each of its items. */
type Source = [expression: Node] | [list: Node, callback: Node];

/** Returns undefined if the list has another form. Adds the constants that it had to look through to `moved`. */
function sourcesOf(list: Node, bindings: Bindings, moved: Binding[]): Source[] | undefined {
  const binding = bindings.of(list);
  if (binding?.value && !moved.includes(binding)) {
    // An empty array is filled later, with promises that have already run one after another.
    if (binding.value.type === "ArrayExpression" && binding.value.elements.length === 0) return undefined;
    moved.push(binding);
    return sourcesOf(binding.value, bindings, moved);
  }
  if (list.type === "ArrayExpression") {
    const parts = list.elements.map((element): Source[] | undefined => {
      if (element === null) return [];
      if (element.type === "SpreadElement") return sourcesOf(element.argument, bindings, moved);
      const constant = bindings.of(element);
      if (!constant?.value || !asynchronyOf(constant.value, bindings)) return [[element]];
      moved.push(constant);
      return [[constant.value]];
    });
    return parts.every((part) => part !== undefined) ? parts.flat() : undefined;
  }
  if (list.type !== "CallExpression" || list.arguments.some(({ type }) => type === "SpreadElement")) return undefined;
  const { callee } = list;
  const [first, second, third] = list.arguments;
  if (bindings.globalName(callee) === "Array.from" && first && second && !third)
    return [[nodeAt(list, { ...list, arguments: [first] }), second]];
  if (bindings.globalName(callee) === "map" && first && second && !third) return [[first, second]];
  return callee.type === "MemberExpression" && keyName(callee) === "map" && first && !second
    ? [[callee.object, first]]
    : undefined;
}

/**
 * Removes the declarations of constants whose values now start inside `call`. That keeps the program's meaning only if
 * nothing runs in between and nothing else uses them. Returns a constant for which this does not hold.
 */
function moveDeclarations(constants: readonly Binding[], call: Node, bindings: Bindings): Binding | undefined {
  const remaining = new Map(constants.map((binding) => [binding.id as Node, binding]));
  const shared = constants.find(({ references }) => references.length > 1);
  if (shared || remaining.size === 0) return shared;
  const usesOwnName = (scope: Node): boolean => {
    const names = new Set(declarationsOf(scope).map(({ id }) => id.name));
    return constants.some(({ value }) =>
      nodesIn(value as Node).some((node) => node.type === "Identifier" && names.has(node.name)),
    );
  };
  for (let node = call, parent = bindings.parentOf(node); parent; node = parent, parent = bindings.parentOf(node)) {
    if (parent.type === "Program" || parent.type === "BlockStatement" || parent.type === "SwitchCase") {
      const statements: Node[] = parent.type === "SwitchCase" ? parent.consequent : parent.body;
      for (const earlier of statements.slice(0, statements.indexOf(node)).reverse()) {
        if (earlier.type === "FunctionDeclaration" || earlier.type === "EmptyStatement") continue;
        const [only, other] = earlier.type === "VariableDeclaration" ? earlier.declarations : [];
        if (only === undefined || other) return [...remaining.values()][0];
        if (remaining.delete(only.id)) replaceNode(earlier, { type: "EmptyStatement" });
        else if (only.init && only.init.type !== "Literal") return [...remaining.values()][0];
        if (remaining.size === 0) return undefined;
      }
    }
    if (!runsFirst(node, parent) || usesOwnName(parent)) break;
  }
  return [...remaining.values()][0];
}

/** Whether a node evaluates its child exactly once, before anything else that has an effect. */
function runsFirst(child: Node, node: Node): boolean {
  switch (node.type) {
    case "AwaitExpression":
    case "ExpressionStatement":
    case "ReturnStatement":
    case "BlockStatement":
      return true;
    case "VariableDeclarator":
      return node.init === child;
    case "VariableDeclaration":
      return node.declarations[0] === child;
    case "AssignmentExpression":
      return node.operator === "=" && node.right === child && node.left.type !== "MemberExpression";
    case "MemberExpression":
      return node.object === child;
    case "CallExpression":
      return (
        node.callee === child ||
        (node.arguments[0] === child && !nodesIn(node.callee).some(({ type }) => type === "CallExpression"))
      );
    case "ForOfStatement":
      return node.right === child;
    case "TryStatement":
      return node.block === child;
    default:
      return false;
  }
}
