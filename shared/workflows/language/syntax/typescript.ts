/** Turns a TypeScript syntax tree into a JavaScript one. Types are not checked. What remains keeps its position. */
import type * as ast from "acorn";
import { type Node, declarationAt, declarationsOf, identifierAt, nodeAt, nodesIn } from "./tree.ts";

/** Acorn's types do not describe TypeScript's nodes. */
type Typed = { type: string; [field: string]: unknown };

const TYPE_FIELDS = /^(?:typeAnnotation|returnType|(?:superT|t)ype(?:Parameters|Arguments)|implements)$/;
const ASSERTIONS = /^TS(?:(?:As|Satisfies|NonNull|Instantiation|TypeCast)Expression|TypeAssertion)$/;
const TYPE_DECLARATIONS = /^TS(?:(?:Interface|TypeAlias)Declaration|DeclareFunction|IndexSignature)$/;

const isNode = (value: unknown): value is Typed => typeof value === "object" && value !== null && "type" in value;

/** JavaScript reads `f<string>(x)` as two comparisons. What gives it away is that `string` is not a variable. */
export function mayHaveTypeArguments(tree: ast.Program): boolean {
  const nodes = nodesIn(tree);
  const suspects = nodes.flatMap((node) => {
    if (node.type !== "BinaryExpression" || node.operator !== "<") return [];
    let first: Node = node.right;
    while (first.type === "BinaryExpression") first = first.left;
    return first.type === "Identifier" || first.type === "ObjectExpression" ? [first] : [];
  });
  if (suspects.length === 0) return false;
  const imports = nodes.flatMap((node) => (node.type === "ImportDeclaration" ? node.specifiers : []));
  const imported = new Set(imports.map(({ local }) => local));
  const declarations = nodes.flatMap(declarationsOf);
  const variables = declarations.filter(({ id, value }) => !imported.has(id) && value?.type !== "ClassDeclaration");
  const names = new Set(["Infinity", ...variables.map(({ id }) => id.name)]);
  return suspects.some((node) => node.type !== "Identifier" || !names.has(node.name));
}

export function eraseTypes(tree: ast.Program): ast.Program {
  erase(tree as unknown as Typed);
  // As in TypeScript, an import that no value uses is taken for a type.
  const code = nodesIn(tree, ({ type }) => type !== "ImportDeclaration");
  const used = new Set(code.map((node) => node.type === "Identifier" && node.name));
  tree.body = tree.body.filter((node) => {
    if (node.type !== "ImportDeclaration" || node.specifiers.length === 0) return true;
    node.specifiers = node.specifiers.filter(({ local }) => used.has(local.name));
    return node.specifiers.length > 0;
  });
  return tree;
}

function isOnlyType(node: Typed): boolean {
  const { type, declaration, value } = node;
  if (TYPE_DECLARATIONS.test(type) || node["declare"] === true) return true;
  if (node["importKind"] === "type" || node["exportKind"] === "type") return true;
  if (node["abstract"] === true && type !== "ClassDeclaration") return true;
  if (type === "Identifier") return node["name"] === "this";
  return (isNode(value) && value.type === "TSDeclareMethod") || (isNode(declaration) && isOnlyType(declaration));
}

function erase(node: Typed): unknown {
  if (ASSERTIONS.test(node.type)) return erase(node["expression"] as Typed);
  if (node.type === "ClassBody") addParameterProperties(node as unknown as ast.ClassBody);
  if (node.type === "TSParameterProperty") return erase(node["parameter"] as Typed);
  for (const [field, value] of Object.entries(node)) {
    if (TYPE_FIELDS.test(field)) delete node[field];
    else if (isNode(value))
      node[field] = isOnlyType(value) ? nodeAt(value as unknown as Node, { type: "EmptyStatement" }) : erase(value);
    // The unused imports of types are removed later, so that an import of only types does not become `import "file"`.
    else if (Array.isArray(value))
      node[field] = (value as unknown[])
        .filter((item) => !isNode(item) || item.type === "ImportSpecifier" || !isOnlyType(item))
        .map((item) => (isNode(item) ? erase(item) : item));
  }
  return node.type === "TSEnumDeclaration" ? (enumAsRecord(node as unknown as Enum) ?? node) : node;
}

/** Adds `this.name = name` to a constructor for each parameter such as `private name`. */
function addParameterProperties({ body: members }: ast.ClassBody): void {
  for (const member of members) {
    if (member.type !== "MethodDefinition" || member.kind !== "constructor") continue;
    const assignments = (member.value.params as unknown as Typed[]).flatMap(({ type, parameter }) => {
      if (type !== "TSParameterProperty") return [];
      const declared = parameter as ast.Identifier | ast.AssignmentPattern;
      const id = (declared.type === "AssignmentPattern" ? declared.left : declared) as ast.Identifier;
      const object = nodeAt(id, { type: "ThisExpression" });
      const left = nodeAt(id, {
        type: "MemberExpression",
        object,
        property: identifierAt(id, id.name),
        computed: false,
      });
      const expression = nodeAt(id, {
        type: "AssignmentExpression",
        operator: "=",
        left,
        right: identifierAt(id, id.name),
      });
      return [nodeAt(id, { type: "ExpressionStatement", expression }) as ast.Statement];
    });
    if (assignments.length === 0) continue;
    const { body } = member.value.body;
    const callsSuper = (node: Node): boolean => node.type === "CallExpression" && node.callee.type === "Super";
    body.splice(body.findIndex((statement) => nodesIn(statement).some(callsSuper)) + 1, 0, ...assignments);
  }
}

type Enum = ast.EmptyStatement & {
  id: ast.Identifier;
  members: { id: ast.Identifier | ast.Literal; initializer?: Node }[];
};

/** Returns undefined unless every value is a literal. */
function enumAsRecord(node: Enum): Node | undefined {
  const literal = (value: unknown): Node => nodeAt(node, { type: "Literal", value });
  const properties: Node[] = [];
  const add = (key: unknown, value: unknown): unknown =>
    properties.push(
      nodeAt(node, { type: "Property", kind: "init", computed: false, key: literal(key), value: literal(value) }),
    );
  let next = 0;
  for (const { id, initializer } of node.members) {
    if (initializer && initializer.type !== "Literal") return undefined;
    const name = id.type === "Identifier" ? id.name : id.value;
    const value = initializer ? initializer.value : next;
    add(name, value);
    if (typeof value !== "number") continue;
    add(value, name);
    next = value + 1;
  }
  return declarationAt(node, "const", node.id, nodeAt(node, { type: "ObjectExpression", properties }));
}
