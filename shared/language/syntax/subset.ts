/** Reports the JavaScript syntax that the workflow language leaves out. `../codes.ts` explains each L1xxx code. */
import type { Code } from "../codes.ts";
import { type Node, type Report, childrenOf, isFunction, keyName } from "./tree.ts";

const UNSUPPORTED_NODES: Partial<Record<Node["type"], Code>> = {
  ClassDeclaration: "L1001",
  ClassExpression: "L1001",
  ThisExpression: "L1002",
  ForInStatement: "L1004",
  LabeledStatement: "L1017",
  TaggedTemplateExpression: "L1018",
  NewExpression: "L1019",
  Super: "L1019",
  ImportDeclaration: "L1020",
  ImportExpression: "L1020",
  ExportAllDeclaration: "L1020",
  ExportDefaultDeclaration: "L1020",
  ExportNamedDeclaration: "L1020",
  MetaProperty: "L1020",
  DoWhileStatement: "L1022",
  SequenceExpression: "L1026",
  DebuggerStatement: "L1029",
};

const UNSUPPORTED_OPERATORS: Readonly<Record<string, Code>> = {
  in: "L1004",
  instanceof: "L1016",
  delete: "L1021",
  "==": "L1025",
  "!=": "L1025",
  void: "L1027",
};

export function checkSubset(node: Node, source: string, report: Report, inFunction = false): void {
  const code = UNSUPPORTED_NODES[node.type] ?? unsupportedForm(node);
  if (code !== undefined) report(code, node);
  if (node.type === "ReturnStatement" && !inFunction) report("L1024", node);
  checkBodies(node, report);
  checkLineBreaks(node, source, report);
  for (const child of childrenOf(node)) checkSubset(child, source, report, inFunction || isFunction(node));
}

function unsupportedForm(node: Node): Code | undefined {
  if ("operator" in node) return UNSUPPORTED_OPERATORS[node.operator];
  if (isFunction(node) && node.generator) return "L1005";
  if (node.type === "VariableDeclaration" && node.kind === "var") return "L1003";
  if (node.type === "Literal" && node.regex) return "L1007";
  if (node.type === "Literal" && node.bigint !== undefined) return "L1030";
  if (node.type === "ArrayExpression" && node.elements.includes(null)) return "L1012";
  if (node.type === "ForOfStatement" && node.await) return "L1029";
  if (node.type === "Property" && node.computed) return "L1011";
  if (node.type === "Property" && node.kind !== "init") return "L1015";
  if ((node.type === "Property" || node.type === "MemberExpression") && keyName(node) === "__proto__") return "L1028";
  return undefined;
}

function checkBodies(node: Node, report: Report): void {
  const requireBraces = (body: Node): void => {
    if (body.type !== "BlockStatement") report("L1009", body);
  };
  if (node.type === "IfStatement") {
    requireBraces(node.consequent);
    if (node.alternate && node.alternate.type !== "IfStatement") requireBraces(node.alternate);
  } else if (node.type === "WhileStatement" || node.type === "ForStatement" || node.type === "ForOfStatement") {
    requireBraces(node.body);
  } else if (node.type === "SwitchStatement") {
    for (const clause of node.cases.slice(0, -1)) {
      if (clause.consequent.length > 0 && !clause.consequent.some(alwaysExits)) report("L1010", clause);
    }
  }
}

function alwaysExits(node: Node | null | undefined): boolean {
  switch (node?.type) {
    case "BreakStatement":
    case "ContinueStatement":
    case "ReturnStatement":
    case "ThrowStatement":
      return true;
    case "BlockStatement":
      return node.body.some(alwaysExits);
    case "IfStatement":
      return alwaysExits(node.consequent) && alwaysExits(node.alternate);
    case "TryStatement":
      return (
        alwaysExits(node.finalizer) || (alwaysExits(node.block) && (!node.handler || alwaysExits(node.handler.body)))
      );
    default:
      return false;
  }
}

/** Reports line breaks where JavaScript inserts a semicolon that the author may not expect, or the reverse. */
function checkLineBreaks(node: Node, source: string, report: Report): void {
  if (node.type === "BlockStatement" || node.type === "SwitchCase") {
    for (const statement of (node.type === "SwitchCase" ? node.consequent : node.body).slice(0, -1)) {
      if (statement.type === "ReturnStatement" && !statement.argument && source[statement.end - 1] !== ";") {
        report("L1008", statement, "this `return` ignores the value on the next line");
      }
    }
  } else if (node.type === "CallExpression" || node.type === "MemberExpression") {
    const [before, next] =
      node.type === "CallExpression" ? [node.callee, node.arguments[0]] : [node.object, node.property];
    // Look for a line break just before the `(` or `[`, ignoring comments and the closing parentheses of `before`.
    const gap = source.slice(before.end, next?.start ?? node.end).replace(/\/\/.*|\/\*[^]*?\*\//g, "");
    const opening = gap.search(/[^\s)]/);
    const space = gap.slice(gap.lastIndexOf(")", opening) + 1, opening);
    if (/[([]/.test(gap.charAt(opening)) && /[\n\r]/.test(space)) {
      report("L1008", next ?? node, `a line that starts with \`${gap.charAt(opening)}\` continues the previous line`);
    }
  }
}
