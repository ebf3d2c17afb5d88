/**
 * Lets a workflow import the application's built-in workflow.
 *
 * A run stores that workflow's files like any other imports, so an upgrade never changes a run that has started.
 */
import { readFileSync, readdirSync } from "node:fs";
import { shippedFile } from "../../core/shipped-files.ts";
import type { BuiltInWorkflow } from "../contract/built-in.ts";
import { BUILT_IN_FOLDER, type BundledFile, importedPath } from "../language/syntax/bundle.ts";
import { parseProgram } from "../language/syntax/parse.ts";

export const storedPathOf = ({ storedEntry }: BuiltInWorkflow): string => BUILT_IN_FOLDER + storedEntry;
export const storedImportOf = (workflow: BuiltInWorkflow): string => `./${storedPathOf(workflow)}`;

/** Replaces each import of the built-in workflow with its stored form. Line numbers stay the same. */
export function redirectBuiltInImports(workflow: BuiltInWorkflow | undefined, source: string): string {
  if (workflow === undefined || !source.includes(workflow.specifier)) return source;
  const statements = parseProgram(source, [])?.body ?? [];
  const specifiers = statements.flatMap((node) => ("source" in node && node.source ? [node.source] : []));
  const stored = storedImportOf(workflow);
  return specifiers
    .filter(({ value }) => value === workflow.specifier)
    .reduceRight((text, { start, end }) => `${text.slice(0, start)}"${stored}"${text.slice(end)}`, source);
}

/** Returns the files of the built-in workflow. `importers` are the stored paths of the files that import it. */
export function builtInFiles(workflow: BuiltInWorkflow, importers: readonly string[]): BundledFile[] {
  const { entry, importedFolders, importedFiles } = workflow;
  const inFolders = importedFolders.flatMap((folder) =>
    readdirSync(shippedFile(folder))
      .toSorted()
      .map((name) => `${folder}/${name}`),
  );
  const entryAliases = new Set(importers.map((importer) => importedPath(importer, storedImportOf(workflow))));
  entryAliases.delete(BUILT_IN_FOLDER + entry);
  return [entry, ...inFolders, ...importedFiles].map((path) => ({
    file: BUILT_IN_FOLDER + path,
    aliases: path === entry ? [...entryAliases] : [],
    source: readFileSync(shippedFile(path), "utf8"),
  }));
}
