/** Finds import cycles among the product's files, and among the folders of a daemon. Type-only and dynamic imports count. */
import { importsOf, isProductSource, parseSource, resolveImport } from "./source.ts";
import { type Finding, type Tree } from "./tree.ts";

type Graph = ReadonlyMap<string, Iterable<string>>;

export function checkCycles(tree: Tree): Finding {
  const targetsOf = (file: string): string[] =>
    importsOf(parseSource(file, tree.read(file))).flatMap(({ specifier = "" }) => resolveImport(file, specifier) ?? []);
  const files = new Map(tree.files.filter(isProductSource).map((file) => [file, targetsOf(file)]));
  const problems = [
    ...cyclesIn(files).map((cycle) => `import cycle: ${cycle}`),
    ...cyclesIn(folderGraph(files)).map((cycle) => `cycle between folders: ${cycle}`),
  ];
  return { problems };
}

function cyclesIn(graph: Graph): string[] {
  const cycles = new Set<string>();
  const unvisited = new Set(graph.keys());

  function visit(node: string, importers: readonly string[]): void {
    const path = [...importers, node];
    if (importers.includes(node)) cycles.add(path.slice(path.indexOf(node)).join(" -> "));
    if (unvisited.delete(node)) for (const target of graph.get(node) ?? []) visit(target, path);
  }

  for (const node of unvisited) visit(node, []);
  return [...cycles];
}

/** A daemon, and the folder directly below it, such as `services/auth/edge`. */
const DAEMON_FOLDER = /^(services\/[^/]+)\/[^/]+(?=\/)/;

/** Maps each folder of a daemon to the other folders of that daemon that it imports. */
function folderGraph(files: Graph): Graph {
  const graph = new Map<string, Set<string>>();
  for (const [file, targets] of files) {
    const [folder, daemon] = DAEMON_FOLDER.exec(file) ?? [];
    if (folder === undefined) continue;
    for (const target of targets) {
      const [other, itsDaemon] = DAEMON_FOLDER.exec(target) ?? [];
      if (other !== undefined && other !== folder && itsDaemon === daemon)
        graph.set(folder, (graph.get(folder) ?? new Set<string>()).add(other));
    }
  }
  return graph;
}
