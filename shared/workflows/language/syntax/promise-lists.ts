/** Finds the calls that make up the list of a `Promise.all` or one of its relatives. See `promises.ts`. */
import type * as ast from "acorn";
import { METHOD_NAMES } from "../library/members.ts";
import { asynchronyOf, builtinCalled } from "./async.ts";
import type { Binding, Bindings } from "./bindings.ts";
import {
  type FunctionNode,
  type Node,
  declarationsOf,
  isFunction,
  keyName,
  nodeAt,
  nodesIn,
  replaceNode,
  writtenBy,
} from "./tree.ts";

/** The built-in methods that change their receiver. */
export const MUTATORS =
  /^(?:push|pop|shift|unshift|splice|sort|reverse|fill|copyWithin|add|set|delete|clear|set(?:UTC)?(?:Time|FullYear|Month|Date|Hours|Minutes|Seconds|Milliseconds))$/;

/** How far these searches look, which keeps the time to check a program linear in its size. */
const MAX_STATEMENTS = 100;
const MAX_PARAMETERS = 8;

/** One expression, or a list and the function to call for each of its items. */
export type Source = [expression: Node] | [list: Node, callback: Node];

/** Returns undefined if the list has another form. Adds the constants that it had to look through to `moved`. */
export function sourcesOf(list: Node, bindings: Bindings, moved: Binding[]): Source[] | undefined {
  const binding = bindings.of(list);
  if (binding?.value && moved.length < MAX_STATEMENTS) {
    moved.push(binding);
    // `moveDeclarations` refuses a constant that has other uses.
    return binding.references.length > 1 ? [] : sourcesOf(binding.value, bindings, moved);
  }
  if (list.type === "ArrayExpression") {
    const parts = list.elements.map((element): Source[] | undefined => {
      if (element === null) return [];
      if (element.type === "SpreadElement") return sourcesOf(element.argument, bindings, moved);
      const constant = bindings.of(element);
      if (!constant?.value || !mayHoldPromise(element, bindings)) return [[element]];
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
export function moveDeclarations(constants: readonly Binding[], call: Node, bindings: Bindings): Binding | undefined {
  const remaining = new Map(constants.map((binding) => [binding.id as Node, binding]));
  const shared = constants.find(({ references }) => references.length > 1);
  if (shared || remaining.size === 0) return shared;
  const moved = new Set(constants.flatMap(({ value }) => nodesIn(value as Node)));
  const isFree = (node: Node): boolean =>
    bindings.parentOf(node) !== undefined && !moved.has(bindings.of(node)?.owner as Node);
  const freeNames = new Set(
    [...moved].flatMap((node) => (node.type === "Identifier" && isFree(node) ? [node.name] : [])),
  );
  const hidesNoName = (scope: Node): boolean => !declarationsOf(scope).some(({ id }) => freeNames.has(id.name));
  for (const earlier of statementsBefore(call, bindings, hidesNoName)) {
    if (earlier.type === "FunctionDeclaration" || earlier.type === "EmptyStatement") continue;
    const [only, other] = earlier.type === "VariableDeclaration" ? earlier.declarations : [];
    if (only === undefined || other) break;
    if (remaining.delete(only.id)) replaceNode(earlier, { type: "EmptyStatement" });
    else if (only.init && only.init.type !== "Literal") break;
    if (remaining.size === 0) break;
  }
  return [...remaining.values()][0];
}

/**
 * For `const jobs = [a()]; for (...) jobs.push(b()); await Promise.all(jobs)`, returns the expressions that go into the
 * array. They can wait to start inside `call` only if the statements that fill the array change nothing else.
 */
export function pushedExpressions(list: Node, call: Node, bindings: Bindings): Node[] | undefined {
  const binding = bindings.of(list);
  const initial = binding?.value;
  if (binding === undefined || initial?.type !== "ArrayExpression") return undefined;
  const statements = statementsBefore(call, bindings);
  const declared = statements.indexOf(bindings.pathTo(binding.id)[2] as Node);
  if (declared < 0) return undefined;
  const pushes = new Set<Node>();
  const expressions = [...initial.elements] as Node[];
  for (const reference of binding.references) {
    const [, member, push] = bindings.pathTo(reference);
    const name = member?.type === "MemberExpression" ? keyName(member) : undefined;
    if (reference === list || name === "length") continue;
    if (name !== "push" || push?.type !== "CallExpression" || push.callee !== member) return undefined;
    pushes.add(push);
    expressions.push(...push.arguments);
  }
  const between = statements
    .slice(0, declared + 1)
    .flatMap((statement) => nodesIn(statement, (node) => node !== initial && !pushes.has(node)));
  const isSound =
    between.filter((node) => pushes.has(node)).length === pushes.size &&
    between.every((node) => pushes.has(node) || !hasEffect(node, bindings)) &&
    expressions.every(
      (node) =>
        node &&
        !nodesIn(node).some((inner) => bindings.of(inner) === binding) &&
        node.type !== "SpreadElement" &&
        !mayHoldPromise(node, bindings),
    );
  return pushes.size > 0 && isSound ? expressions : undefined;
}

/**
 * For a parameter that only `call` uses, as in `withTimeout(promise, ms)`, returns each call of its function and the
 * argument's position. The arguments can wait to start inside `call` only if the function does nothing before it.
 */
export function callersOf(
  parameter: Binding,
  call: Node,
  bindings: Bindings,
): { sites: ast.CallExpression[]; index: number } | undefined {
  const fn = parameter.owner as FunctionNode;
  const index = fn.params.indexOf(parameter.id);
  const declaration = fn.type === "FunctionDeclaration" ? fn : bindings.parentOf(fn);
  const named = declaration && "id" in declaration && declaration.id ? bindings.of(declaration.id) : undefined;
  if (index < 0 || index >= MAX_PARAMETERS || parameter.references.length > 1 || named?.value !== fn) return undefined;
  const path = bindings.pathTo(call);
  const before = statementsBefore(call, bindings);
  const isFirst =
    path.slice(1, path.indexOf(fn)).every((parent, inner) => runsFirst(path[inner] as Node, parent)) &&
    before.length < MAX_STATEMENTS &&
    before.every(({ type }) => type === "EmptyStatement");
  const sites = named.references.flatMap((reference) => {
    const site = bindings.parentOf(reference);
    if (site?.type !== "CallExpression" || site.callee !== reference || site.arguments.length <= index) return [];
    const others = site.arguments.filter((_, position) => position !== index).flatMap((node) => nodesIn(node));
    return others.some((node) => node.type === "SpreadElement" || node.type === "AwaitExpression") ||
      site.arguments[index]?.type === "SpreadElement"
      ? []
      : [site];
  });
  return isFirst && sites.length === named.references.length ? { sites, index } : undefined;
}

/** Whether a constant holds the result of a step, or of any function that the program defines. */
function mayHoldPromise(node: Node, bindings: Bindings): boolean {
  const value = bindings.of(node)?.value;
  if (value?.type !== "CallExpression") return false;
  if (builtinCalled(value, bindings) !== undefined) return asynchronyOf(value, bindings) !== undefined;
  const method = value.callee.type === "MemberExpression" ? (keyName(value.callee) ?? "") : "";
  return !METHOD_NAMES.has(method) || bindings.fields.has(method);
}

/** Whether a node, apart from its children, may change a value, wait, or leave with the array's calls not started. */
function hasEffect(node: Node, bindings: Bindings): boolean {
  const parent = bindings.parentOf(node);
  // Each iteration has its own copy of the variables that a `for` declares.
  const isCounter = (target: Node): boolean => parent?.type === "ForStatement" && bindings.of(target)?.owner === parent;
  if (!writtenBy(node).every(isCounter)) return true;
  if (isFunction(node)) return parent?.type !== "CallExpression";
  if (node.type === "NewExpression") return bindings.globalName(node.callee) === undefined;
  if (node.type !== "CallExpression") return /^(?:AwaitExpression|ReturnStatement|ThrowStatement)$/.test(node.type);
  const { callee } = node;
  if (asynchronyOf(node, bindings) || bindings.globalName(callee) === "Object.assign") return true;
  if (callee.type !== "MemberExpression") return bindings.globalName(callee) === undefined;
  const method = keyName(callee);
  return method === undefined || MUTATORS.test(method) || bindings.fields.has(method);
}

/** Returns the statements that run directly before an expression, nearest first. `mayLeave` can stop at a scope. */
function statementsBefore(start: Node, bindings: Bindings, mayLeave: (scope: Node) => boolean = () => true): Node[] {
  let found: Node[] = [];
  for (let node = start, parent = bindings.parentOf(node); parent; node = parent, parent = bindings.parentOf(node)) {
    if (parent.type === "Program" || parent.type === "BlockStatement" || parent.type === "SwitchCase") {
      const statements: Node[] = parent.type === "SwitchCase" ? parent.consequent : parent.body;
      const end = statements.indexOf(node);
      found = found.concat(statements.slice(Math.max(0, end - MAX_STATEMENTS), end).reverse());
    }
    if (found.length >= MAX_STATEMENTS || !runsFirst(node, parent) || !mayLeave(parent)) break;
  }
  return found;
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
