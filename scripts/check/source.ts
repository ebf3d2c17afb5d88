/** Parses TypeScript for the checkers and generators. */
import { posix } from "node:path";
import { parseSync } from "vite";

export type SyntaxNode = {
  readonly type: string;
  readonly start: number;
  readonly end: number;
  readonly [field: string]: unknown;
};

export type Source = { readonly program: SyntaxNode; readonly lineOf: (node: SyntaxNode) => number };

export const SOURCE_FILE = /\.[mc]?[jt]s$/;

/** Replaces `${…}` in the text of a template literal. */
export const HOLE = "\0";

export function parseSource(file: string, text: string): Source {
  const { program, errors } = parseSync(file, text);
  const [error] = errors;
  if (error !== undefined) throw new Error(`${file} does not parse: ${error.message}`);
  if (!isNode(program)) throw new Error(`${file} does not parse`);
  return { program, lineOf: (node) => text.slice(0, node.start).split("\n").length };
}

export function isNode(value: unknown): value is SyntaxNode {
  return typeof value === "object" && value !== null && "type" in value && typeof value.type === "string";
}

/** Follows a path of fields, and returns the node at its end if there is one. */
export function child(node: SyntaxNode, ...path: readonly string[]): SyntaxNode | undefined {
  const value = path.reduce<unknown>((parent, field) => (isNode(parent) ? parent[field] : undefined), node);
  return isNode(value) ? value : undefined;
}

/** Returns the nodes in an array field. */
export function children(node: SyntaxNode | undefined, field: string): SyntaxNode[] {
  const value = node?.[field];
  return Array.isArray(value) ? value.filter(isNode) : [];
}

/** Lists `node` and its descendants in source order, skipping each subtree for which `enter` returns false. */
export function walk(node: SyntaxNode, enter: (node: SyntaxNode) => boolean = () => true): SyntaxNode[] {
  const nodes: SyntaxNode[] = [];
  function visit(value: unknown): void {
    if (Array.isArray(value)) return value.forEach(visit);
    if (!isNode(value) || !enter(value)) return;
    nodes.push(value);
    for (const field in value) visit(value[field]);
  }
  visit(node);
  return nodes;
}

/** The text of a string, a template (holes as `HOLE`) or a regular expression (without `\`). */
export function literalText(node: SyntaxNode): string | undefined {
  if (node.type === "TemplateLiteral" || node.type === "TSTemplateLiteralType") {
    const quasis = children(node, "quasis");
    return quasis.map(cookedText).join(HOLE);
  }
  if (node.type !== "Literal") return undefined;
  if (typeof node["value"] === "string") return node["value"];
  return "regex" in node && typeof node["raw"] === "string" ? node["raw"].replaceAll("\\", "") : undefined;
}

function cookedText(quasi: SyntaxNode): string {
  const value = quasi["value"];
  if (typeof value !== "object" || value === null || !("cooked" in value)) return "";
  return typeof value.cooked === "string" ? value.cooked : "";
}

export type Import = {
  /** Undefined where the specifier is computed. */
  readonly specifier: string | undefined;
  /** The imported names; undefined for everything (`* as x`, `export *`, a dynamic or bare import). */
  readonly names: readonly string[] | undefined;
  /** Whether the whole import is erased at run time. */
  readonly isType: boolean;
  readonly line: number;
};

const IMPORT_NODES: ReadonlySet<string> = new Set([
  "ImportDeclaration",
  "ExportNamedDeclaration",
  "ExportAllDeclaration",
  "ImportExpression",
  "TSImportType",
]);

/** Lists a file's imports, including re-exports and type-only and dynamic imports. */
export function importsOf(source: Source): Import[] {
  const found: Import[] = [];
  for (const node of walk(source.program)) {
    if (!IMPORT_NODES.has(node.type)) continue;
    const from = node["source"];
    if (!isNode(from)) continue; // `export { local }` imports nothing
    const isType = node.type === "TSImportType" || (node["importKind"] ?? node["exportKind"]) === "type";
    found.push({ specifier: literalText(from), names: importedNames(node), isType, line: source.lineOf(node) });
  }
  return found;
}

function importedNames(node: SyntaxNode): string[] | undefined {
  const specifiers = children(node, "specifiers");
  const names = specifiers.map((specifier) => specifier["imported"] ?? specifier["local"]);
  const plain = specifiers.every(({ type }) => type === "ImportSpecifier" || type === "ExportSpecifier");
  if (!plain || names.length === 0) return undefined;
  return names.map((name) => (isNode(name) ? String(name["name"] ?? name["value"]) : ""));
}

/** Whether the file is shipped code, as opposed to a test, script or example. */
export function isProductSource(file: string): boolean {
  return /^(?:shared|services|launcher|cli|console|coding)\//.test(file) && SOURCE_FILE.test(file);
}

/** The repository path that an import refers to, or `undefined` for another package. */
export function resolveImport(file: string, specifier: string): string | undefined {
  if (specifier === "cotal") return "shared/sdk/index.ts";
  return specifier.startsWith(".") ? posix.join(posix.dirname(file), specifier) : undefined;
}

/** The package that an import names, such as `ajv` for `ajv/dist/2020.js`. */
export function packageOf(specifier: string): string {
  return specifier.split("/", specifier.startsWith("@") ? 2 : 1).join("/");
}
