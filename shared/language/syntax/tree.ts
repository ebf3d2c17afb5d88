/** Helpers for reading Acorn's syntax tree. */
import type * as ast from "acorn";
import type { Code } from "../codes.ts";
import type { Position } from "../diagnostics.ts";

export type Node = ast.AnyNode;
export type FunctionNode = Extract<Node, { params: unknown }>;
/** Reports a problem at `node`. `message` and `fix` replace the default texts for `code`. */
export type Report = (code: Code, node: Node, message?: string, fix?: string) => void;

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

export function childrenOf(node: Node): Node[] {
  return (Object.values(node) as unknown[])
    .flat()
    .filter((value): value is Node => typeof value === "object" && value !== null && "type" in value);
}

/** Returns the name of a property or member, unless it is computed at run time. */
export function keyName(node: ast.Property | ast.AssignmentProperty | ast.MemberExpression): string | undefined {
  const key = node.type === "Property" ? node.key : node.property;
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

function variablesIn(pattern: Node | null | undefined): Declaration[] {
  return targetsOf(pattern)
    .filter((target) => target.type === "Identifier")
    .map((id) => ({ id, constant: false, usableFrom: id.start }));
}

function declaredBy(node: Node | null | undefined): Declaration[] {
  switch (node?.type) {
    case "VariableDeclaration":
      return node.declarations.flatMap(({ id, init, end }) => {
        const constant = node.kind === "const";
        if (id.type === "Identifier") return [{ id, constant, usableFrom: end, value: constant ? init : undefined }];
        return variablesIn(id).map((variable) => ({ ...variable, constant }));
      });
    case "FunctionDeclaration":
    case "ClassDeclaration":
      return node.id ? [{ id: node.id, constant: false, usableFrom: 0, value: node }] : [];
    // Unsupported declarations count too, so that their uses are not reported as well.
    case "ImportDeclaration":
      return node.specifiers.flatMap(({ local }) => variablesIn(local));
    case "ExportNamedDeclaration":
      return declaredBy(node.declaration);
    default:
      return [];
  }
}

/** Returns the variables of the scope that a node opens. A later one hides an earlier one of the same name. */
export function declarationsOf(node: Node): Declaration[] {
  if (isFunction(node)) {
    const id = node.type === "FunctionExpression" ? node.id : undefined;
    return [...(id ? [{ id, constant: true, usableFrom: 0, value: node }] : []), ...node.params.flatMap(variablesIn)];
  }
  switch (node.type) {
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
