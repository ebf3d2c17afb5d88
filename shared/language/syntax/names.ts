/** Resolves a workflow's names and reports misused variables and missing awaits (the L2xxx codes in `../codes.ts`). */
import type * as ast from "acorn";
import { branchesOf, checkCall, isStep } from "./calls.ts";
import {
  type Declaration,
  type FunctionNode,
  type Node,
  type Report,
  childrenOf,
  declarationsOf,
  isFunction,
  keyName,
  targetsOf,
} from "./tree.ts";

/** JavaScript globals that workflows lack, with the replacement to suggest. A key lists names separated by spaces. */
const HOST_GLOBALS = new Map(
  Object.entries({
    console: "`log`",
    JSON: "`json.parse` or `json.stringify`",
    Math: "`min`, `max`, `abs`, `floor`, `ceil`, `round` or `random`",
    "Date performance": "`now()`",
    "setTimeout setInterval setImmediate queueMicrotask": "`sleep` or `waitUntil`",
    "Object Reflect": "`keys`, `values`, `entries`, `has` or `merge`",
    Array: "an array literal or `range`",
    "Map Set WeakMap WeakSet": "a record or `unique`",
    "Number BigInt parseInt parseFloat isNaN isFinite": "`parseNumber` and comparisons",
    "String Symbol": "a template string",
    Boolean: "`!!value`",
    RegExp: "`contains`, `startsWith` or `split`",
    "Error TypeError RangeError": 'a record such as `{ message: "..." }`',
    "process globalThis global window": "`cotal.input`",
    "fetch require Buffer URL Intl crypto eval Function Proxy": "`cotal.call` with an endpoint that does the work",
    arguments: "a rest parameter, `...args`",
  }).flatMap(([names, replacement]) => names.split(" ").map((name) => [name, replacement] as const)),
);

const COTAL_MEMBERS = ["input", "output", "call", "post", "despawn", "exec", "diff", "land"];
const MUTATING_METHODS = new Set(["push", "pop", "shift", "unshift", "splice"]);

type Scope = {
  readonly variables: ReadonlyMap<string, Declaration>;
  readonly parent?: Scope;
  /** The innermost function, and the innermost that runs as a branch, such as an argument of `parallel`. */
  readonly function?: FunctionNode;
  readonly branch?: FunctionNode;
  /** Inside a `try` block, or a `catch` block that has a `finally`, of the innermost function. */
  readonly inTry?: boolean;
};

function resolve(name: string, innermost: Scope): { variable: Declaration; owner: Scope } | undefined {
  for (let owner: Scope | undefined = innermost; owner; owner = owner.parent) {
    const variable = owner.variables.get(name);
    if (variable) return { variable, owner };
  }
  return undefined;
}

/** Returns the children that may contain variables, which excludes field names and labels. */
function operandsOf(node: Node): Node[] {
  if (node.type === "MemberExpression" && !node.computed) return [node.object];
  if (node.type === "Property" && !node.computed) return [node.value];
  if (node.type === "LabeledStatement") return [node.body];
  // `new` is reported already, so `new Error(...)` needs no second error for `Error`.
  if (node.type === "NewExpression" && node.callee.type === "Identifier" && node.callee.name === "Error")
    return node.arguments;
  return /^(?:Break|Continue|Class|Import|Meta|ExportSpecifier|ExportAll)/.test(node.type) ? [] : childrenOf(node);
}

export class NameChecker {
  readonly #builtins: ReadonlyMap<string, unknown>;
  readonly #report: Report;
  readonly #branches = new Set<Node>();
  readonly #awaited = new Set<Node>();
  readonly #declared = new Set<Node>();

  constructor(builtins: ReadonlyMap<string, unknown>, report: Report) {
    this.#builtins = builtins;
    this.#report = report;
  }

  check(node: Node, outer: Scope = { variables: new Map() }): void {
    const scope = this.#enter(node, outer);
    this.#checkNode(node, scope);
    for (const child of operandsOf(node)) {
      if (node.type === "SwitchStatement" && child === node.discriminant) this.check(child, outer);
      else if (node.type === "TryStatement" && child !== (node.finalizer ?? node.handler))
        this.check(child, { ...scope, inTry: true });
      else this.check(child, scope);
    }
  }

  #enter(node: Node, parent: Scope): Scope {
    const declarations = declarationsOf(node);
    if (declarations.length === 0 && !isFunction(node)) return parent;
    for (const { id } of declarations) {
      this.#declared.add(id);
      if (this.#builtins.has(id.name)) this.#report("L2002", id, `\`${id.name}\` is a built-in name`);
    }
    const scope = {
      ...parent,
      parent,
      variables: new Map(declarations.map((variable) => [variable.id.name, variable])),
    };
    if (!isFunction(node)) return scope;
    return { ...scope, function: node, inTry: false, ...(this.#branches.has(node) && { branch: node }) };
  }

  #checkNode(node: Node, scope: Scope): void {
    switch (node.type) {
      case "Identifier":
        return this.#checkUse(node, scope);
      case "AssignmentExpression":
      case "ForOfStatement":
        return targetsOf(node.left).forEach((target) => this.#checkWrite(target, scope));
      case "UpdateExpression":
        return this.#checkWrite(node.argument, scope);
      case "UnaryExpression":
        // The parser replaces a misplaced `await`, which it has already reported, with `~`.
        return node.operator === "~" ? this.#markAwaited(node.argument) : undefined;
      case "AwaitExpression":
        return this.#markAwaited(node.argument);
      case "ArrowFunctionExpression":
        return this.#markAwaited(node.body);
      case "ReturnStatement":
        // Returning a call counts as awaiting it, except in a `try`, which in JavaScript would not see it reject.
        return scope.inTry ? undefined : this.#markAwaited(node.argument);
      case "CallExpression":
        return this.#checkCall(node, scope);
      case "MemberExpression": {
        const member = cotalMember(node, scope);
        if (member === undefined || COTAL_MEMBERS.includes(member)) return;
        return this.#report(
          "L2001",
          node.property,
          `\`cotal\` has no member \`${member}\``,
          `use one of: ${COTAL_MEMBERS.join(", ")}`,
        );
      }
      default:
    }
  }

  #checkUse(node: ast.Identifier, scope: Scope): void {
    const { name } = node;
    if (this.#declared.has(node) || this.#builtins.has(name)) return;
    const found = resolve(name, scope);
    if (found) {
      const early = found.owner.function === scope.function && node.start < found.variable.usableFrom;
      if (early) this.#report("L2004", node, `\`${name}\` is used before its declaration`);
    } else if (name === "Promise") {
      this.#report("L2011", node);
    } else if (HOST_GLOBALS.has(name)) {
      this.#report("L2012", node, `\`${name}\` is not available in a workflow`, `use ${HOST_GLOBALS.get(name)}`);
    } else if (name !== "cotal") {
      this.#report("L2001", node, `\`${name}\` is not defined`);
    }
  }

  #checkWrite(target: Node, scope: Scope): void {
    let root = target;
    while (root.type === "MemberExpression") root = root.object;
    if (root.type !== "Identifier") return;
    const found = resolve(root.name, scope);
    const isBuiltin = !found && (root.name === "cotal" || this.#builtins.has(root.name));
    if (root === target && (isBuiltin || found?.variable.constant)) {
      this.#report("L2003", target, `cannot assign to the constant \`${root.name}\``);
    } else if (isBuiltin) {
      this.#report("L2031", target, `\`${root.name}\` is frozen`);
    } else if (found && found.owner.branch !== scope.branch) {
      this.#report("L2032", target, `a branch cannot change \`${root.name}\`, which is declared outside it`);
    }
  }

  #markAwaited(node: Node | null | undefined): void {
    if (node?.type === "ConditionalExpression") {
      this.#markAwaited(node.consequent);
      this.#markAwaited(node.alternate);
    } else if (node?.type === "LogicalExpression") this.#markAwaited(node.right);
    else if (node?.type === "ChainExpression") this.#markAwaited(node.expression);
    else if (node) this.#awaited.add(node);
  }

  #checkCall(node: ast.CallExpression, scope: Scope): void {
    const { callee } = node;
    if (callee.type === "MemberExpression" && MUTATING_METHODS.has(keyName(callee) ?? "")) {
      // A record may have its own function named `push`, for example, so only known arrays are checked before the run.
      if (definitionOf(callee.object, scope)?.type === "ArrayExpression") this.#checkWrite(callee, scope);
    }
    if (!this.#awaited.has(node) && this.#isAsync(callee, scope)) this.#report("L2013", node);
    const builtin = this.#builtinName(callee, scope);
    if (builtin === undefined) return;
    checkCall(builtin, node, this.#report);
    for (const branch of branchesOf(builtin, node)) this.#branches.add(branch);
  }

  #isAsync(callee: Node, scope: Scope): boolean {
    const definition = definitionOf(callee, scope);
    if (!isFunction(definition)) return isStep(this.#builtinName(callee, scope));
    const { body } = definition;
    const last = body.type === "BlockStatement" ? body.body.at(-1) : body;
    const result = last?.type === "ReturnStatement" ? last.argument : last;
    return definition.async || (result?.type === "CallExpression" && isStep(this.#builtinName(result.callee, scope)));
  }

  #builtinName(callee: Node, scope: Scope): string | undefined {
    if (callee.type === "MemberExpression") return COTAL_MEMBERS.find((name) => name === cotalMember(callee, scope));
    return callee.type === "Identifier" && this.#builtins.has(callee.name) ? callee.name : undefined;
  }
}

function definitionOf(node: Node, scope: Scope): Node | null | undefined {
  return node.type === "Identifier" ? resolve(node.name, scope)?.variable.value : node;
}

function cotalMember(node: ast.MemberExpression, scope: Scope): string | undefined {
  const isCotal = node.object.type === "Identifier" && node.object.name === "cotal" && !resolve("cotal", scope);
  return isCotal ? keyName(node) : undefined;
}
