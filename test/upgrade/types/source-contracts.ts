/** The contracts that only TypeScript describes: the SDK, the workflow built-ins, and JSON that has no schema. */
import { globSync } from "node:fs";
import { join } from "node:path";
import type { CallExpression, Node, SourceFile } from "typescript/unstable/ast";
import { isCallExpression, isObjectLiteralExpression } from "typescript/unstable/ast/is";
import { API, type Checker, type Project, SymbolFlags, type Type } from "typescript/unstable/sync";
import { onTestFinished } from "vitest";
import { cliOverlay } from "./cli-overlay.ts";
import type { Contract } from "./shape.ts";
import { membersOf, typeShape } from "./type-shape.ts";

/** The files whose one call of `JSON.stringify` writes a body that other programs read. */
const BODIES = {
  notification: "cli/webhooks/notify/destinations.ts",
  "trigger answer": "cli/webhooks/triggers/listener.ts",
  "health answer": "shared/daemon/process/health-server.ts",
};
const BUILT_INS = "exports/workflow.d.ts";
/** The functions that print their first argument with `--json`. */
const PRINTS_ITEM = /\bout\.(?:item|notice|write)$|^wellFormedJson$/;

function descendants(node: Node, found: Node[] = []): Node[] {
  found.push(node);
  node.forEachChild((each) => void descendants(each, found));
  return found;
}

function sourceOf({ program }: Project, file: string): SourceFile {
  const source = program.getSourceFile(file);
  if (source === undefined) throw new Error(`${file} is not in the program. If it has moved, list both paths here.`);
  return source;
}

function callsOf(source: SourceFile, callee: RegExp): CallExpression[] {
  const nameOf = ({ expression }: CallExpression) => source.text.slice(expression.pos, expression.end).trim();
  return descendants(source)
    .filter(isCallExpression)
    .filter((call) => callee.test(nameOf(call)));
}

function firstArgumentTypes(checker: Checker, { arguments: [first] }: CallExpression): Type[] {
  return first === undefined ? [] : membersOf(checker, checker.getTypeAtLocation(first));
}

function kindsOf(checker: Checker, type: Type): string[] {
  const kind = checker.getPropertyOfType(type, "kind");
  const members = kind === undefined ? [] : membersOf(checker, checker.getTypeOfSymbol(kind));
  return members.flatMap((member) => (member.isStringLiteralType() ? [member.value] : []));
}

/** One contract for each `kind`, whichever commands print it. */
function cliContracts(project: Project, files: readonly string[]): Contract[] {
  const { checker } = project;
  const types = files.flatMap((file) => {
    const source = sourceOf(project, file);
    // These reach the output through another function or a list.
    const passedOn = descendants(source)
      .filter(isObjectLiteralExpression)
      .filter(({ pos, end }) => /\bkind\b/.test(source.text.slice(pos, end)))
      .filter((literal) => checker.getContextualType(literal)?.getAliasSymbol()?.name === "Item");
    return [
      ...callsOf(source, PRINTS_ITEM).flatMap((call) => firstArgumentTypes(checker, call)),
      ...passedOn.flatMap((literal) => membersOf(checker, checker.getTypeAtLocation(literal))),
    ];
  });
  const items = types.flatMap((type) => kindsOf(checker, type).map((kind) => ({ kind, type })));
  return [...Map.groupBy(items, ({ kind }) => kind)].map(([kind, variants]) => ({
    name: `json ${kind}`,
    shape: typeShape(
      checker,
      variants.map(({ type }) => type),
    ),
    direction: "output",
  }));
}

function bodyContracts(project: Project, root: string): Contract[] {
  return Object.entries(BODIES).map(([name, file]) => {
    const [call, ...others] = callsOf(sourceOf(project, join(root, file)), /^JSON\.stringify$/);
    if (call === undefined || others.length > 0) throw new Error(`${file} must call JSON.stringify exactly once`);
    return { name, shape: typeShape(project.checker, firstArgumentTypes(project.checker, call)), direction: "output" };
  });
}

function* sdkContracts(project: Project, root: string): Generator<Contract> {
  const { checker } = project;
  const shapeOf = (type: Type | undefined) => typeShape(checker, membersOf(checker, type));
  for (const file of globSync("*.ts", { cwd: join(root, "exports/source") }).sort()) {
    const module = checker.getSymbolAtLocation(sourceOf(project, join(root, "exports/source", file)));
    for (const exported of module === undefined ? [] : checker.getExportsOfModule(module)) {
      const symbol = exported.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      const name = `${file.replace(".ts", "")} ${exported.name}`;
      if (symbol.flags & SymbolFlags.Value)
        yield { name: `sdk ${name}`, shape: shapeOf(checker.getTypeOfSymbol(symbol)), direction: "output" };
      if (symbol.flags & SymbolFlags.Type)
        yield { name: `type ${name}`, shape: shapeOf(checker.getDeclaredTypeOfSymbol(symbol)), direction: "unknown" };
    }
  }
}

function builtInContracts(project: Project, root: string): Contract[] {
  const { checker } = project;
  const source = sourceOf(project, join(root, BUILT_INS));
  const names = new Set([...source.text.matchAll(/^declare (?:const|function) (\w+)/gm)].map(([, name = ""]) => name));
  return [...names].map((name) => {
    const symbol = checker.resolveName(name, SymbolFlags.Value, source);
    const shape = typeShape(checker, membersOf(checker, symbol && checker.getTypeOfSymbol(symbol)));
    return { name: `workflow ${name}`, shape, direction: "output" };
  });
}

/** Starts a compiler for the source under `root`. The shapes can be described until the current test ends. */
export function sourceContracts(root: string): Contract[] {
  const overlay = cliOverlay(root);
  const cliFiles = [...overlay.keys()];
  const config = join(root, "tsconfig.surface.json");
  const files = [...cliFiles, ...Object.values(BODIES), BUILT_INS];
  overlay.set(config, JSON.stringify({ extends: "./tsconfig.json", include: ["exports/source"], files }));
  const api = new API({ cwd: root, fs: { readFile: (file) => overlay.get(file) } });
  onTestFinished(() => api.close());
  const project = api.updateSnapshot({ openProjects: [config] }).getProject(config);
  if (project === undefined) throw new Error(`Cannot load the source in ${root}`);
  return [
    ...bodyContracts(project, root),
    ...cliContracts(project, cliFiles),
    ...sdkContracts(project, root),
    ...builtInContracts(project, root),
  ];
}
