/** Measures Go with the profiles of `go test`. `scripts/go-wrapper.sh` asks for them. */
import { basename, dirname, join } from "node:path";
import { findProgram } from "../../../setup/files.ts";
import { readScript } from "../../../../shared/core/scripts.ts";
import { forEachLine } from "../../processes/stream-text.ts";
import { readFile, reportedNames, searchFiles } from "../observe/project.ts";
import type { Events } from "./events.ts";
import { codeLines, findShortCircuits } from "./go-source.ts";
import { type FileLines, type Part, linesOfParts, partState } from "./line-states.ts";
import { type Recorder, type Recording, contentOf, inLanguage, writeFile } from "./recording.ts";

/** Such as `example.com/app/sum.go:3.24,5.2 1 0`: a file, a block's start and end, its statements and its count. */
const BLOCK = /^(.+):(\d+)\.(\d+),(\d+)\.(\d+) (\d+) (\d+)$/;
/** Each changed line is compared with each block of its file. */
const MAX_BLOCKS_PER_FILE = 10_000;
/** A part of a line with nothing to run, such as `} else {`. */
const NO_CODE = /^(?:[\s{}(),;]|else\b)*$/;
/** For `git grep`. A test that builds a program, or starts itself again, runs code of which no profile knows. */
const STARTS_GO_PROGRAM = String.raw`"go", *"(build|run|install)"|Command(Context)?\(.*os\.Args\[0\]|os\.Executable\(\)`;

/** Lines and columns count from 1, and a column is a byte. */
type Block = { readonly start: readonly [number, number]; readonly end: readonly [number, number]; hasRun: boolean };

export async function recordGo(recording: Recording): Promise<Recorder | undefined> {
  const { project, folder, environment, changedLines } = recording;
  const packages = new Map<string, string>();
  for (const path of inLanguage("go", changedLines.keys())) {
    const [name] = await reportedNames(project, path);
    if (name !== undefined) packages.set(path, name);
  }
  if (packages.size === 0 || findProgram(environment, "go") === undefined) return undefined;

  const wrappers = join(folder, "wrapper-of-go");
  const wrapper = readScript("coding/manager/evidence/lines/scripts/go-wrapper.sh");
  await writeFile(recording, join(wrappers, "go"), wrapper);
  // `-coverpkg` makes Go load the packages twice, and a project with one package does not need it.
  const directories = new Set(inLanguage("go", project.kinds.keys()).map((path) => dirname(path)));
  if (directories.size > 1)
    await writeFile(recording, join(wrappers, "packages"), [...new Set(packages.values())].join(","));
  return { language: "go", variables: { PATH: wrappers }, collect: (events) => collect(recording, events, packages) };
}

/** `packages` has the import path of each changed file's package. */
async function collect(
  recording: Recording,
  events: Events,
  packages: ReadonlyMap<string, string>,
): Promise<Map<string, FileLines>> {
  const { project, changedLines } = recording;
  const nameOf = (path: string): string => `${packages.get(path)}/${basename(path)}`;
  const blocks = new Map([...packages.keys()].map((path) => [nameOf(path), new Map<string, Block>()]));
  const [, hasNarrowProfile, startingTests] = await Promise.all([
    readProfiles(recording, "all", blocks),
    readProfiles(recording, "own", blocks),
    searchFiles(project, STARTS_GO_PROGRAM, ["*_test.go"]),
  ]);
  const startsPrograms = startingTests.length > 0;

  const files = new Map<string, FileLines>();
  for (const [path, importPath] of packages) {
    const own = [...(blocks.get(nameOf(path))?.values() ?? [])];
    if (own.length === 0 || own.length > MAX_BLOCKS_PER_FILE) continue;
    const code = codeLines(await readFile(project, path));
    const mayRunElsewhere = hasNarrowProfile && (await isImported(recording, path, importPath));
    const isComplete = !startsPrograms && !mayRunElsewhere && !events.unobserved.has("go");
    files.set(path, linesOfParts(partsOf(own, code, changedLines.get(path) ?? [], isComplete)));
  }
  return files;
}

function partsOf(
  blocks: readonly Block[],
  code: readonly string[],
  changed: readonly number[],
  isComplete: boolean,
): Part[] {
  const parts = blocks.map((block): Part => ({
    lines: changed.filter((line) => hasCodeOn(block, line, code[line - 1] ?? "")),
    state: partState(block.hasRun, isComplete),
  }));
  // A profile does not show whether the right side of `&&` or `||` ran.
  const executable = new Set(parts.flatMap(({ lines }) => lines));
  for (const { lines, bodyLine } of findShortCircuits(code)) {
    if (bodyLine !== undefined && bodyAfter(blocks, code, bodyLine)?.hasRun === true) continue;
    parts.push({ lines: lines.filter((line) => executable.has(line)), state: "unknown" });
  }
  return parts;
}

/** Returns the block that starts at the brace which ends a line, or at the first statement after that brace. */
function bodyAfter(blocks: readonly Block[], code: readonly string[], line: number): Block | undefined {
  const braceColumn = code[line - 1]?.trimEnd().length ?? 0;
  const nextLine = code.findIndex((text, index) => index >= line && text.trim() !== "") + 1;
  const isEmpty = code[nextLine - 1]?.trimStart().startsWith("}") === true;
  const startsBody = ({ start }: Block): boolean =>
    (start[0] === line && start[1] >= braceColumn) || start[0] === nextLine;
  const [first] = blocks.filter(startsBody).toSorted((a, b) => a.start[0] - b.start[0] || a.start[1] - b.start[1]);
  return isEmpty ? undefined : first;
}

/** Adds to the blocks of each file, and returns whether there was a profile. The wrapper names the two scopes. */
async function readProfiles(
  recording: Recording,
  scope: "all" | "own",
  blocks: ReadonlyMap<string, Map<string, Block>>,
): Promise<boolean> {
  let hasProfile = false;
  await forEachLine(contentOf(recording, join(recording.folder, `go-${scope}.*`)), (text) => {
    hasProfile = true;
    const [, name = "", ...numbers] = BLOCK.exec(text) ?? [];
    const [startLine = 0, startColumn = 0, endLine = 0, endColumn = 0, statements = 0, count = 0] = numbers.map(Number);
    const known = blocks.get(name);
    if (known === undefined || statements === 0) return;
    // Each test program lists the block again.
    const key = `${startLine}.${startColumn}`;
    const hasRun = count > 0 || known.get(key)?.hasRun === true;
    known.set(key, { start: [startLine, startColumn], end: [endLine, endColumn], hasRun });
  });
  return hasProfile;
}

/** Whether the tests of another package could run this one. */
async function isImported({ project }: Recording, path: string, importPath: string): Promise<boolean> {
  const importers = await searchFiles(project, `"${importPath}"`, ["*.go"]);
  return importers.some((importer) => dirname(importer) !== dirname(path));
}

function hasCodeOn({ start, end }: Block, line: number, text: string): boolean {
  if (line < start[0] || line > end[0]) return false;
  return !NO_CODE.test(text.slice(line === start[0] ? start[1] - 1 : 0, line === end[0] ? end[1] - 1 : undefined));
}
