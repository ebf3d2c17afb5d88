/** Reads the top-level declarations of source files, with their doc comments, and resolves names across imports. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type SyntaxNode, child, children, parseSource, resolveImport } from "../check/source.ts";
import { ROOT } from "./generated.ts";

/** Everything that a file declares under one name. A constant and a type can share a name. */
export type Declaration = {
  readonly file: string;
  readonly name: string;
  /** The doc comments, as written. */
  readonly comments: string[];
  /** The source, without function bodies and private members. */
  readonly signatures: string[];
};

type Module = {
  readonly exports: Set<string>;
  readonly declarations: Map<string, Declaration>;
  /** Imports and re-exports from this repository. `name` is the name in `file`. */
  readonly imports: Map<string, { readonly file: string; readonly name: string }>;
};

const modules = new Map<string, Module>();

/** Returns a file's exports by name, following re-exports. */
export function exportsOf(file: string): [string, Declaration][] {
  return [...moduleOf(file).exports].map((name) => {
    const declaration = resolve(file, name);
    if (declaration === undefined) throw new Error(`${file}: cannot find the declaration of ${name}`);
    return [name, declaration];
  });
}

/** Finds what `name` or `namespace.name` refers to in a file. */
export function resolve(file: string, path: string): Declaration | undefined {
  const [name = "", member] = path.split(".");
  const { declarations, imports } = moduleOf(file);
  const imported = imports.get(name);
  return imported === undefined ? declarations.get(name) : resolve(imported.file, member ?? imported.name);
}

function moduleOf(file: string): Module {
  const module = modules.get(file) ?? readModule(file);
  modules.set(file, module);
  return module;
}

function readModule(file: string): Module {
  const text = readFileSync(join(ROOT, file), "utf8");
  const module: Module = { exports: new Set(), declarations: new Map(), imports: new Map() };
  const declare = (name: string, comment: string, node: SyntaxNode): void => {
    const declaration = module.declarations.get(name) ?? { file, name, comments: [], signatures: [] };
    if (comment !== "") declaration.comments.push(comment);
    declaration.signatures.push(signatureOf(node, text));
    module.declarations.set(name, declaration);
  };
  for (const [statement, comment] of withComments(parseSource(file, text).program, text)) {
    const isExport = statement.type === "ExportNamedDeclaration";
    const target = resolveImport(file, String(child(statement, "source")?.["value"]));
    if (statement.type === "ExportAllDeclaration" && target !== undefined) {
      for (const name of moduleOf(target).exports) {
        module.exports.add(name);
        module.imports.set(name, { file: target, name });
      }
    }
    for (const specifier of children(statement, "specifiers")) {
      const name = nameOf(child(specifier, isExport ? "exported" : "local"));
      const original = nameOf(child(specifier, "imported") ?? child(specifier, "local"));
      if (isExport) module.exports.add(name);
      if (target !== undefined) module.imports.set(name, { file: target, name: original });
      else if (isExport && child(statement, "source") !== undefined) declare(name, comment, statement);
    }
    const node = child(statement, "declaration") ?? statement;
    const id = child(children(node, "declarations")[0] ?? node, "id");
    if (id?.type !== "Identifier") continue;
    declare(nameOf(id), comment, node);
    if (isExport) module.exports.add(nameOf(id));
  }
  return module;
}

const nameOf = (node: SyntaxNode | undefined): string => String(node?.["name"]);

/** Yields each statement or class member with the doc comment directly above it, or an empty string. */
function* withComments(parent: SyntaxNode, text: string): Generator<[SyntaxNode, string]> {
  let previousEnd = parent.type === "Program" ? 0 : parent.start;
  for (const node of children(parent, "body")) {
    yield [node, /[^]*(\/\*\*[^]*\*\/)\n *$/.exec(text.slice(previousEnd, node.start))?.[1] ?? ""];
    previousEnd = node.end;
  }
}

function signatureOf(node: SyntaxNode, text: string): string {
  const arrowBody = child(children(node, "declarations")[0] ?? node, "init", "body");
  if (arrowBody !== undefined) return `${text.slice(node.start, arrowBody.start).replace(/=>[\s(]*$/, "=> …")};`;
  const body = child(node, "body") ?? child(node, "value", "body");
  if (body?.type === "BlockStatement") return `${text.slice(node.start, body.start).trimEnd()};`;
  if (body?.type !== "ClassBody") return text.slice(node.start, node.end);
  const members = [...withComments(body, text)]
    .filter(([member]) => child(member, "key")?.type !== "PrivateIdentifier")
    .flatMap(([member, comment]) => [comment, signatureOf(member, text)])
    .filter((line) => line !== "");
  return `${text.slice(node.start, body.start)}{\n${members.map((line) => `  ${line}\n`).join("")}}`;
}
