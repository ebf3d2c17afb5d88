/** Finds the declaration of each name in a syntax tree, and answers questions about what a node refers to. */
import type * as ast from "acorn";
import { OWN_STEPS, type StepTable } from "../library/step-table.ts";
import { type Declaration, type Node, childrenOf, declarationsOf, isFunction, keyName, writtenBy } from "./tree.ts";

export type Binding = Declaration & {
  /** The node whose scope holds the variable. */
  readonly owner: Node;
  readonly references: ast.Identifier[];
  assigned: boolean;
};

type Scope = { readonly variables: ReadonlyMap<string, Binding>; readonly parent: Scope | undefined };

/** Returns the children that may contain variables, which excludes field names and labels. */
function operandsOf(node: Node): Node[] {
  if (node.type === "MemberExpression" && !node.computed) return [node.object];
  if ("key" in node && "computed" in node && !node.computed) return node.value ? [node.value] : [];
  if (node.type === "LabeledStatement") return [node.body];
  if (node.type === "ExportNamedDeclaration") return node.declaration ? [node.declaration] : [];
  return /^(?:Break|Continue|Import|Meta|ExportAll|TS)/.test(node.type) ? [] : childrenOf(node);
}

export class Bindings {
  /** Every node except field names and labels, parents first. */
  readonly nodes: Node[] = [];
  /** The values that the program gives to fields and methods, by their name. */
  readonly fields = new Map<string, Node[]>();
  /** The steps that built-in names can refer to. */
  readonly steps: StepTable;
  readonly #bindings = new Map<Node, Binding>();
  readonly #parents = new Map<Node, Node>();

  constructor(tree: Node, steps = OWN_STEPS) {
    this.steps = steps;
    this.#visit(tree, undefined);
    for (const target of this.nodes.flatMap(writtenBy)) {
      const binding = this.of(target);
      if (binding) binding.assigned = true;
    }
  }

  /** Returns the variable that an identifier declares or uses. A built-in name has none. */
  of(node: Node): Binding | undefined {
    return this.#bindings.get(node);
  }

  parentOf(node: Node): Node | undefined {
    return this.#parents.get(node);
  }

  /** Returns a node and the nodes that contain it, innermost first. */
  pathTo(node: Node): Node[] {
    const path = [];
    for (let next: Node | undefined = node; next; next = this.parentOf(next)) path.push(next);
    return path;
  }

  functionOf(node: Node): Node | undefined {
    return this.pathTo(node).find(isFunction);
  }

  /** Returns the value of a constant or a declared function, and any other expression itself. */
  definitionOf(node: Node): Node | undefined {
    return node.type === "Identifier" ? (this.of(node)?.value ?? undefined) : node;
  }

  /** Returns the value of the only field or method that the program defines with this name. */
  methodOf(name: string | undefined): Node | undefined {
    const [only, other] = this.fields.get(name ?? "") ?? [];
    return only && !other ? this.definitionOf(only) : undefined;
  }

  /** Returns a name such as `sleep` or `cotal.call`, if a node is one that the program does not declare. */
  globalName(node: Node): string | undefined {
    if (node.type === "Identifier") return this.of(node) ? undefined : node.name;
    if (node.type !== "MemberExpression" || node.object.type !== "Identifier" || this.of(node.object)) return undefined;
    const member = keyName(node);
    return member === undefined ? undefined : `${node.object.name}.${member}`;
  }

  #visit(node: Node, outer: Scope | undefined): void {
    this.nodes.push(node);
    const variables = new Map<string, Binding>();
    for (const declaration of declarationsOf(node)) {
      const binding = { ...declaration, owner: node, references: [], assigned: false };
      variables.set(declaration.id.name, binding);
      this.#bindings.set(declaration.id, binding);
    }
    const scope = variables.size > 0 ? { variables, parent: outer } : outer;
    if (node.type === "Identifier" && !this.of(node)) this.#resolve(node, node.name, scope);
    else if (node.type === "ThisExpression") this.#resolve(node, "this", scope);
    this.#noteField(node);
    for (const child of operandsOf(node)) {
      this.#parents.set(child, node);
      this.#visit(child, node.type === "SwitchStatement" && child === node.discriminant ? outer : scope);
    }
  }

  #resolve(node: Node, name: string, innermost: Scope | undefined): void {
    let scope = innermost;
    while (scope && !scope.variables.has(name)) scope = scope.parent;
    const binding = scope?.variables.get(name);
    if (binding === undefined) return;
    this.#bindings.set(node, binding);
    if (node.type === "Identifier") binding.references.push(node);
  }

  #noteField(node: Node): void {
    const note = (name: string | undefined, value: Node): void => {
      if (name === undefined) return;
      if (!this.fields.has(name)) this.fields.set(name, []);
      this.fields.get(name)?.push(value);
    };
    if (node.type === "AssignmentExpression" && node.left.type === "MemberExpression")
      note(keyName(node.left), node.right);
    else if (node.type === "PropertyDefinition") note(keyName(node), isFunction(node.value) ? node.value.body : node);
    else if (node.type === "MethodDefinition") note(keyName(node), node.value);
    else if (node.type === "Property" && this.parentOf(node)?.type === "ObjectExpression")
      note(keyName(node), node.value);
  }
}
