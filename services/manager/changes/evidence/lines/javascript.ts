/** Measures JavaScript and TypeScript under Node.js, with any test runner. `scripts/record-lines.cjs` says how. */
import { join } from "node:path";
import { findProgram } from "../../../../../shared/changes/setup/files.ts";
import { readScript } from "../../../../../shared/core/scripts.ts";
import { readFile } from "../observe/project.ts";
import { linesFromEvents } from "./events.ts";
import type { Statement } from "./javascript-statements.ts";
import { type Events, type FileLines, type Recorder, type Recording, inLanguage, writeFile } from "./recording.ts";

/** Parsing a longer file would keep the manager busy. It is usually a generated one. */
const MAX_SOURCE_CHARACTERS = 500_000;

type JavaScriptSettings = {
  readonly checkout: string;
  /** The word in `NODE_OPTIONS` that loads the recorder. */
  readonly option: string;
  readonly watched: readonly string[];
  readonly statements: Readonly<Record<string, readonly Statement[]>>;
};

export async function recordJavaScript(recording: Recording): Promise<Recorder | undefined> {
  const { checkout, folder, environment } = recording;
  const watched = inLanguage("javascript", recording.watched);
  if (watched.length === 0) return undefined;
  const statements = await findStatements(recording);

  // Coverage tools leave out what is in `node_modules`.
  const recorder = join(folder, "node_modules", "record-lines.cjs");
  const option = `--require=${JSON.stringify(recorder)}`;
  const settings: JavaScriptSettings = {
    checkout: checkout.path,
    option,
    watched,
    statements: Object.fromEntries(statements),
  };
  const wrappers = join(folder, "node-wrapper");
  const files = {
    [recorder]: readScript("services/manager/changes/evidence/lines/scripts/record-lines.cjs"),
    [join(folder, "javascript.json")]: JSON.stringify(settings),
    [join(wrappers, "node")]: readScript("services/manager/changes/evidence/lines/scripts/node-wrapper.sh"),
    [join(wrappers, "option")]: option,
  };
  await Promise.all(Object.entries(files).map(([path, text]) => writeFile(recording, path, text)));

  const hasNode = findProgram(environment, "node") !== undefined;
  return {
    language: "javascript",
    variables: {
      NODE_OPTIONS: `${environment["NODE_OPTIONS"] ?? ""} ${option}`.trim(),
      ...(hasNode && { PATH: wrappers }),
    },
    collect: (events) => collect(events, statements),
  };
}

async function findStatements({ project, changedLines }: Recording): Promise<Map<string, Statement[]>> {
  // Only a manager that measures JavaScript needs the parser.
  const { changedStatements } = await import("./javascript-statements.ts");
  const statements = new Map<string, Statement[]>();
  for (const path of inLanguage("javascript", changedLines.keys())) {
    const source = await readFile(project, path);
    const changed = changedLines.get(path) ?? [];
    const found = source.length > MAX_SOURCE_CHARACTERS ? undefined : changedStatements(path, source, changed);
    if (found !== undefined) statements.set(path, found);
  }
  return statements;
}

function collect(events: Events, statements: ReadonlyMap<string, readonly Statement[]>): Map<string, FileLines> {
  const files = new Map<string, FileLines>();
  for (const [path, own] of statements) {
    if (own.length > 0 && !events.watched.has(path)) continue;
    const lines = linesFromEvents(events, path, "javascript");
    // A build removed these statements, or its source map does not show where they went.
    const known = new Set([...lines.ran, ...lines.notRun]);
    const lost = own.flatMap((each) => (each.needsPlace ? each.lines : [])).filter((line) => !known.has(line));
    files.set(path, { ...lines, unseen: [...new Set([...lines.unseen, ...lost])].toSorted((a, b) => a - b) });
  }
  return files;
}
