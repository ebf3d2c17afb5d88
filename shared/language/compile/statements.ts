/** Compiles a workflow's statements to closures. */
import type * as ast from "acorn";
import { type Eventual, after, iterate, recover } from "../runtime/eventual.ts";
import { ProgramError, type Value, elementsOf, equals, isRecord } from "../runtime/values.ts";
import { type Node, positionOf } from "../syntax/tree.ts";
import { compilePattern, compileStore } from "./assignments.ts";
import { compileExpression } from "./expressions.ts";
import {
  type Closure,
  type Env,
  type Scope,
  chain,
  childScope,
  createEnv,
  metered,
  variable,
  withScope,
} from "./scope.ts";

type Jump = "break" | "continue" | { readonly returned: Value };
/** Returns undefined to continue with the next statement. */
type Statement = Closure<Jump | undefined>;

const FOREVER = { length: Infinity };
/** What catching an exception costs in the run's computation budget. A simple statement costs 1. */
const EXCEPTION_UNITS = 16;

const nothing = (): undefined => undefined;
const absorbBreak = (jump: Jump | undefined): Jump | undefined => (jump === "break" ? undefined : jump);
const absorbContinue = (jump: Jump | undefined): Jump | undefined => (jump === "continue" ? undefined : jump);
const optional = (node: Node | null | undefined, scope: Scope): Closure =>
  node ? compileExpression(node, scope) : nothing;

function sequence(statements: readonly Statement[]): Statement {
  if (statements.length <= 1) return statements[0] ?? nothing;
  return (env) => iterate(statements, (index) => statements[index]?.(env));
}

export function compileBlock(node: ast.BlockStatement | ast.Program, outer: Scope): Statement {
  return withScope(node, outer, (scope) =>
    sequence([...hoistFunctions(node.body, scope), ...compileAll(node.body, scope)]),
  );
}

function compileAll(nodes: readonly Node[], scope: Scope): Statement[] {
  return nodes.map((node) => metered(node, scope, () => compileStatement(node, scope)));
}

function hoistFunctions(nodes: readonly Node[], scope: Scope): Statement[] {
  return nodes.flatMap((node) =>
    node.type === "FunctionDeclaration" && node.id
      ? [chain(scope.compiler.function(node, scope), variable(node.id, scope).initialise)]
      : [],
  );
}

function compileStatement(node: Node, scope: Scope): Statement {
  switch (node.type) {
    case "EmptyStatement":
    case "FunctionDeclaration":
      return nothing;
    case "BlockStatement":
      return compileBlock(node, scope);
    case "VariableDeclaration":
      return sequence(
        node.declarations.map(({ id, init }) => chain(optional(init, scope), compileStore(id, scope, "initialise"))),
      );
    case "IfStatement": {
      const consequent = compileStatement(node.consequent, scope);
      const alternate = node.alternate ? compileStatement(node.alternate, scope) : nothing;
      return chain(compileExpression(node.test, scope), (test, env) => (test ? consequent(env) : alternate(env)));
    }
    case "WhileStatement":
    case "ForStatement":
      return compileLoop(node, scope);
    case "ForOfStatement":
      return compileForOf(node, scope);
    case "SwitchStatement":
      return compileSwitch(node, scope);
    case "TryStatement":
      return compileTry(node, scope);
    case "BreakStatement":
      return () => "break";
    case "ContinueStatement":
      return () => "continue";
    case "ReturnStatement":
      return chain(optional(node.argument, scope), (returned) => ({ returned }));
    case "ThrowStatement":
      return chain(compileExpression(node.argument, scope), (value, env) => {
        env.context.at = positionOf(node);
        throw new ProgramError(value);
      });
    default:
      return chain(compileExpression(node.type === "ExpressionStatement" ? node.expression : node, scope), nothing);
  }
}

function compileLoop(node: ast.ForStatement | ast.WhileStatement, outer: Scope): Statement {
  const scope = childScope(node, outer);
  const { init, update } = node.type === "ForStatement" ? node : { init: null, update: null };
  const start = init ? compileStatement(init, scope) : nothing;
  const first = metered(node, scope, (): Statement => {
    // Charge each iteration for copying the loop variables (see `loop` below).
    scope.compiler.nodes += scope.names.length;
    const body = chain(compileStatement(node.body, scope), absorbContinue);
    return node.test ? chain(compileExpression(node.test, scope), (test, env) => (test ? body(env) : "break")) : body;
  });
  const later = update ? sequence([...compileAll([update], scope), first]) : first;
  const loop = chain(start, (_done, initial) => {
    let env = initial;
    return iterate(FOREVER, (count) => {
      // Each iteration has its own copy of the loop variables, which closures can capture.
      env = { slots: env.slots.slice(), parent: env.parent, context: env.context };
      return count === 0 ? first(env) : later(env);
    });
  });
  return (env) => after(loop(createEnv(scope, env)), absorbBreak);
}

function compileForOf(node: ast.ForOfStatement, outer: Scope): Statement {
  const scope = childScope(node, outer);
  const declared = node.left.type === "VariableDeclaration" ? node.left.declarations[0]?.id : undefined;
  const list = compileExpression(node.right, scope);
  const iteration = metered(node, scope, () => {
    const bind = compilePattern(declared ?? node.left, scope, declared ? "initialise" : "write");
    const body = chain(compileStatement(node.body, scope), absorbContinue);
    return (env, item: Value) =>
      after(
        bind(() => item, env),
        () => body(env),
      );
  });
  return (env) =>
    after(list(createEnv(scope, env)), (value) => {
      const items = elementsOf(value, env.context);
      return after(
        iterate(items, (index) => iteration(createEnv(scope, env), items[index])),
        absorbBreak,
      );
    });
}

function compileSwitch(node: ast.SwitchStatement, outer: Scope): Statement {
  const scope = childScope(node, outer);
  const hoist = sequence(
    hoistFunctions(
      node.cases.flatMap(({ consequent }) => consequent),
      scope,
    ),
  );
  const tests = node.cases.map(({ test }) => (test ? compileExpression(test, scope) : undefined));
  const bodies = node.cases.map(({ consequent }) => sequence(compileAll(consequent, scope)));
  const fallback = tests.includes(undefined) ? tests.indexOf(undefined) : tests.length;
  const findCase = (value: Value, env: Env): Eventual<number | undefined> =>
    iterate<number>(tests, (index) => {
      const test = tests[index];
      return test && after(test(env), (candidate) => (equals(value, candidate, env.context) ? index : undefined));
    });
  return chain(compileExpression(node.discriminant, outer), (value, parent) => {
    const env = createEnv(scope, parent);
    const found = after(hoist(env), () => findCase(value, env));
    return after(found, (index) => after(sequence(bodies.slice(index ?? fallback))(env), absorbBreak));
  });
}

/** Runs `handle` if the body throws something that a program may catch. A `Halt` or a cancellation passes through. */
function catching<T>(body: Closure<T>, handle: (error: ProgramError, env: Env) => Eventual<T>): Closure<T> {
  return (env) => {
    const { context } = env;
    const { calls } = context;
    return recover(
      () => body(env),
      (thrown) => {
        if (!(thrown instanceof ProgramError)) throw thrown;
        thrown.at ??= context.at;
        // Restore the call depth to what it was when the body began.
        context.calls = calls;
        context.meter.spend(EXCEPTION_UNITS);
        // The engine's error messages are not charged to the run's memory when they are created. The program can now
        // keep this one, so charge it here.
        const message = isRecord(thrown.value) ? thrown.value["message"] : undefined;
        if (typeof message === "string") context.meter.allocateString(message.length);
        return handle(thrown, env);
      },
    );
  };
}

function compileTry({ block, handler, finalizer }: ast.TryStatement, outer: Scope): Statement {
  let body = compileBlock(block, outer);
  if (handler) {
    const scope = childScope(handler, outer);
    const store = handler.param ? compileStore(handler.param, scope, "initialise") : nothing;
    const handle = compileBlock(handler.body, scope);
    body = catching(body, ({ value }, parent) => {
      const env = createEnv(scope, parent);
      return after(store(value, env), () => handle(env));
    });
  }
  if (!finalizer) return body;
  const cleanUp = compileBlock(finalizer, outer);
  return chain(
    catching<Jump | ProgramError | undefined>(body, (error) => error),
    (outcome, env) =>
      after(cleanUp(env), (jump) => {
        if (jump !== undefined) return jump;
        if (outcome instanceof ProgramError) throw outcome;
        return outcome;
      }),
  );
}
