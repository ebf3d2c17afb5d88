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
import { type Source, callersOf, moveDeclarations, pushedExpressions, sourcesOf } from "./promise-lists.ts";
import {
  type Node,
  type Report,
  identifierAt,
  isFunction,
  keyName,
  nodeAt,
  nodesIn,
  replaceNode,
  writtenName,
} from "./tree.ts";

const COMBINATORS = ["all", "allSettled", "race", "any"];

const ownCode = (node: Node): Node[] => (isFunction(node) ? [] : nodesIn(node, (inner) => !isFunction(inner)));

function isOptional(node: Node): boolean {
  if (node.type !== "CallExpression" && node.type !== "MemberExpression") return false;
  return node.optional || isOptional(node.type === "CallExpression" ? node.callee : node.object);
}

/** A call of `Promise.all` or a relative. */
export type PromiseScope = {
  readonly name: string;
  readonly call: Node;
  /** A function that runs in several branches is listed twice. */
  readonly branches: readonly Node[];
  /** The functions that callers pass to a parameter in the list. */
  readonly passed: readonly Node[];
};

export function lowerPromises(bindings: Bindings, error: Report): PromiseScope[] {
  const scopes: PromiseScope[] = [];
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
    const pushed = list && !extra ? pushedExpressions(list, call, bindings) : undefined;
    if (list && pushed) {
      const branches = pushed.map((node) => {
        const branch = defer({ ...node });
        replaceNode(node, { type: "ArrayExpression", elements: [branch] });
        return branch;
      });
      scopes.push({ name, call, branches, passed: [] });
      return become(call, name, [nodeAt(list, { type: "SpreadElement", argument: list })]);
    }
    const moved: Binding[] = [];
    const sources = list && !extra ? sourcesOf(list, bindings, moved) : undefined;
    if (sources === undefined) {
      const fix = `write \`await Promise.${name}(items.map(async (item) => ...))\`, or list the calls: \`Promise.${name}([a(), b()])\``;
      return refuse(call, list ?? call, `\`Promise.${name}\` needs one array literal, \`map\` or \`Array.from\``, fix);
    }
    const stranded = moveDeclarations(moved, call, bindings);
    if (stranded) {
      const message = `\`${writtenName(stranded.id)}\` may hold promises, so only \`Promise.${name}\` may use it, with no other work in between`;
      const fix = `start the calls there: \`await Promise.${name}(items.map(async (item) => ...))\` or \`Promise.${name}([a(), b()])\``;
      return refuse(call, stranded.id, message, fix);
    }
    const passed: Node[] = [];
    const branchOf = (element: Node): Node => {
      const binding = bindings.of(element);
      if (element.type !== "Identifier" || !isFunction(binding?.owner)) return defer(element);
      const callers = callersOf(binding, call, bindings);
      if (callers) {
        const { sites, index } = callers;
        for (const site of sites)
          passed.push((site.arguments[index] = defer(site.arguments[index] as Node) as ast.Expression));
        return element;
      }
      if (name !== "all") {
        const fix = "pass a function, as in `withTimeout(() => turn(...))`, and call it in this list";
        error("L2011", element, "this parameter cannot hold a promise, because its call has already finished", fix);
      }
      return defer(element);
    };
    const lists = sources.map((source): Source => (source.length === 1 ? [branchOf(source[0])] : source));
    const branches = lists.flatMap(([first, callback]) => (callback ? [callback, callback] : [first]));
    scopes.push({ name, call, branches, passed });
    become(
      call,
      name,
      lists.map((elements) => nodeAt(elements[0], { type: "ArrayExpression", elements })),
    );
  };

  const lowerChain = (call: ast.CallExpression, { object }: ast.MemberExpression, method: string | undefined): void => {
    if (object.type !== "CallExpression" || (method !== "then" && method !== "catch" && method !== "finally")) return;
    // `?.` would also skip the handler.
    if (isOptional(object)) return;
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
  return scopes;
}
