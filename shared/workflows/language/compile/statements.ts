/** Compiles a workflow's statements to closures. */
import type * as ast from "acorn";
import { keysOf } from "../library/members.ts";
import { catchable, withFinally } from "../runtime/catching.ts";
import { type Eventual, after, iterate } from "../runtime/eventual.ts";
import {
  type Context,
  type Cursor,
  END,
  ProgramError,
  type Value,
  cursorOf,
  equals,
  isRecord,
} from "../runtime/values.ts";
import { type Node, positionOf } from "../syntax/tree.ts";
import { compilePattern, compileStore } from "./assignments.ts";
import { compileClass } from "./classes.ts";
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

type Jump = "break" | "continue" | `${"break" | "continue"} ${string}` | { readonly returned: Value };
/** Returns undefined to continue with the next statement. */
type Statement = Closure<Jump | undefined>;

const FOREVER = { length: Infinity };

const nothing = (): undefined => undefined;
const absorbBreak = (jump: Jump | undefined): Jump | undefined => (jump === "break" ? undefined : jump);
const absorbContinue =
  (labels: readonly string[]) =>
  (jump: Jump | undefined): Jump | undefined =>
    jump === "continue" || labels.some((label) => jump === `continue ${label}`) ? undefined : jump;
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

function compileStatement(node: Node, scope: Scope, labels: readonly string[] = []): Statement {
  switch (node.type) {
    case "ClassDeclaration":
      return chain(compileClass(node, scope, variable(node.id as ast.Identifier, scope).initialise), nothing);
    case "LabeledStatement": {
      const exit = `break ${node.label.name}`;
      return chain(compileStatement(node.body, scope, [...labels, node.label.name]), (jump) =>
        jump === exit ? undefined : jump,
      );
    }
    case "ImportDeclaration":
    case "DebuggerStatement":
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
    case "DoWhileStatement":
    case "ForStatement":
      return compileLoop(node, scope, labels);
    case "ForOfStatement":
    case "ForInStatement":
      return compileForEach(node, scope, labels);
    case "SwitchStatement":
      return compileSwitch(node, scope);
    case "TryStatement":
      return compileTry(node, scope);
    case "BreakStatement":
    case "ContinueStatement": {
      const kind = node.type === "BreakStatement" ? "break" : "continue";
      const jump: Jump = node.label ? `${kind} ${node.label.name}` : kind;
      return () => jump;
    }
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

function compileLoop(
  node: ast.ForStatement | ast.WhileStatement | ast.DoWhileStatement,
  outer: Scope,
  labels: readonly string[],
): Statement {
  const scope = childScope(node, outer);
  const { init, update } = node.type === "ForStatement" ? node : { init: null, update: null };
  const start = init ? compileStatement(init, scope) : nothing;
  const first = metered(node, scope, (): Statement => {
    // Charge each iteration for copying the loop variables (see `loop` below).
    scope.compiler.nodes += scope.names.length;
    const body = chain(compileStatement(node.body, scope), absorbContinue(labels));
    if (!node.test) return body;
    const test = compileExpression(node.test, scope);
    if (node.type === "DoWhileStatement")
      return sequence([body, chain(test, (again) => (again ? undefined : "break"))]);
    return chain(test, (again, env) => (again ? body(env) : "break"));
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

/** As in JavaScript, `for...in` skips a field that is deleted before its turn. */
function keyCursor(value: Value, context: Context): Cursor {
  const keys = keysOf(value, context).values();
  return () => {
    for (let next = keys.next(); !next.done; next = keys.next()) {
      if (!(isRecord(value) || Array.isArray(value)) || Object.hasOwn(value, next.value)) return next.value;
    }
    return END;
  };
}

function compileForEach(
  node: ast.ForOfStatement | ast.ForInStatement,
  outer: Scope,
  labels: readonly string[],
): Statement {
  const scope = childScope(node, outer);
  const declared = node.left.type === "VariableDeclaration" ? node.left.declarations[0]?.id : undefined;
  const list = compileExpression(node.right, scope);
  const iteration = metered(node, scope, () => {
    const bind = compilePattern(declared ?? node.left, scope, declared ? "initialise" : "write");
    const body = chain(compileStatement(node.body, scope), absorbContinue(labels));
    return (env, item: Value) =>
      after(
        bind(() => item, env),
        () => body(env),
      );
  });
  return (env) =>
    after(list(createEnv(scope, env)), (value) => {
      const next = (node.type === "ForOfStatement" ? cursorOf : keyCursor)(value, env.context);
      const visit = (item: Value | typeof END): Eventual<Jump | undefined> =>
        item === END ? "break" : iteration(createEnv(scope, env), item);
      const jump = iterate<Jump>(FOREVER, () => after(next(env.context), visit));
      return after(jump, absorbBreak);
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

function catching<T>(body: Closure<T>, handle: (error: ProgramError, env: Env) => Eventual<T>): Closure<T> {
  return (env) =>
    catchable(
      () => body(env),
      (error) => handle(error, env),
      env.context,
    );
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
  return (env) =>
    withFinally(
      () => body(env),
      () => cleanUp(env),
      env.context,
    );
}
