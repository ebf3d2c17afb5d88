/** Compiles functions and the program's top level. */
import type * as ast from "acorn";
import { LIMITS } from "../limits.ts";
import { type Eventual, after } from "../runtime/eventual.ts";
import { Halt } from "../runtime/meter.ts";
import { type Context, Fn, type Value } from "../runtime/values.ts";
import type { FunctionNode } from "../syntax/tree.ts";
import { compileElements } from "./assignments.ts";
import { Rejection, compileExpression } from "./expressions.ts";
import {
  type Closure,
  type Compiler,
  type Env,
  type Scope,
  capturedBytes,
  chain,
  childScope,
  createEnv,
  metered,
  sourceOf,
} from "./scope.ts";
import { compileBlock } from "./statements.ts";

/**
 * Every this many nested calls, execution continues in a microtask, which starts with an empty JavaScript stack. The
 * call depth limit therefore does not depend on the stack's size.
 */
const CALLS_PER_STACK = 16;

export type Main = (cotal: Value, context: Context) => Eventual<unknown>;

/** A program that has passed validation. */
export type Validated = Pick<Compiler, "source" | "builtins" | "returnedInTry"> & { readonly tree: ast.Program };

export function compileMain({ tree, ...validated }: Validated): Main {
  const compiler: Compiler = { ...validated, expression: compileExpression, function: compileFunction, nodes: 0 };
  const body = compileBlock(tree, { compiler, names: ["cotal"], slots: new Map([["cotal", 0]]) });
  return (cotal, context) => body({ slots: [cotal], parent: undefined, context });
}

function compileBody({ body }: FunctionNode, scope: Scope): Closure {
  if (body.type !== "BlockStatement") return compileExpression(body, scope);
  // A block yields an object if it ended with `return`.
  return chain(compileBlock(body, scope), (jump) => {
    const result = typeof jump === "object" ? jump.returned : undefined;
    if (result instanceof Rejection) throw result.error;
    return result;
  });
}

function compileFunction(node: FunctionNode, outer: Scope): (env: Env) => Value {
  const scope = childScope(node, outer);
  const invoke = metered(node, scope, () => {
    const bind = compileElements(node.params, scope, "initialise");
    const body = compileBody(node, scope);
    return (env, args) => after(bind(args, env), () => body(env));
  });
  const bindsOwnName = node.type === "FunctionExpression" && Boolean(node.id);
  const source = sourceOf(node, outer);
  const thisSlot = scope.slots.get("this");
  const firstOptional = node.params.findIndex(({ type }) => type === "AssignmentPattern" || type === "RestElement");
  const plainTraits = { length: firstOptional < 0 ? node.params.length : firstOptional };
  const bytes = capturedBytes(outer);
  return (parent) => {
    parent.context.meter.allocate(bytes);
    const callOn = (receiver: Value, args: Value[], context: Context): Eventual<Value> => {
      const { at, calls } = context;
      if (calls >= LIMITS.callDepth) throw new Halt("L4101", `more than ${LIMITS.callDepth} calls are nested`);
      context.calls = calls + 1;
      const env = createEnv(scope, parent, context);
      // `declarationsOf` lists a function expression's own name first.
      if (bindsOwnName) env.slots[0] = self;
      if (thisSlot !== undefined) env.slots[thisSlot] = receiver;
      const result =
        context.calls % CALLS_PER_STACK === 0 ? Promise.resolve().then(() => invoke(env, args)) : invoke(env, args);
      return after(result, (value) => {
        context.calls = calls;
        // Restores the caller's source position, which errors and journal entries report.
        context.at = at;
        return value;
      });
    };
    const traits = thisSlot === undefined ? plainTraits : { ...plainTraits, callOn };
    const self: Fn = new Fn((args, context) => callOn(undefined, args, context), source, traits);
    return self;
  };
}
