/**
 * Compiles a workflow's expressions to closures. Every call finishes before its caller continues, so `await` needs no
 * code of its own. A closure returns a value or a promise; `chain` and `after` wait only if it is a promise.
 */
import type * as ast from "acorn";
import { truncate } from "../diagnostics.ts";
import { join } from "../library/arrays.ts";
import { getMember, methodOf } from "../library/members.ts";
import { after, iterate } from "../runtime/eventual.ts";
import {
  type Context,
  type Value,
  type ValueRecord,
  appendAll,
  callable,
  copyFields,
  created,
  elementsOf,
  isNullish,
  setField,
  toText,
} from "../runtime/values.ts";
import { type Node, keyName, positionOf } from "../syntax/tree.ts";
import { compileAssignment, compileKey, compileUpdate } from "./assignments.ts";
import { BINARY, EVALUATES_RIGHT_OPERAND, UNARY, operatorFrom } from "./operators.ts";
import { type Closure, type Scope, chain, chainBoth, variable } from "./scope.ts";

/** Passed along the rest of an optional chain after `?.` has met null or undefined. */
const SKIPPED: Value = Object.freeze({});

const constant =
  (value: Value): Closure =>
  () =>
    value;

export function compileExpression(node: Node, scope: Scope): Closure {
  const { compiler } = scope;
  // A statement's metered cost depends on its number of nodes.
  compiler.nodes += 1;
  switch (node.type) {
    case "Literal":
      return constant(node.value as Value);
    case "Identifier":
      return compiler.builtins.has(node.name) ? constant(compiler.builtins.get(node.name)) : variable(node, scope).read;
    case "TemplateLiteral":
      return compileTemplate(node, scope);
    case "ArrayExpression":
      return chain(compileList(node.elements as Node[], scope), (items, env) => created(items, env.context));
    case "ObjectExpression":
      return compileRecord(node, scope);
    case "MemberExpression":
      return compileMember(node, scope, getMember);
    case "CallExpression":
      return compileCall(node, scope);
    case "ChainExpression":
      return endChain(compileExpression(node.expression, scope));
    case "AwaitExpression":
      return compileExpression(node.argument, scope);
    case "ArrowFunctionExpression":
    case "FunctionExpression":
      return compiler.function(node, scope);
    case "AssignmentExpression":
      return compileAssignment(node, scope);
    case "UpdateExpression":
      return compileUpdate(node, scope);
    default:
      return compileOperation(node, scope);
  }
}

function compileOperation(node: Node, scope: Scope): Closure {
  const compile = (operand: Node): Closure => compileExpression(operand, scope);
  const at = positionOf(node);
  switch (node.type) {
    case "UnaryExpression": {
      const operate = operatorFrom(UNARY, node.operator);
      return chain(compile(node.argument), (value, { context }) => {
        context.at = at;
        return operate(value, context);
      });
    }
    case "BinaryExpression": {
      const operate = operatorFrom(BINARY, node.operator);
      return chainBoth(compile(node.left), compile(node.right), (left, right, { context }) => {
        context.at = at;
        return operate(left, right, context);
      });
    }
    case "LogicalExpression": {
      const needsRight = operatorFrom(EVALUATES_RIGHT_OPERAND, node.operator);
      const right = compile(node.right);
      return chain(compile(node.left), (left, env) => (needsRight(left) ? right(env) : left));
    }
    case "ConditionalExpression": {
      const consequent = compile(node.consequent);
      const alternate = compile(node.alternate);
      return chain(compile(node.test), (test, env) => (test ? consequent(env) : alternate(env)));
    }
    default:
      throw new Error(`cannot compile ${node.type}`);
  }
}

/** Evaluates the nodes from left to right, and adds each value to a new container. */
function compileContainer<T>(
  nodes: readonly Node[],
  scope: Scope,
  create: (context: Context) => T,
  add: (container: T, value: Value, index: number, context: Context) => unknown,
): Closure<T> {
  const operands = nodes.map((node) => compileExpression(node.type === "SpreadElement" ? node.argument : node, scope));
  const positions = nodes.map(positionOf);
  return (env) => {
    const { context } = env;
    const container = create(context);
    const done = iterate(operands, (index) =>
      after(operands[index]?.(env), (value): undefined => {
        context.at = positions[index] ?? context.at;
        add(container, value, index, context);
      }),
    );
    return after(done, () => container);
  };
}

function compileList(nodes: readonly Node[], scope: Scope): Closure<Value[]> {
  const spreads = nodes.map(({ type }) => type === "SpreadElement");
  return compileContainer<Value[]>(
    nodes,
    scope,
    () => [],
    (items, value, index, context) =>
      spreads[index] ? appendAll(items, elementsOf(value, context), context) : items.push(value),
  );
}

function compileRecord({ properties }: ast.ObjectExpression, scope: Scope): Closure {
  const keys = properties.map((node) => (node.type === "Property" ? keyName(node) : undefined));
  const nodes = properties.map((node) => (node.type === "Property" ? node.value : node));
  return compileContainer<ValueRecord>(
    nodes,
    scope,
    (context) => created({}, context),
    (record, value, index, context) => {
      const key = keys[index];
      return key === undefined ? copyFields(record, value, context) : setField(record, key, value, context);
    },
  );
}

function compileTemplate({ quasis, expressions }: ast.TemplateLiteral, scope: Scope): Closure {
  const texts = quasis.map(({ value }) => value.cooked);
  const parts = compileContainer<Value[]>(
    expressions,
    scope,
    () => [texts[0]],
    (list, value, index, context) => list.push(toText(value, context), texts[index + 1]),
  );
  return chain(parts, (list, env) => join(list, [""], env.context));
}

const endChain = (links: Closure): Closure => chain(links, (value) => (value === SKIPPED ? undefined : value));

function compileMember(node: ast.MemberExpression, scope: Scope, read: typeof getMember): Closure {
  const key = compileKey(node, scope);
  const at = positionOf(node.property);
  const { optional } = node;
  return chain(compileExpression(node.object, scope), (self, env) => {
    if (self === SKIPPED || (optional && isNullish(self))) return SKIPPED;
    return after(key(env), (name) => {
      env.context.at = at;
      return read(self, name, env.context);
    });
  });
}

function compileCallee(node: Node, scope: Scope): Closure {
  if (node.type === "ChainExpression") return endChain(compileCallee(node.expression, scope));
  if (node.type !== "MemberExpression") return compileExpression(node, scope);
  return compileMember(node, scope, (self, key, context) => methodOf(self, key) ?? getMember(self, key, context));
}

function compileCall(node: ast.CallExpression, scope: Scope): Closure {
  const { callee, optional } = node;
  const args = compileList(node.arguments, scope);
  const at = positionOf(node);
  const name = `\`${truncate(scope.compiler.source.slice(callee.start, callee.end), 60)}\``;
  return chain(compileCallee(callee, scope), (target, env) => {
    if (target === SKIPPED || (optional && isNullish(target))) return SKIPPED;
    return after(args(env), (values) => {
      env.context.at = at;
      return callable(target, name).call(values, env.context);
    });
  });
}
