/** Lexical scopes. The compiler resolves each variable to a slot, so that running code never looks up a name. */
import type * as ast from "acorn";
import type { Eventual } from "../runtime/eventual.ts";
import { SIZE } from "../runtime/meter.ts";
import { type Context, type Value, fault, unsupported } from "../runtime/values.ts";
import { type FunctionNode, type Node, declarationsOf, positionOf, writtenName } from "../syntax/tree.ts";

const UNINITIALISED = Symbol("uninitialised");

/** The variables of one scope at run time. */
export type Env = {
  readonly slots: (Value | typeof UNINITIALISED)[];
  readonly parent: Env | undefined;
  readonly context: Context;
};

/** A compiled node. It holds no state, so all runs of a program share it. */
export type Closure<T = Value> = (env: Env) => Eventual<T>;

/** State for one compilation. The functions let the compiler's files call each other without import cycles. */
export type Compiler = {
  readonly source: string;
  readonly builtins: ReadonlyMap<string, Value>;
  /** The calls that are returned from inside `try` without `await`. */
  readonly returnedInTry: ReadonlySet<Node>;
  readonly expression: (node: Node, scope: Scope) => Closure;
  readonly function: (node: FunctionNode, scope: Scope) => (env: Env) => Value;
  /** The number of nodes compiled so far for the current statement. It determines the statement's cost (`metered`). */
  nodes: number;
};

export type Scope = {
  readonly compiler: Compiler;
  readonly names: readonly string[];
  readonly slots: ReadonlyMap<string, number>;
  readonly parent?: Scope;
};

export const sourceOf = (node: Node, { compiler }: Scope): string =>
  (positionOf(node).imported ?? compiler).source.slice(node.start, node.end);

export function childScope(node: Node, parent: Scope): Scope {
  const names = declarationsOf(node).map(({ id }) => id.name);
  parent.compiler.nodes += names.length;
  return { compiler: parent.compiler, names, slots: new Map(names.map((name, slot) => [name, slot])), parent };
}

export function createEnv({ names }: Scope, parent: Env, context: Context = parent.context): Env {
  return { slots: names.map(() => UNINITIALISED), parent, context };
}

/** Estimates the memory that a function keeps alive through its enclosing scopes, apart from the top level. */
export function capturedBytes({ names, parent }: Scope): number {
  return SIZE.object * 2 + (parent?.parent ? names.length * SIZE.element + capturedBytes(parent) : 0);
}

/** Compiles a node's contents in a new scope, if the node declares anything. */
export function withScope<T>(node: Node, outer: Scope, compile: (scope: Scope) => Closure<T>): Closure<T> {
  const scope = childScope(node, outer);
  if (scope.names.length === 0) return compile(outer);
  const body = compile(scope);
  return (env) => body(createEnv(scope, env));
}

export type Variable = {
  readonly read: (env: Env) => Value;
  readonly write: (value: Value, env: Env) => undefined;
  readonly initialise: (value: Value, env: Env) => undefined;
};

export const isDeclared = (name: string, { slots, parent }: Scope): boolean =>
  slots.has(name) || (parent !== undefined && isDeclared(name, parent));

export function variable(node: ast.Identifier, innermost: Scope): Variable {
  const { name } = node;
  let hops = 0;
  let scope = innermost;
  for (; scope.parent && !scope.slots.has(name); scope = scope.parent) hops += 1;
  const slot = scope.slots.get(name) as number;
  const declaringEnv = (env: Env): Env => {
    let declaring = env;
    for (let hop = 0; hop < hops; hop += 1) declaring = declaring.parent as Env;
    if (declaring.slots[slot] !== UNINITIALISED) return declaring;
    env.context.at = positionOf(node);
    throw fault("L2004", `\`${writtenName(node)}\` is used before its declaration`);
  };
  return {
    read: (env) => declaringEnv(env).slots[slot] as Value,
    write: (value, env) => {
      const declaring = declaringEnv(env);
      // `depth` tells concurrent branches apart, not lexical scopes.
      if (declaring.context.depth < env.context.depth) {
        throw unsupported("L2032", `a branch cannot change \`${writtenName(node)}\`, which is declared outside it`);
      }
      declaring.slots[slot] = value;
    },
    initialise: (value, env) => void (env.slots[slot] = value),
  };
}

/** Runs `first`, then passes its result to `next`. */
export function chain<T, R>(first: Closure<T>, next: (value: T, env: Env) => Eventual<R>): Closure<R> {
  return (env) => {
    const value = first(env);
    return value instanceof Promise ? value.then((settled) => next(settled, env)) : next(value, env);
  };
}

/** Like `chain`, for two operands. */
export function chainBoth<A, B, R>(
  first: Closure<A>,
  second: Closure<B>,
  next: (a: A, b: B, env: Env) => Eventual<R>,
): Closure<R> {
  return chain(first, (a, env) => {
    const b = second(env);
    return b instanceof Promise ? b.then((settled) => next(a, settled, env)) : next(a, b, env);
  });
}

type Metered<T> = (env: Env, argument?: Value) => Eventual<T>;

const NODES_PER_UNIT = 8;

/** Charges code to the run's computation budget in proportion to its size. It may yield to the event loop first. */
export function metered<T>(node: Node, { compiler }: Scope, compile: () => Metered<T>): Metered<T> {
  const outerNodes = compiler.nodes;
  compiler.nodes = 0;
  const body = compile();
  const units = 1 + Math.floor(compiler.nodes / NODES_PER_UNIT);
  compiler.nodes = outerNodes;
  const at = positionOf(node);
  return (env, argument) => {
    env.context.at = at;
    const pause = env.context.meter.tick(units);
    return pause ? pause.then(() => body(env, argument)) : body(env, argument);
  };
}
