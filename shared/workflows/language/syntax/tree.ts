/** Helpers for reading Acorn's syntax tree. */
import type * as ast from "acorn";
import type { Code } from "../codes.ts";
import type { Position } from "../diagnostics.ts";

export type Node = ast.AnyNode;
export type FunctionNode = Extract<Node, { params: unknown }>;
/** Reports a problem at `node`. `message` and `fix` replace the default texts for `code`. */
export type Report = (code: Code, node: Node, message?: string, fix?: string, callee?: string) => void;
export type Reporter = { readonly error: Report; readonly warning: Report };

export type Declaration = {
  readonly id: ast.Identifier;
  readonly constant: boolean;
  /** The offset before which the variable is certainly uninitialised. */
  readonly usableFrom: number;
  /** The initial value of a function or a plain constant. */
  readonly value?: Node | null | undefined;
};

export const START: Position = { line: 1, column: 0 };
export const positionOf = (node: Node): Position => node.loc?.start ?? START;
export const isFunction = (node: Node | null | undefined): node is FunctionNode => !!node && "params" in node;

const isNode = (value: unknown): value is Node => typeof value === "object" && value !== null && "type" in value;

export function childrenOf(node: Node): Node[] {
  const children: Node[] = [];
  for (const value of Object.values(node) as unknown[]) {
    if (isNode(value)) children.push(value);
    else if (Array.isArray(value)) for (const item of value) if (isNode(item)) children.push(item);
  }
  return children;
}

/** Returns a node and everything in it, parents first. It does not look inside nodes that `enter` rejects. */
export function nodesIn(root: Node, enter: (node: Node) => boolean = () => true): Node[] {
  const nodes = [root];
  for (const node of nodes) if (node === root || enter(node)) for (const child of childrenOf(node)) nodes.push(child);
  return nodes;
}

/** Changes a node in place, so that whatever refers to it sees the replacement. It keeps its position. */
export function replaceNode(node: Node, replacement: object): void {
  const fields = { ...replacement, start: node.start, end: node.end, loc: node.loc };
  for (const key of Object.keys(node)) Reflect.deleteProperty(node, key);
  Object.assign(node, fields);
}

/** Creates a node at the position of another. */
export const nodeAt = ({ start, end, loc }: Node, fields: object): Node => ({ start, end, loc, ...fields }) as Node;
export const identifierAt = (at: Node, name: string): Node => nodeAt(at, { type: "Identifier", name });

export function declarationAt(at: Node, kind: "const" | "let", id: Node, init: Node | null): Node {
  const declarations = [nodeAt(at, { type: "VariableDeclarator", id, init })];
  return nodeAt(at, { type: "VariableDeclaration", kind, declarations });
}

/** Returns a variable's name as it was written. Linking adds `#` and a number to the top-level names of each file. */
export const writtenName = ({ name }: { readonly name: string }): string => name.replace(/#.*/, "");

/** Returns the name of a property or member, unless it is computed at run time. */
export function keyName(node: Extract<Node, { computed: boolean }>): string | undefined {
  const key = node.type === "MemberExpression" ? node.property : node.key;
  if (key.type === "PrivateIdentifier") return `#${writtenName(key)}`;
  if (key.type === "Literal") return String(key.value);
  return key.type === "Identifier" && !node.computed ? key.name : undefined;
}

/** Returns the variables and members that a pattern writes. */
export function targetsOf(pattern: Node | null | undefined): Node[] {
  switch (pattern?.type) {
    case undefined:
      return [];
    case "ArrayPattern":
      return pattern.elements.flatMap(targetsOf);
    case "ObjectPattern":
      return pattern.properties.flatMap(targetsOf);
    case "Property":
      return targetsOf(pattern.value);
    case "AssignmentPattern":
      return targetsOf(pattern.left);
    case "RestElement":
      return targetsOf(pattern.argument);
    default:
      return [pattern as Node];
  }
}

/** Returns the variables and members that a node changes, apart from those that it declares. */
export function writtenBy(node: Node): Node[] {
  if (node.type === "UpdateExpression") return [node.argument];
  if (node.type === "UnaryExpression" && node.operator === "delete")
    return [node.argument.type === "ChainExpression" ? node.argument.expression : node.argument];
  const assigns =
    node.type === "AssignmentExpression" || node.type === "ForOfStatement" || node.type === "ForInStatement";
  return assigns && node.left.type !== "VariableDeclaration" ? targetsOf(node.left) : [];
}

/** Whether a node has its own `this`. */
export const bindsThis = (node: Node): boolean => isFunction(node) && node.type !== "ArrowFunctionExpression";

const usesThis = (node: Node): boolean =>
  bindsThis(node) &&
  nodesIn(node, (inner) => !bindsThis(inner)).some(({ type }) => type === "ThisExpression" || type === "Super");

/** Declares `this` or `super`, which the compiler treats as variables. */
const keyword = (node: Node, name: string): Declaration => ({
  id: identifierAt(node, name) as ast.Identifier,
  constant: true,
  usableFrom: 0,
});

function variablesIn(pattern: Node | null | undefined): Declaration[] {
  return targetsOf(pattern)
    .filter((target) => target.type === "Identifier")
    .map((id) => ({ id, constant: false, usableFrom: id.start }));
}

export function declaredBy(node: Node | null | undefined): Declaration[] {
  switch (node?.type) {
    case "VariableDeclaration":
      return node.declarations.flatMap(({ id, init, end }) => {
        const constant = node.kind === "const";
        if (id.type === "Identifier") return [{ id, constant, usableFrom: end, value: constant ? init : undefined }];
        return variablesIn(id).map((variable) => ({ ...variable, constant }));
      });
    case "FunctionDeclaration":
      return node.id ? [{ id: node.id, constant: false, usableFrom: 0, value: node }] : [];
    case "ClassDeclaration":
      return node.id ? [{ id: node.id, constant: false, usableFrom: node.start, value: node }] : [];
    case "ImportDeclaration":
      return node.specifiers.map(({ local }) => ({ id: local, constant: true, usableFrom: 0 }));
    case "ExportNamedDeclaration":
    case "ExportDefaultDeclaration":
      return declaredBy(node.declaration);
    default:
      return [];
  }
}

/** Returns the variables of the scope that a node opens. A later one hides an earlier one of the same name. */
export function declarationsOf(node: Node): Declaration[] {
  if (isFunction(node)) {
    const id = node.type === "FunctionExpression" ? node.id : undefined;
    return [
      ...(id ? [{ id, constant: true, usableFrom: 0, value: node }] : []),
      ...node.params.flatMap(variablesIn),
      ...(usesThis(node) ? [keyword(node, "this")] : []),
    ];
  }
  switch (node.type) {
    case "ClassDeclaration":
      return [keyword(node, "super")];
    case "ClassExpression":
      return [keyword(node, "super"), ...(node.id ? [{ id: node.id, constant: true, usableFrom: 0 }] : [])];
    case "Program":
    case "BlockStatement":
      return node.body.flatMap(declaredBy);
    case "SwitchStatement":
      return node.cases.flatMap(({ consequent }) => consequent.flatMap(declaredBy));
    case "ForStatement":
      return declaredBy(node.init);
    case "ForOfStatement":
    case "ForInStatement":
      return declaredBy(node.left);
    case "CatchClause":
      return variablesIn(node.param);
    default:
      return [];
  }
}
