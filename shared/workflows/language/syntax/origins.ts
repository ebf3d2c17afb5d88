/** Estimates where a value comes from. The estimate can be wrong in both directions, so it may only decide warnings. */
import type * as ast from "acorn";
import { asynchronyOf } from "./async.ts";
import type { Binding, Bindings } from "./bindings.ts";
import { type FunctionNode, type Node, isFunction, keyName, nodesIn } from "./tree.ts";

/** How many expressions one question follows, and all questions about a program. These bound the time of a check. */
const MAX_ORIGINS = 100;
const MAX_TOTAL = 50_000;

const STORING_METHODS = /^(?:push|unshift|splice|add|set)$/;
const READING_METHODS =
  /^(?:get|at|pop|shift|find|findLast|filter|slice|concat|flat|values|entries|toReversed|toSorted)$/;
const READING_FUNCTIONS = /^(?:(?:Object\.)?(?:values|entries)|Object\.(?:freeze|fromEntries)|Array\.from|Map|Set)$/;

const callOf = (callee: Node): Node => ({ type: "CallExpression", callee }) as Node;

/** A collection is not told apart from its elements, and the order of statements is ignored. */
export class Origins {
  readonly #bindings: Bindings;
  readonly #sources = new Map<Node | Binding, readonly Node[]>();
  readonly #results = new Map<Node, readonly Node[]>();
  #followed = 0;

  constructor(bindings: Bindings) {
    this.#bindings = bindings;
  }

  /** Whether calling the value may return a promise in JavaScript. */
  mayBeAsync(value: Node): boolean {
    const returnedCallees = (node: Node): Node[] =>
      this.#resultsOf(node).flatMap((result) => (result.type === "CallExpression" ? [result.callee] : []));
    return this.#follow(value, (node) => (isFunction(node) ? returnedCallees(node) : this.#sourcesOf(node))).some(
      (node) => node.type !== "MemberExpression" && asynchronyOf(callOf(node), this.#bindings) !== undefined,
    );
  }

  /** Whether the value may be a record or an instance to which the program has given a method with this name. */
  mayHaveOwnMethod(value: Node, name: string): boolean {
    if (this.#followed > MAX_TOTAL) return false;
    const bindings = this.#bindings;
    const holders = (bindings.fields.get(name) ?? []).slice(0, MAX_ORIGINS).flatMap((field) => {
      if (!isFunction(bindings.definitionOf(field))) return [];
      const parent = bindings.parentOf(field);
      if (parent?.type === "AssignmentExpression" && parent.left.type === "MemberExpression")
        return bindings.definitionOf(parent.left.object) ?? [];
      return bindings.pathTo(field).find(({ type }) => /^(?:ObjectExpression|Class[DE])/.test(type)) ?? [];
    });
    this.#followed += holders.length;
    const ownerOf = (node: Node): Node | null | undefined => {
      if (node.type === "NewExpression") return node.callee;
      return "superClass" in node ? node.superClass : undefined;
    };
    const next = (node: Node): readonly Node[] => {
      const owner = ownerOf(node);
      if (owner) return [owner];
      return node.type === "ArrayExpression" || node.type === "ObjectExpression" ? [] : this.#sourcesOf(node);
    };
    const isHolder = (node: Node): boolean =>
      holders.includes(node) || (holders.length > 0 && (node.type === "ThisExpression" || node.type === "Super"));
    return this.#follow(value, next).some(isHolder);
  }

  #follow(start: Node, next: (node: Node) => readonly Node[]): Node[] {
    if (this.#followed > MAX_TOTAL) return [start];
    const found = new Set([start]);
    for (const node of found) for (const source of next(node).slice(0, MAX_ORIGINS - found.size)) found.add(source);
    this.#followed += found.size - 1;
    return [...found];
  }

  #sourcesOf(node: Node): readonly Node[] {
    const binding = node.type === "Identifier" ? this.#bindings.of(node) : undefined;
    const sources = this.#sources.get(binding ?? node) ?? (binding ? this.#valuesOf(binding) : this.#partsOf(node));
    this.#sources.set(binding ?? node, sources);
    return sources;
  }

  #partsOf(node: Node): readonly Node[] {
    switch (node.type) {
      case "ArrayExpression":
        return node.elements.filter((element) => element !== null);
      case "ObjectExpression":
        return node.properties.map((property) => (property.type === "Property" ? property.value : property));
      case "SpreadElement":
      case "AwaitExpression":
        return [node.argument];
      case "ChainExpression":
        return [node.expression];
      case "ConditionalExpression":
        return [node.consequent, node.alternate];
      case "LogicalExpression":
        return [node.left, node.right];
      case "MemberExpression":
        return this.#valuesOfMember(node);
      case "CallExpression":
      case "NewExpression":
        return this.#valuesOfCall(node);
      default:
        return [];
    }
  }

  #valuesOfMember(node: ast.MemberExpression): readonly Node[] {
    const name = keyName(node);
    if (name === undefined || /^\d+$/.test(name)) return [node.object];
    if (this.#bindings.globalName(node) !== undefined) return [];
    const fields = (this.#bindings.fields.get(name) ?? []).slice(0, MAX_ORIGINS);
    const record = this.#bindings.definitionOf(node.object);
    // A constant's literal cannot have the fields that are written in other literals and classes.
    const mayBeOwn = (field: Node): boolean => {
      const parent = this.#bindings.parentOf(field);
      return parent?.type === "AssignmentExpression" || (!!parent && this.#bindings.parentOf(parent) === record);
    };
    const isLiteral =
      record?.type === "ArrayExpression" ||
      (record?.type === "ObjectExpression" && record.properties.every(({ type }) => type === "Property"));
    return isLiteral ? fields.filter(mayBeOwn) : fields;
  }

  #valuesOfCall({ callee, arguments: args }: ast.CallExpression | ast.NewExpression): readonly Node[] {
    if (READING_FUNCTIONS.test(this.#bindings.globalName(callee) ?? "")) return args;
    if (callee.type !== "MemberExpression") return this.#resultsOf(this.#bindings.definitionOf(callee));
    const method = keyName(callee) ?? "";
    if (READING_METHODS.test(method)) return [callee.object];
    return this.#resultsOf(method === "map" ? args[0] : this.#bindings.methodOf(method));
  }

  #resultsOf(fn: Node | undefined): readonly Node[] {
    if (!isFunction(fn)) return [];
    if (fn.body.type !== "BlockStatement") return [fn.body];
    const results =
      this.#results.get(fn) ??
      nodesIn(fn.body, (node) => !isFunction(node))
        .flatMap((node) => (node.type === "ReturnStatement" && node.argument) || [])
        .slice(0, MAX_ORIGINS);
    this.#results.set(fn, results);
    return results;
  }

  #valuesOf({ id, value, references }: Binding): Node[] {
    const uses = [id, ...references];
    return [...(value ? [value] : []), ...uses.flatMap((use) => [...this.#writtenTo(use), ...this.#storedIn(use)])];
  }

  /** Returns what is given to a variable or pattern at this place, if the place is a declaration or an assignment. */
  #writtenTo(target: Node): readonly Node[] {
    const parent = this.#bindings.parentOf(target);
    if (isFunction(parent)) return this.#argumentsOf(parent, (parent.params as Node[]).indexOf(target));
    switch (parent?.type) {
      case "VariableDeclarator":
        return parent.id !== target ? [] : parent.init ? [parent.init] : this.#writtenTo(parent);
      case "AssignmentExpression":
      case "ForOfStatement":
        return parent.left === target ? [parent.right] : [];
      case "AssignmentPattern":
        return parent.left === target ? [parent.right, ...this.#writtenTo(parent)] : [];
      case "Property": {
        if (this.#bindings.parentOf(parent)?.type !== "ObjectPattern") return [];
        return (this.#bindings.fields.get(keyName(parent) ?? "") ?? []).slice(0, MAX_ORIGINS);
      }
      case "VariableDeclaration":
      case "ArrayPattern":
      case "RestElement":
        return this.#writtenTo(parent);
      default:
        return [];
    }
  }

  /** Returns what this use of a collection puts into it. */
  #storedIn(use: Node): readonly Node[] {
    const member = this.#bindings.parentOf(use);
    if (member?.type !== "MemberExpression" || member.object !== use) return [];
    const parent = this.#bindings.parentOf(member);
    if (parent?.type !== "CallExpression") return this.#writtenTo(member);
    return parent.callee === member && STORING_METHODS.test(keyName(member) ?? "") ? parent.arguments : [];
  }

  #argumentsOf(fn: FunctionNode, index: number): readonly Node[] {
    if (index < 0) return [];
    const parent = this.#bindings.parentOf(fn);
    const id = parent?.type === "VariableDeclarator" ? parent.id : fn.id;
    const references = ((id && this.#bindings.of(id)?.references) ?? []).slice(0, MAX_ORIGINS);
    return [fn, ...references].flatMap((use): Node[] => {
      const call = this.#bindings.parentOf(use);
      if (call?.type !== "CallExpression") return [];
      if (call.callee === use)
        return call.arguments.slice(index, fn.params[index]?.type === "RestElement" ? undefined : index + 1);
      // A method such as `forEach` passes its receiver's elements to a callback.
      return index === 0 && call.callee.type === "MemberExpression" ? [call.callee.object] : [];
    });
  }
}
