/** Reports the syntax that the workflow language leaves out. `../syntax-codes.ts` explains each L1xxx code. */
import type { Class } from "acorn";
import type { Code } from "../codes.ts";
import { regExpProblem } from "../library/regexps.ts";
import { type Node, type Report, type Reporter, bindsThis, childrenOf, isFunction, keyName, nodesIn } from "./tree.ts";

/** What only the standard language refuses, by node type or operator. */
const NOT_STANDARD: Readonly<Record<string, Code>> = {
  ClassDeclaration: "L1001",
  ClassExpression: "L1001",
  ThisExpression: "L1002",
  ForInStatement: "L1004",
  LabeledStatement: "L1017",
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
  in: "L1004",
  instanceof: "L1016",
  delete: "L1021",
  "==": "L1025",
  "!=": "L1025",
  void: "L1027",
};

type Context = { readonly parent?: Node; readonly inFunction?: boolean; readonly hasThis?: boolean };

export function checkSubset(tree: Node, source: string, standard: boolean, { error, warning }: Reporter): void {
  const visit = (node: Node, context: Context): void => {
    const code = refusedByBoth(node) ?? (standard ? refusedByStandard(node) : undefined);
    if (code !== undefined) error(code, node);
    if (node.type === "ReturnStatement" && !context.inFunction) error("L1024", node);
    if (standard) checkBodies(node, error);
    else checkExtension(node, context, error);
    checkLineBreaks(node, source, standard ? error : warning);
    const inFunction = context.inFunction === true || isFunction(node);
    for (const child of childrenOf(node)) {
      const isField = node.type === "PropertyDefinition" && child === node.value;
      visit(child, { parent: node, inFunction, hasThis: context.hasThis === true || bindsThis(node) || isField });
    }
  };
  visit(tree, {});
}

function refusedByBoth(node: Node): Code | undefined {
  if (node.type === "TaggedTemplateExpression") return "L1018";
  if (isFunction(node) && node.generator) return "L1005";
  if (node.type === "Literal" && node.bigint !== undefined) return "L1030";
  if (node.type === "ArrayExpression" && node.elements.includes(null)) return "L1012";
  if ("key" in node && "kind" in node && node.kind === "set") return "L1015";
  return "computed" in node && keyName(node) === "__proto__" ? "L1028" : undefined;
}

function refusedByStandard(node: Node): Code | undefined {
  if (node.type === "VariableDeclaration" && node.kind === "var") return "L1003";
  if (node.type === "Literal" && node.regex) return "L1007";
  if (node.type === "ForOfStatement" && node.await) return "L1029";
  if (node.type === "Property" && node.kind === "get") return "L1015";
  if (node.type === "Property" && node.computed) return "L1011";
  return NOT_STANDARD["operator" in node ? node.operator : node.type];
}

/** Reports the parts of modules, classes and TypeScript that the default language leaves out. */
function checkExtension(node: Node, { parent, hasThis }: Context, error: Report): void {
  const refuse = (what: string, fix: string): void => error("L1029", node, `${what} not supported`, fix);
  if (
    node.type === "ImportExpression" ||
    (/^(?:Im|Ex)port.*Declaration$/.test(node.type) && parent?.type !== "Program")
  )
    error(
      "L1020",
      node,
      "imports and exports must be at the top level",
      'write `import { name } from "./file.js"` there',
    );
  else if (node.type === "MetaProperty")
    error("L1020", node, `\`${node.meta.name}.${node.property.name}\` is not available`, "remove it");
  else if ((node.type === "ThisExpression" || node.type === "Super") && !hasThis)
    error("L1002", node, "there is no `this` outside a method", "use a variable");
  else if (
    node.type === "Property" &&
    (node.method || node.kind === "get") &&
    nodesIn(node.value, (inner) => !bindsThis(inner)).some(({ type }) => type === "Super")
  )
    refuse("`super` in a record is", "use a class");
  else if (node.type === "ClassDeclaration" || node.type === "ClassExpression") checkSubclass(node, error);
  else if (node.type === "Literal" && node.regex) checkRegExp(node, node.regex, error);
  else if (node.type === "StaticBlock") refuse("static blocks are", "move the statements below the class");
  else if ((node.type as string) === "TSEnumDeclaration") refuse("an enum with computed values is", "use a record");
  else if (/^(?:TS|Decorator)/.test(node.type) && !parent?.type.startsWith("TS"))
    refuse("this TypeScript syntax is", "use records, functions and `import` instead of namespaces and decorators");
  else if (node.type === "MethodDefinition" || node.type === "PropertyDefinition") {
    const name = keyName(node);
    if (name === undefined)
      return node.computed ? refuse("computed names in a class are", "write the name") : undefined;
    if (node.type === "PropertyDefinition") return;
    // JavaScript would treat an instance as a promise.
    if (name === "then") refuse(`a method named \`${name}\` is`, "rename it, and call it explicitly");
    const body = node.kind === "constructor" ? nodesIn(node.value, (inner) => !isFunction(inner)) : [];
    if (body.some((inner) => inner.type === "ReturnStatement" && inner.argument))
      refuse("returning a value from a constructor is", "use a static method");
  }
}

function checkRegExp(node: Node, { pattern, flags }: { pattern: string; flags: string }, error: Report): void {
  const problem = regExpProblem(pattern, flags);
  if (problem !== undefined) error("L1007", node, problem, "capture the text in a group, and test it in code");
}

function checkSubclass({ superClass, body }: Class, error: Report): void {
  for (const member of superClass ? body.body : []) {
    if (member.type !== "MethodDefinition") continue;
    const callsSuper = nodesIn(member).some((node) => node.type === "CallExpression" && node.callee.type === "Super");
    if (member.kind === "constructor" && !callsSuper)
      error("L1029", member, "this constructor must call `super`", "begin it with `super(...)`");
  }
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
