/** Decides which calls would return a promise in JavaScript, and whether the program waits for them. */
import type { Program } from "acorn";
import type { Bindings } from "./bindings.ts";
import { type FunctionNode, type Node, isFunction, keyName } from "./tree.ts";

/** Starts the names of the functions that `promises.ts` calls instead of `Promise`. No program can write them. */
export const INTRINSIC = "%";

/** How many functions that only return another call are followed. */
const MAX_WRAPPERS = 4;

/** Returns the built-in function that a node calls: `sleep`, `call` for `cotal.call`, or `Object.keys`. */
export function builtinCalled(node: Node | null | undefined, bindings: Bindings): string | undefined {
  const name = node?.type === "CallExpression" ? bindings.globalName(node.callee) : undefined;
  // `call` alone is not a built-in name.
  return name === undefined || bindings.steps.cotalMembers.includes(name) ? undefined : name.replace(/^cotal\./, "");
}

/** `likely` is for what earlier releases accepted without `await`, and so can only be a warning. */
export type Asynchrony = "certain" | "likely" | undefined;

export function asynchronyOf(node: Node | null | undefined, bindings: Bindings, wrappers = 0): Asynchrony {
  if (node?.type !== "CallExpression" || wrappers > MAX_WRAPPERS) return undefined;
  const builtin = builtinCalled(node, bindings);
  if (builtin === `${INTRINSIC}then` || builtin === `${INTRINSIC}finally`)
    return asynchronyOf((node.arguments[0] as FunctionNode).body, bindings, wrappers) ?? "likely";
  if (builtin !== undefined) {
    const isStep = builtin.startsWith(INTRINSIC) || (bindings.steps.isStep(builtin) && builtin !== "defer");
    return isStep ? "certain" : undefined;
  }
  const ofFunction = (definition: Node | undefined): Asynchrony => {
    if (!isFunction(definition)) return undefined;
    if (definition.async) return "certain";
    const last = definition.body.type === "BlockStatement" ? definition.body.body.at(-1) : definition.body;
    const result = last?.type === "ReturnStatement" ? last.argument : last;
    const asynchrony = asynchronyOf(result, bindings, wrappers + 1);
    return asynchrony && builtinCalled(result, bindings) === undefined ? "likely" : asynchrony;
  };
  if (node.callee.type !== "MemberExpression") return ofFunction(bindings.definitionOf(node.callee));
  return ofFunction(bindings.methodOf(keyName(node.callee))) && "likely";
}

/** Returns the node that receives an expression's value, and its child that the value comes from. */
export function receiverOf(node: Node, bindings: Bindings): readonly [receiver: Node | undefined, operand: Node] {
  const parent = bindings.parentOf(node);
  const passesOn =
    (parent?.type === "ConditionalExpression" && parent.test !== node) ||
    (parent?.type === "LogicalExpression" && parent.right === node) ||
    (parent?.type === "SequenceExpression" && parent.expressions.at(-1) === node) ||
    parent?.type === "ChainExpression" ||
    builtinCalled(parent, bindings) === `${INTRINSIC}resolve`;
  return parent && passesOn ? receiverOf(parent, bindings) : [parent, node];
}

/** Whether a node is in a `try` block, or a `catch` block that has a `finally`, of its innermost function. */
export function isInTry(node: Node, bindings: Bindings): boolean {
  const path = bindings.pathTo(node);
  const end = path.findIndex(isFunction);
  return path
    .slice(0, end < 0 ? undefined : end)
    .some((outer, index) => outer.type === "TryStatement" && path[index - 1] !== (outer.finalizer ?? outer.handler));
}

/** Returns the expression after which nothing runs, such as `main()` at the end of a file. As in Node, it needs no `await`. */
export function finalExpression({ body }: Program): Node | undefined {
  const last = body.findLast(({ type }) => type !== "FunctionDeclaration" && type !== "EmptyStatement");
  const expression = last?.type === "ExpressionStatement" ? last.expression : undefined;
  return expression?.type === "UnaryExpression" && expression.operator === "void" ? expression.argument : expression;
}
