/**
 * Links the files of a bundle (`bundle.ts`) into one syntax tree. Their statements follow each other in the order in
 * which JavaScript would run them. Each top-level name gets a suffix for its file, and each use of an import becomes a
 * use of the exported variable, so imports are live and may form cycles.
 */
import type * as ast from "acorn";
import { parseJson } from "../../../core/contract/json.ts";
import type { Problem, SourceFile } from "../diagnostics.ts";
import { adviceForModule } from "./advice.ts";
import { Bindings } from "./bindings.ts";
import { importedPath, isBuiltInFile, isRelative, sizeProblem, unpack } from "./bundle.ts";
import { normalise } from "./normalise.ts";
import { parseProgram } from "./parse.ts";
import { checkSubset } from "./subset.ts";
import {
  type Node,
  type Reporter,
  declarationAt,
  declarationsOf,
  declaredBy,
  identifierAt,
  isFunction,
  keyName,
  nodeAt,
  nodesIn,
  replaceNode,
} from "./tree.ts";

/** Applies separately to the user's files and to the built-in ones. */
const MAX_FILES = 200;

type Module = {
  readonly tree: ast.Program;
  readonly suffix: string;
  /** The module that each `import` or `export ... from` refers to, unless it could not be loaded. */
  readonly sources: Map<Node, Module>;
  /** The module's own exports, each with a function that finds its variable. */
  readonly exports: Map<string, (seen: Set<string>) => Export | undefined>;
};
/** The linked name of a variable, or a module that is exported as a whole. */
type Export = string | Module;

const sourceOf = (node: Node): ast.Literal | undefined =>
  node.type === "ImportDeclaration" || node.type === "ExportAllDeclaration" || node.type === "ExportNamedDeclaration"
    ? (node.source ?? undefined)
    : undefined;
const nameOf = (node: ast.Identifier | ast.Literal): string =>
  node.type === "Identifier" ? node.name : String(node.value);

/** Returns the relative paths that a file imports. A file that does not parse has none. */
export function importsOf(source: string): string[] {
  const specifiers = parseProgram(source, [])?.body.flatMap((node) => sourceOf(node)?.value ?? []) ?? [];
  return specifiers.map(String).filter(isRelative);
}

/** Returns undefined if a file does not parse. */
export function link(
  bundle: string,
  standard: boolean,
  problems: Problem[],
  reporter: Reporter,
): ast.Program | undefined {
  const tooLarge = sizeProblem(bundle);
  if (tooLarge !== undefined) {
    problems.push({ code: "L1101", message: tooLarge });
    return undefined;
  }
  const { error } = reporter;
  const loaded = new Map<string, Module | undefined>();
  const ordered: Module[] = [];
  let files: Map<string, SourceFile> | undefined;

  const load = (imported: SourceFile | undefined): Module | undefined => {
    const path = imported?.file ?? "";
    if (loaded.has(path)) return loaded.get(path);
    const tree = imported ? parseImported(imported, problems) : parseProgram(bundle, problems, standard);
    const module: Module | undefined = tree && {
      tree,
      suffix: `#${loaded.size}`,
      sources: new Map(),
      exports: new Map(),
    };
    loaded.set(path, module);
    if (module === undefined) return undefined;
    checkSubset(module.tree, imported?.source ?? bundle, standard, reporter);
    normalise(module.tree);
    for (const node of standard ? [] : module.tree.body) {
      const literal = sourceOf(node);
      const target = literal && loadImport(path, literal);
      if (target) module.sources.set(node, target);
    }
    ordered.push(module);
    return module;
  };

  const isOneTooMany = ({ file }: SourceFile): boolean => {
    if (loaded.has(file)) return false;
    const ofSameKind = [...loaded.keys()].filter((path) => path !== "" && isBuiltInFile(path) === isBuiltInFile(file));
    return ofSameKind.length >= MAX_FILES;
  };

  const loadImport = (importer: string, literal: ast.Literal): Module | undefined => {
    const specifier = String(literal.value);
    const file = isRelative(specifier) ? (files ??= unpack(bundle)).get(importedPath(importer, specifier)) : undefined;
    if (!isRelative(specifier))
      error("L1102", literal, `a workflow cannot import "${specifier}"`, adviceForModule(specifier));
    else if (file === undefined) {
      const fix =
        "check the path of the .js, .ts or .json file; in the SDK, read the workflow with `readWorkflow`, which includes its imports";
      error("L1102", literal, `cannot find "${specifier}"`, fix);
    } else if (isOneTooMany(file))
      error("L1101", literal, `the program imports more than ${MAX_FILES} files`, "combine some of them");
    else return load(file);
    return undefined;
  };

  const main = load(undefined);
  if (main === undefined || ordered.length < loaded.size) return undefined;
  if (standard || !ordered.some(({ tree }) => tree.body.some(({ type }) => /^(?:Im|Ex)port/.test(type))))
    return main.tree;
  checkMain(main.tree, reporter);
  ordered.forEach(findExports);
  for (const module of ordered) rename(module, reporter);
  main.tree.body = ordered.flatMap((module) =>
    module.tree.body.flatMap((node) => statementsOf(node, module)),
  ) as ast.Statement[];
  return main.tree;
}

function parseImported(imported: SourceFile, problems: Problem[]): ast.Program | undefined {
  const found: Problem[] = [];
  const isJson = imported.file.endsWith(".json");
  const start = { line: 1, column: 0 };
  if (isJson && parseJson(imported.source) === undefined)
    found.push({ code: "L1102", message: "the file is not valid JSON", fix: "correct it", at: start });
  const tree = found.length > 0 ? undefined : parseProgram((isJson ? "export default " : "") + imported.source, found);
  for (const problem of found) problems.push({ ...problem, at: { ...(problem.at ?? start), imported } });
  for (const { loc } of tree ? nodesIn(tree) : []) if (loc) Object.assign(loc.start, { imported });
  return tree;
}

/** Nothing calls what the main file exports, so a workflow written that way would complete without doing its work. */
function checkMain(tree: ast.Program, { error }: Reporter): void {
  const callsNothing = !nodesIn(tree, (node) => !isFunction(node)).some(({ type }) => type === "CallExpression");
  const exported = tree.body.find(
    (node) =>
      node.type === "ExportDefaultDeclaration" ||
      (callsNothing &&
        declaredBy(node).some(({ value }) => isFunction(value)) &&
        node.type === "ExportNamedDeclaration"),
  );
  if (exported === undefined) return;
  const fix = "remove the export, and call the function: `cotal.output(await main(cotal.input))`";
  error("L1020", exported, "nothing calls what a workflow's main file exports", fix);
}

function findExports(module: Module): void {
  const { tree, suffix, sources, exports } = module;
  const locals = new Map(
    declarationsOf(tree).map(({ id }) => [
      id.name,
      (_seen: Set<string>): Export | undefined => id.name.replace(/#.*|$/, suffix),
    ]),
  );
  for (const node of tree.body) {
    if (node.type !== "ImportDeclaration") continue;
    for (const specifier of node.specifiers)
      locals.set(specifier.local.name, (seen) => importOf(specifier, sources.get(node), seen));
  }
  for (const node of tree.body) {
    const source = sources.get(node);
    if (node.type === "ExportAllDeclaration" && node.exported) exports.set(nameOf(node.exported), () => source);
    if (node.type === "ExportDefaultDeclaration") {
      const name = declaredBy(node)[0]?.id.name ?? "default";
      exports.set("default", () => name + suffix);
    }
    if (node.type !== "ExportNamedDeclaration") continue;
    for (const { name } of declaredBy(node).map(({ id }) => id)) exports.set(name, () => name + suffix);
    for (const { local, exported } of node.specifiers) {
      const name = nameOf(local);
      exports.set(nameOf(exported), (seen) => (node.source ? exportOf(source, name, seen) : locals.get(name)?.(seen)));
    }
  }
}

/** Returns the modules of `export * from`. */
const starsOf = ({ sources }: Module): Module[] =>
  [...sources].flatMap(([node, source]) => (node.type === "ExportAllDeclaration" && !node.exported ? [source] : []));

function exportOf(module: Module | undefined, name: string, seen = new Set<string>()): Export | undefined {
  if (module === undefined || seen.has(name + module.suffix)) return undefined;
  seen.add(name + module.suffix);
  const own = module.exports.get(name);
  if (own || name === "default") return own?.(seen);
  const found = new Set(starsOf(module).flatMap((source) => exportOf(source, name, seen) ?? []));
  // A name that several of them export is ambiguous.
  return found.size === 1 ? [...found][0] : undefined;
}

type Specifier = ast.ImportDeclaration["specifiers"][number];
const importedName = (node: Specifier): string => (node.type === "ImportSpecifier" ? nameOf(node.imported) : "default");

const importOf = (node: Specifier, source: Module | undefined, seen?: Set<string>): Export | undefined =>
  node.type === "ImportNamespaceSpecifier" ? source : exportOf(source, importedName(node), seen);

function rename({ tree, suffix, sources }: Module, { error }: Reporter): void {
  const bindings = new Bindings(tree);
  const missing = (node: Node, name: string): void => {
    error(
      "L1102",
      node,
      `the imported file does not export \`${name}\``,
      "check the name, and add `export` to its declaration",
    );
  };
  const redirect = (node: Node, target: Export): void => {
    const parent = bindings.parentOf(node);
    if (typeof target === "string") return replaceNode(node, { type: "Identifier", name: target });
    const name = parent?.type === "MemberExpression" && parent.object === node ? keyName(parent) : undefined;
    const member = name === undefined ? undefined : exportOf(target, name);
    if (parent && member !== undefined) return redirect(parent, member);
    if (name !== undefined) missing(node, name);
    else error("L1102", node, "a module is used as a value", "name one of its exports, as in `steps.review`");
    replaceNode(node, { type: "Literal", value: null });
  };
  const imports = new Set<Node>();
  for (const node of tree.body) {
    if (node.type !== "ImportDeclaration") continue;
    for (const specifier of node.specifiers) {
      const target = importOf(specifier, sources.get(node));
      if (target === undefined && sources.has(node)) missing(specifier, importedName(specifier));
      const binding = bindings.of(specifier.local);
      if (target === undefined || binding === undefined) continue;
      if (binding.assigned)
        error(
          "L2003",
          specifier,
          `cannot assign to the import \`${specifier.local.name}\``,
          "export a function that changes it",
        );
      imports.add(specifier.local);
      for (const reference of binding.references) redirect(reference, target);
    }
  }
  for (const { id } of declarationsOf(tree)) {
    if (imports.has(id)) continue;
    for (const node of [id, ...(bindings.of(id)?.references ?? [])]) node.name += suffix;
  }
}

function statementsOf(node: Node, { suffix }: Module): Node[] {
  // An import stays as a declaration, so that the uses of one that has failed are not reported as well.
  if (node.type === "ExportAllDeclaration") return [];
  if (node.type === "ExportNamedDeclaration") return node.declaration ? [node.declaration] : [];
  if (node.type !== "ExportDefaultDeclaration") return [node];
  const declaration = node.declaration as Node;
  const id = identifierAt(node, `default${suffix}`);
  if (declaration.type !== "FunctionDeclaration" && declaration.type !== "ClassDeclaration")
    return [declarationAt(node, "const", id, declaration)];
  return [nodeAt(declaration, { ...declaration, id: declaration.id ?? id })];
}
