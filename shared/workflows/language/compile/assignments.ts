/** Compiles assignments and destructuring, in JavaScript's order: first the target, then the value, then the write. */
import type * as ast from "acorn";
import { type Eventual, after, iterate } from "../runtime/eventual.ts";
import {
  type Value,
  copyFields,
  created,
  describe,
  elementsOf,
  fault,
  isNullish,
  toNumber,
  toText,
} from "../runtime/values.ts";
import { type Node, keyName, positionOf } from "../syntax/tree.ts";
import { readMember, readerOf, writeMember } from "./classes.ts";
import { BINARY, EVALUATES_RIGHT_OPERAND, operatorFrom } from "./operators.ts";
import { type Closure, type Env, type Scope, type Variable, chain, chainBoth, variable } from "./scope.ts";

/** Evaluates a target, then `source`, and stores the value. */
type Binder = (source: Closure, env: Env) => Eventual<undefined>;
/** `initialise` gives a declared variable or a parameter its first value. `write` assigns to an existing one. */
type Mode = "initialise" | "write";

export function compileKey(node: ast.MemberExpression, scope: Scope): Closure {
  if (node.computed || node.property.type === "PrivateIdentifier")
    return scope.compiler.expression(node.property, scope);
  const name = keyName(node);
  return () => name;
}

function compileReference(node: Node, scope: Scope): Closure<{ read: Closure; write: Variable["write"] }> {
  if (node.type !== "MemberExpression") {
    const reference = variable(node as ast.Identifier, scope);
    return () => reference;
  }
  const at = positionOf(node);
  return chainBoth(
    scope.compiler.expression(node.object, scope),
    compileKey(node, scope),
    (self, key, { context }) => ({
      read: () => readMember(self, key, context),
      write: (value: Value): undefined => {
        context.at = at;
        writeMember(self, key, value, context);
      },
    }),
  );
}

export function compilePattern(node: Node, scope: Scope, mode: Mode): Binder {
  scope.compiler.nodes += 1;
  if (node.type === "AssignmentPattern") {
    const bind = compilePattern(node.left, scope, mode);
    const fallback = scope.compiler.expression(node.right, scope);
    return (source, env) =>
      bind(
        chain(source, (value) => (value === undefined ? fallback(env) : value)),
        env,
      );
  }
  if (node.type === "MemberExpression") {
    const reference = compileReference(node, scope);
    return (source, env) => after(reference(env), ({ write }) => chain(source, write)(env));
  }
  const store = compileStore(node, scope, mode);
  return (source, env) => after(source(env), (value) => store(value, env));
}

/** Compiles a variable or a destructuring pattern. */
export function compileStore(node: Node, scope: Scope, mode: Mode): (value: Value, env: Env) => Eventual<undefined> {
  if (node.type === "ArrayPattern") return compileElements(node.elements, scope, mode);
  if (node.type === "ObjectPattern") return compileFields(node, scope, mode);
  return variable(node as ast.Identifier, scope)[mode];
}

/** Compiles an array pattern or a parameter list. */
export function compileElements(
  elements: readonly (Node | null)[],
  scope: Scope,
  mode: Mode,
): (value: Value, env: Env) => Eventual<undefined> {
  scope.compiler.nodes += elements.length;
  const binders = elements.map(
    (node) => node && compilePattern(node.type === "RestElement" ? node.argument : node, scope, mode),
  );
  const restIndex = elements.findIndex((node) => node?.type === "RestElement");
  return (value, env) =>
    after(elementsOf(value, env.context, restIndex < 0 ? elements.length : Infinity), (items) =>
      iterate<never>(binders, (index) =>
        binders[index]?.(() => (index === restIndex ? created(items.slice(index), env.context) : items[index]), env),
      ),
    );
}

function compileFields(
  { properties }: ast.ObjectPattern,
  scope: Scope,
  mode: Mode,
): (value: Value, env: Env) => Eventual<undefined> {
  const fields = properties.map((node) => ({
    name: node.type === "Property" ? keyName(node) : undefined,
    computed:
      node.type === "Property" && keyName(node) === undefined ? scope.compiler.expression(node.key, scope) : undefined,
    bind: compilePattern(node.type === "Property" ? node.value : node.argument, scope, mode),
  }));
  const fixed = new Set(fields.flatMap(({ name }) => name ?? []));
  const hasComputed = fields.some(({ computed }) => computed);
  return (value, env) => {
    if (isNullish(value)) throw fault("L4010", `cannot destructure ${value}`);
    const { context } = env;
    const named = hasComputed ? new Set(fixed) : fixed;
    const rest = (): Eventual<Value> => {
      const record = created({}, context);
      return after(copyFields(record, value, context, named), () => record);
    };
    return iterate<never>(fields, (index) => {
      const { name, computed, bind } = fields[index] as (typeof fields)[number];
      if (computed === undefined)
        return bind(name === undefined ? rest : () => readerOf(name)(value, name, context), env);
      return after(computed(env), (key) => {
        const text = toText(key, context);
        named.add(text);
        return bind(() => readMember(value, text, context), env);
      });
    });
  };
}

export function compileAssignment(node: ast.AssignmentExpression, scope: Scope): Closure {
  const right = scope.compiler.expression(node.right, scope);
  if (node.left.type === "ArrayPattern" || node.left.type === "ObjectPattern") {
    const store = compileStore(node.left, scope, "write");
    return chain(right, (value, env) => after(store(value, env), () => value));
  }
  // The operator without its `=`, so it is empty for a plain assignment.
  const operator = node.operator.slice(0, -1);
  const needsRight = EVALUATES_RIGHT_OPERAND[operator];
  const combine = operator === "" || needsRight ? undefined : operatorFrom(BINARY, operator);
  return chain(compileReference(node.left, scope), ({ read, write }, env) => {
    const store = (value: Value): Value => {
      write(value, env);
      return value;
    };
    return after(operator === "" ? undefined : read(env), (current) => {
      if (needsRight && !needsRight(current)) return current;
      return after(right(env), (operand) => after(combine ? combine(current, operand, env.context) : operand, store));
    });
  });
}

export function compileUpdate({ argument, operator, prefix }: ast.UpdateExpression, scope: Scope): Closure {
  const change = operator === "++" ? 1 : -1;
  return chain(compileReference(argument, scope), ({ read, write }, env) =>
    after(read(env), (current) => {
      if (env.context.standard && typeof current !== "number")
        throw fault("L4018", `cannot use ${operator} on ${describe(current)}`);
      const before = toNumber(current, env.context);
      write(before + change, env);
      return prefix ? before + change : before;
    }),
  );
}
