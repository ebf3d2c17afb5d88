// Divides a syntax tree into regions: statements, branches, default values and the bodies of arrow functions.
//
// The manager applies this to a changed file, and the recorder to the code that a compiler made of it. `regions.d.cts`
// has the types.
"use strict";

const SIMPLE_STATEMENT = /^(?:Expression|Return|Throw|Break|Continue|Labeled)Statement$/;
const COMPOUND_STATEMENT = /^(?:If|For|ForIn|ForOf|While|DoWhile|Switch|With)Statement$/;
const FUNCTION = /^(?:Function|ArrowFunction)(?:Declaration|Expression)$/;
const CLASS = /^Class(?:Declaration|Expression)$/;
/** Such as `a as B` or `a!`. */
const TYPESCRIPT_WRAPPER = /^TS(?:\w+Expression|TypeAssertion)$/;
const TYPESCRIPT_NAMESPACE = /^TS(?:Module(?:Declaration|Block)|ExportAssignment)$/;
const LOGICAL_ASSIGNMENTS = new Set(["&&=", "||=", "??="]);

function isCode(value) {
  if (typeof value?.type !== "string" || value.declare === true) return false;
  return !value.type.startsWith("TS") || TYPESCRIPT_WRAPPER.test(value.type) || TYPESCRIPT_NAMESPACE.test(value.type);
}

const codeChildrenOf = (node) => Object.values(node).flat().filter(isCode);

function codeNodesOf(program) {
  const nodes = [program];
  for (const node of nodes) for (const child of codeChildrenOf(node)) nodes.push(child);
  return nodes;
}

/** Defining a function runs none of it, and a probe around the definition would change the function's name. */
function isDefinition(node) {
  if (TYPESCRIPT_WRAPPER.test(node.type) && node.expression) return isDefinition(node.expression);
  return FUNCTION.test(node.type) || CLASS.test(node.type);
}

/** Whether a statement does more than declare something. */
function isExecutable(node) {
  switch (node.type) {
    case "ExportNamedDeclaration":
      return isCode(node.declaration) && isExecutable(node.declaration);
    case "ExportDefaultDeclaration":
      return isCode(node.declaration) && !isDefinition(node.declaration) && node.declaration.type !== "Identifier";
    case "VariableDeclaration":
      return node.declarations.some(({ init }) => init && !isDefinition(init));
    default:
      return node.directive === undefined && (SIMPLE_STATEMENT.test(node.type) || COMPOUND_STATEMENT.test(node.type));
  }
}

const withoutProbe = ({ start, end }) => ({ start, end, token: start });
const withProbe = ({ start, end }, kind) => ({ start, end, token: start, probe: { kind, start, end } });

function statementRegions(statements, kind) {
  return statements.filter(isCode).map((node) => (isExecutable(node) ? withProbe(node, kind) : withoutProbe(node)));
}

function expressionRegions(...expressions) {
  return expressions.filter((node) => isCode(node) && !isDefinition(node)).map((node) => withProbe(node, "expression"));
}

/** The keyword stands for reaching the statements of a `case`, which may have none of its own. */
function caseRegion({ start, end, consequent }) {
  const entry = consequent[0]?.start ?? end;
  return { start, end: start + "case".length, token: start, probe: { kind: "statement", start: entry, end: entry } };
}

/** Returns the probe for what follows `?.`. A private name has no place for one. */
function probeAfterOptional(link) {
  const { property, computed } = link;
  if (property?.type === "PrivateIdentifier") return withProbe(property, "impossible").probe;
  if (property) return withProbe(property, computed ? "expression" : "property").probe;
  const [first] = link.arguments;
  if (first === undefined) return { kind: "no-arguments", start: link.end - 1, end: link.end - 1 };
  return withProbe(first.type === "SpreadElement" ? first.argument : first, "expression").probe;
}

/** Each `?.` starts a region that lasts to the end of its chain. */
function chainRegions(chain) {
  const before = (link) => (link.type === "TSNonNullExpression" ? link.expression : (link.object ?? link.callee));
  const regions = [];
  for (let link = chain.expression; before(link) !== undefined; link = before(link)) {
    if (link.optional !== true) continue;
    const probe = probeAfterOptional(link);
    regions.push({ start: before(link).end, end: chain.end, token: probe.start, probe });
  }
  return regions;
}

function regionsDirectlyIn(node) {
  switch (node.type) {
    case "Program":
    case "BlockStatement":
    case "StaticBlock":
    case "TSModuleBlock":
      return statementRegions(node.body, "statement");
    case "SwitchCase":
      return [
        withoutProbe(node),
        caseRegion(node),
        ...expressionRegions(node.test),
        ...statementRegions(node.consequent, "statement"),
      ];
    case "IfStatement":
      return statementRegions([node.consequent, node.alternate], "body");
    case "ForStatement":
      return [...expressionRegions(node.update), ...statementRegions([node.body], "body")];
    case "DoWhileStatement":
      return [...expressionRegions(node.test), ...statementRegions([node.body], "body")];
    case "ForInStatement":
    case "ForOfStatement":
    case "WhileStatement":
    case "WithStatement":
      return statementRegions([node.body], "body");
    case "ConditionalExpression":
      return expressionRegions(node.consequent, node.alternate);
    case "LogicalExpression":
    case "AssignmentPattern":
      return expressionRegions(node.right);
    case "AssignmentExpression":
      return LOGICAL_ASSIGNMENTS.has(node.operator) ? expressionRegions(node.right) : [];
    case "PropertyDefinition":
      return expressionRegions(node.value);
    case "ChainExpression":
      return chainRegions(node);
    case "ArrowFunctionExpression":
    case "FunctionExpression":
    case "FunctionDeclaration":
      return [
        { ...withoutProbe(node), isFunction: true },
        ...(node.body?.type === "BlockStatement" ? [] : expressionRegions(node.body)),
      ];
    default:
      return CLASS.test(node.type) ? [withoutProbe(node)] : [];
  }
}

function regionsOf(program) {
  // The sort is stable, so of two regions with the same range, the parent's comes first.
  return codeNodesOf(program)
    .flatMap(regionsDirectlyIn)
    .sort((a, b) => a.start - b.start || b.end - a.end);
}

function regionFinder(regions) {
  const open = [];
  let next = 0;
  return (offset) => {
    while (next < regions.length && regions[next].start <= offset) open.push(regions[next++]);
    while (open.length > 0 && open.at(-1).end <= offset) open.pop();
    return open.at(-1);
  };
}

module.exports = { codeChildrenOf, codeNodesOf, regionFinder, regionsOf };
