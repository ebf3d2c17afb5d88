/** Measures JavaScript, TypeScript and Vue under Node.js, with any test runner. `scripts/record-lines.cjs` says how. */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { findProgram } from "../../../../setup/files.ts";
import { readScript } from "../../../../../shared/core/scripts.ts";
import { readFile } from "../../observe/project.ts";
import { type Events, partsFromEvents } from "../events.ts";
import { type FileLines, type Part, linesOfParts } from "../line-states.ts";
import { type Recorder, type Recording, inLanguage, writeFile } from "../recording.ts";
import type { ChangedFile } from "./parts.ts";

/** Parsing a longer file would keep the manager busy. It is usually a generated one. */
const MAX_SOURCE_CHARACTERS = 500_000;
/** A child's environment that has this variable is derived from the check's. */
const MARKER_VARIABLE = "COTAL_MEASURES_LINES";
const RECORDER_FILES = [
  "callers.cjs",
  "child-processes.cjs",
  "events.cjs",
  "instrument.cjs",
  "intercept-compile.cjs",
  "intercept-import.cjs",
  "load-hook.mjs",
  "match-parts.cjs",
  "origin.cjs",
  "probes.cjs",
  "record-lines.cjs",
  "regions.cjs",
  "v8-coverage.cjs",
  "watch-scripts.cjs",
];

type JavaScriptSettings = {
  readonly checkout: string;
  /** The word in `NODE_OPTIONS` that loads the recorder. */
  readonly option: string;
  readonly marker: string;
  readonly watched: readonly string[];
  /** The files that need probes. */
  readonly measured: readonly string[];
};

const script = (name: string): string => readScript(`coding/manager/evidence/lines/javascript/scripts/${name}`);

const hasChangedCode = ({ parts, templateLines }: ChangedFile): boolean =>
  templateLines.length > 0 || parts.some(({ lines }) => lines.length > 0);

export async function recordJavaScript(recording: Recording): Promise<Recorder | undefined> {
  const { checkout, folder, environment } = recording;
  const watched = inLanguage("javascript", recording.watched);
  if (watched.length === 0) return undefined;
  const changedFiles = await divideChangedFiles(recording);
  const measured = [...changedFiles].filter(([, file]) => hasChangedCode(file));

  // Coverage tools and compilers leave out what is in `node_modules`.
  const modules = join(folder, "node_modules");
  const option = `--require=${JSON.stringify(join(modules, "record-lines.cjs"))}`;
  const settings: JavaScriptSettings = {
    checkout: checkout.path,
    option,
    marker: MARKER_VARIABLE,
    watched,
    measured: measured.map(([path]) => path),
  };
  const wrappers = join(folder, "node-wrapper");
  const files = {
    ...Object.fromEntries(RECORDER_FILES.map((name) => [join(modules, name), script(name)])),
    [join(modules, "acorn.cjs")]: readFileSync(createRequire(import.meta.url).resolve("acorn"), "utf8"),
    [join(folder, "javascript.json")]: JSON.stringify(settings),
    [join(folder, "javascript-parts.json")]: JSON.stringify(Object.fromEntries(measured)),
    [join(wrappers, "node")]: script("node-wrapper.sh"),
    [join(wrappers, "option")]: option,
  };
  await Promise.all(Object.entries(files).map(([path, text]) => writeFile(recording, path, text)));

  const hasNode = findProgram(environment, "node") !== undefined;
  return {
    language: "javascript",
    variables: {
      NODE_OPTIONS: `${environment["NODE_OPTIONS"] ?? ""} ${option}`.trim(),
      [MARKER_VARIABLE]: "1",
      ...(hasNode && { PATH: wrappers }),
    },
    collect: (events) => collect(events, changedFiles),
  };
}

async function divideChangedFiles({ project, changedLines }: Recording): Promise<Map<string, ChangedFile>> {
  // Only a manager that measures JavaScript needs the parser.
  const { divideFile } = await import("./parts.ts");
  const files = new Map<string, ChangedFile>();
  for (const path of inLanguage("javascript", changedLines.keys())) {
    const source = await readFile(project, path);
    const changed = changedLines.get(path) ?? [];
    const file = source.length > MAX_SOURCE_CHARACTERS ? undefined : divideFile(path, source, changed);
    if (file !== undefined) files.set(path, file);
  }
  return files;
}

function collect(events: Events, changedFiles: ReadonlyMap<string, ChangedFile>): Map<string, FileLines> {
  const files = new Map<string, FileLines>();
  for (const [path, file] of changedFiles) {
    if (hasChangedCode(file) && !events.watched.has(path)) continue;
    const reported = partsFromEvents(events, path, "javascript");
    files.set(path, linesOfParts([...reported.values(), ...partsWithoutProbe(file, reported)]));
  }
  return files;
}

/** A build removed these, or its source map does not show where they went. */
function partsWithoutProbe({ parts, templateLines }: ChangedFile, reported: ReadonlyMap<string, Part>): Part[] {
  const linesWithProbe = new Set([...reported.values()].flatMap(({ lines }) => lines));
  const inScripts = parts.filter(({ id }) => !reported.has(id)).flatMap(({ lines }) => lines);
  const inTemplate = templateLines.filter((line) => !linesWithProbe.has(line));
  return [{ lines: [...inScripts, ...inTemplate], state: "unknown" }];
}
