/**
 * Compiles a workflow's expressions to closures. Every call finishes before its caller continues, so `await` needs no
 * code of its own. A closure returns a value or a promise; `chain` and `after` wait only if it is a promise.
 */
import type * as ast from "acorn";
import { truncate } from "../diagnostics.ts";
import { join } from "../library/arrays.ts";
import { deleteMember, setMember } from "../library/members.ts";
import { createRegExp } from "../library/regexps.ts";
import { catchable } from "../runtime/catching.ts";
import { type Eventual, after, iterate } from "../runtime/eventual.ts";
import { applyConversion, concatenate, construct, invoke, toOperand } from "../runtime/operators.ts";
import {
  type Context,
  Fn,
  type Primitive,
  type ProgramError,
  type Value,
  type ValueRecord,
  appendAll,
  copyFields,
  created,
  defineGetter,
  elementsOf,
  getters,
  isNullish,
  setField,
  toText,
} from "../runtime/values.ts";
import { type Node, keyName, positionOf } from "../syntax/tree.ts";
import { compileAssignment, compileKey, compileUpdate } from "./assignments.ts";
import {
  PrivateName,
  compileClass,
  compileSuper,
  compileThis,
  type readMember,
  readMethod,
  readerOf,
} from "./classes.ts";
import { BINARY, EVALUATES_RIGHT_OPERAND, UNARY, operatorFrom } from "./operators.ts";
import { type Closure, type Scope, chain, chainBoth, isDeclared, sourceOf, variable } from "./scope.ts";

/**
 * The failure of a call that is returned from inside `try` without `await`. It travels as the returned value, past that
 * `try`, and is thrown when the function returns.
 */
export class Rejection extends Fn {
  readonly error: ProgramError;

  constructor(error: ProgramError) {
    super(() => undefined);
    this.error = error;
  }
}

/** Passed along the rest of an optional chain after `?.` has met null or undefined. */
const SKIPPED: Value = Object.freeze({});

const constant =
  (value: Value): Closure =>
  () =>
    value;

const compileRegExp =
  ({ pattern, flags }: NonNullable<ast.Literal["regex"]>): Closure =>
  (env) =>
    createRegExp(pattern, flags, env.context);

export function compileExpression(node: Node, scope: Scope): Closure {
  const { compiler } = scope;
  // A statement's metered cost depends on its number of nodes.
  compiler.nodes += 1;
  switch (node.type) {
    case "Literal":
      return node.regex ? compileRegExp(node.regex) : constant(node.value as Value);
    case "Identifier":
      return isDeclared(node.name, scope) ? variable(node, scope).read : constant(compiler.builtins.get(node.name));
    // As the target of an assignment, `super.name` means `this.name`.
    case "Super":
    case "ThisExpression":
      return compileThis(node, scope);
    case "PrivateIdentifier":
      return constant(new PrivateName(node.name));
    case "ClassExpression":
      return compileClass(node, scope);
    case "NewExpression":
      return compileNew(node, scope);
    case "SequenceExpression":
      return chain(compileList(node.expressions, scope), (values) => values.at(-1));
    case "TemplateLiteral":
      return compileTemplate(node, scope);
    case "ArrayExpression":
      return chain(compileList(node.elements as Node[], scope), (items, env) => created(items, env.context));
    case "ObjectExpression":
      return compileRecord(node, scope);
    case "MemberExpression":
      return compileMember(node, scope, readerOf(keyName(node)));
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
      if (node.operator === "delete") return compileDelete(node.argument, scope);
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
  convert?: (value: Value, context: Context) => Eventual<Value>,
): Closure<T> {
  const operands = nodes.map((node) => {
    const operand = compileExpression(node.type === "SpreadElement" ? node.argument : node, scope);
    return convert ? chain(operand, (value, env) => convert(value, env.context)) : operand;
  });
  const positions = nodes.map(positionOf);
  return (env) => {
    const { context } = env;
    const container = create(context);
    const done = iterate(operands, (index) =>
      after(operands[index]?.(env), (value): Eventual<undefined> => {
        context.at = positions[index] ?? context.at;
        const added = add(container, value, index, context);
        if (added instanceof Promise) return added.then(() => undefined);
        return context.meter.isDue() ? context.meter.pause("last").then(() => undefined) : undefined;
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
      spreads[index]
        ? after(elementsOf(value, context), (elements) => appendAll(items, elements, context))
        : items.push(value),
  );
}

function compileRecord({ properties }: ast.ObjectExpression, scope: Scope): Closure {
  // A computed key is an operand of its own, just before its value.
  const operands = properties.flatMap(
    (node): { node: Node; role: "spread" | "key" | "value" | "getter"; name?: string | undefined }[] => {
      if (node.type !== "Property") return [{ node, role: "spread" }];
      const value = { node: node.value, role: node.kind === "get" ? "getter" : "value", name: keyName(node) } as const;
      return value.name === undefined ? [{ node: node.key, role: "key" }, value] : [value];
    },
  );
  const build = compileContainer<{ record: ValueRecord; key?: Value }>(
    operands.map(({ node }) => node),
    scope,
    (context) => ({ record: created({}, context) }),
    (state, value, index, context) => {
      const { role, name } = operands[index] as (typeof operands)[number];
      const { record, key } = state;
      if (role === "spread") return copyFields(record, value, context);
      if (role === "key") state.key = value;
      else if (role === "getter") defineGetter(record, name ?? toText(key, context), value as Fn, context);
      else if (name === undefined && !getters.has(record)) setMember(record, key, value, context);
      else setField(record, name ?? toText(key, context), value, context);
      return undefined;
    },
  );
  return chain(build, ({ record }) => record);
}

function compileTemplate({ quasis, expressions }: ast.TemplateLiteral, scope: Scope): Closure {
  const texts = quasis.map(({ value }) => value.cooked);
  const parts = compileContainer<Primitive[]>(
    expressions,
    scope,
    () => [texts[0]],
    (list, value, index, context) =>
      list.push(context.legacy ? toText(value, context) : toOperand(value, context), texts[index + 1]),
    (value, context) => applyConversion(value, "string", context),
  );
  // `join` charges what earlier releases did.
  return chain(parts, (list, { context }) => (context.legacy ? join(list, [""], context) : concatenate(list, context)));
}

function compileDelete(node: Node, scope: Scope): Closure {
  const target = node.type === "ChainExpression" ? node.expression : node;
  return chain(
    target.type === "MemberExpression" ? compileMember(target, scope, deleteMember) : compileExpression(node, scope),
    () => true,
  );
}

const endChain = (links: Closure): Closure => chain(links, (value) => (value === SKIPPED ? undefined : value));

function compileMember(node: ast.MemberExpression, scope: Scope, read: typeof readMember): Closure {
  const key = compileKey(node, scope);
  if (node.object.type === "Super") return compileSuper(node, scope, key);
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
  if (node.type === "Super") return compileSuper(node, scope);
  return node.type === "MemberExpression" ? compileMember(node, scope, readMethod) : compileExpression(node, scope);
}

const calleeName = (node: Node, scope: Scope): string => `\`${truncate(sourceOf(node, scope), 60)}\``;

function compileCall(node: ast.CallExpression, scope: Scope): Closure {
  const { callee, optional } = node;
  const args = compileList(node.arguments, scope);
  const at = positionOf(node);
  const name = calleeName(callee, scope);
  const failsLater = scope.compiler.returnedInTry.has(node);
  return chain(compileCallee(callee, scope), (target, env) => {
    if (target === SKIPPED || (optional && isNullish(target))) return SKIPPED;
    return after(args(env), (values) => {
      const { context } = env;
      context.at = at;
      if (!failsLater) return invoke(target, name, values, context);
      return catchable(
        () => invoke(target, name, values, context),
        (error) => new Rejection(error),
        context,
      );
    });
  });
}

function compileNew(node: ast.NewExpression, scope: Scope): Closure {
  const name = calleeName(node.callee, scope);
  const at = positionOf(node);
  return chainBoth(
    compileExpression(node.callee, scope),
    compileList(node.arguments, scope),
    (target, args, { context }) => {
      context.at = at;
      return construct(target, name, args, context);
    },
  );
}
