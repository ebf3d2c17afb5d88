/** Rewrites `var` and class fields in terms of simpler syntax, so that later passes need not know about them. */
import type * as ast from "acorn";
import {
  type Node,
  declarationAt,
  declarationsOf,
  declaredBy,
  identifierAt,
  isFunction,
  nodeAt,
  nodesIn,
  positionOf,
  replaceNode,
  writtenName,
} from "./tree.ts";

export function normalise(tree: ast.Program): void {
  for (const node of nodesIn(tree)) {
    if (node.type === "ClassBody") qualifyPrivateNames(node);
    else if (node.type === "Program") hoistVariables(node, []);
    else if (isFunction(node) && node.body.type === "BlockStatement") hoistVariables(node.body, node.params);
    else if (node.type === "PropertyDefinition" && node.value) {
      // A field's initial value is computed for each instance, with its own `this`, like the result of a method.
      node.value = nodeAt(node.value, { type: "FunctionExpression", params: [], body: node.value }) as ast.Expression;
    }
  }
}

/** Adds the class's position to the private names that it declares. A nested class comes later, and may replace it. */
function qualifyPrivateNames(body: ast.ClassBody): void {
  const keys = body.body.flatMap((member) =>
    "key" in member && member.key.type === "PrivateIdentifier" ? member.key : [],
  );
  const declared = new Set(keys.map(writtenName));
  for (const node of declared.size > 0 ? nodesIn(body) : []) {
    if (node.type === "PrivateIdentifier" && declared.has(writtenName(node)))
      node.name = `${writtenName(node)}#${body.start}:${positionOf(body).imported?.file ?? ""}`;
  }
}

const isVar = (node: Node | null | undefined): node is ast.VariableDeclaration =>
  node?.type === "VariableDeclaration" && node.kind === "var";

/** Declares each `var` of a function with `let` at its top, and turns the original declarations into assignments. */
function hoistVariables(block: ast.Program | ast.BlockStatement, params: readonly Node[]): void {
  const nodes = nodesIn(block, (node) => !isFunction(node));
  const variables = nodes.filter(isVar).flatMap(declaredBy);
  if (variables.length === 0) return;
  for (const node of nodes) {
    if ((node.type === "ForInStatement" || node.type === "ForOfStatement") && isVar(node.left)) {
      replaceNode(node.left, node.left.declarations[0]?.id as Node);
    } else if (node.type === "ExportNamedDeclaration" && isVar(node.declaration)) {
      node.declaration.kind = "let";
    } else if (isVar(node)) {
      const expressions = node.declarations.flatMap(({ id, init }) =>
        init ? [nodeAt(id, { type: "AssignmentExpression", operator: "=", left: id, right: init })] : [],
      );
      replaceNode(node, {
        type: "ExpressionStatement",
        expression: nodeAt(node, { type: "SequenceExpression", expressions }),
      });
    }
  }
  const parameters = declarationsOf(nodeAt(block, { type: "ArrowFunctionExpression", params }));
  const declared = new Set([...parameters, ...declarationsOf(block)].map(({ id }) => id.name));
  const names = new Set(variables.map(({ id }) => id.name).filter((name) => !declared.has(name)));
  const top = nodeAt(block, { end: block.start });
  const hoisted = [...names].map((name) => declarationAt(top, "let", identifierAt(top, name), null) as ast.Statement);
  block.body = [...hoisted, ...(block.body as ast.Statement[])];
}
