/**
 * Lets a workflow import the built-in workflow of `cotal do`, as "cotal/workflows/do".
 *
 * A run stores that workflow's files like any other imports, so an upgrade never changes a run that has started.
 */
import { readFileSync, readdirSync } from "node:fs";
import { shippedFile } from "../../core/shipped-files.ts";
import { BUILT_IN_FOLDER, type BundledFile, importedPath } from "../language/syntax/bundle.ts";
import { parseProgram } from "../language/syntax/parse.ts";

export const BUILT_IN_IMPORT = "cotal/workflows/do";

const ENTRY = "workflows/do.ts";
/** The entry imports only these. Listing them saves parsing each one to find its imports. */
const IMPORTED_FOLDERS = ["workflows/do", "workflows/lib"];
const IMPORTED_FILES = [
  "shared/core/contract/shorten.ts",
  "shared/changes/contract/check-text.ts",
  "shared/changes/contract/comparison-text.ts",
  "shared/changes/contract/forge-text.ts",
  "shared/changes/contract/lines-text.ts",
  "shared/changes/contract/printable.ts",
  "shared/changes/contract/review-answer.ts",
  "shared/changes/contract/review-text.ts",
];
/** The files outside `workflows` that any built-in workflow imports. They are written in the workflow language. */
export const SHARED_FILES = [...IMPORTED_FILES, "shared/changes/contract/evidence-text.ts"];

export const STORED_ENTRY = BUILT_IN_FOLDER + ENTRY;
export const STORED_IMPORT = `./${STORED_ENTRY}`;

/** Replaces each import of the built-in workflow with `STORED_IMPORT`. Line numbers stay the same. */
export function redirectBuiltInImports(source: string): string {
  if (!source.includes(BUILT_IN_IMPORT)) return source;
  const statements = parseProgram(source, [])?.body ?? [];
  const specifiers = statements.flatMap((node) => ("source" in node && node.source ? [node.source] : []));
  return specifiers
    .filter(({ value }) => value === BUILT_IN_IMPORT)
    .reduceRight((text, { start, end }) => `${text.slice(0, start)}"${STORED_IMPORT}"${text.slice(end)}`, source);
}

/** Returns the files of the built-in workflow. `importers` are the stored paths of the files that import it. */
export function builtInFiles(importers: readonly string[]): BundledFile[] {
  const inFolders = IMPORTED_FOLDERS.flatMap((folder) =>
    readdirSync(shippedFile(folder))
      .toSorted()
      .map((name) => `${folder}/${name}`),
  );
  const entryAliases = new Set(importers.map((importer) => importedPath(importer, STORED_IMPORT)));
  entryAliases.delete(STORED_ENTRY);
  return [ENTRY, ...inFolders, ...IMPORTED_FILES].map((path) => ({
    file: BUILT_IN_FOLDER + path,
    aliases: path === ENTRY ? [...entryAliases] : [],
    source: readFileSync(shippedFile(path), "utf8"),
  }));
}
