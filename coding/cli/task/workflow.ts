/** Chooses the program that a task runs: the built-in workflow, or the project's own `do.js`. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { shippedFile } from "../../../shared/core/shipped-files.ts";
import { readTextFile } from "../../../shared/core/text-file.ts";
import { builtInFiles, storedImportOf } from "../../../shared/workflows/client/built-in.ts";
import { readWorkflow } from "../../../shared/workflows/client/read-workflow.ts";
import { filesOf, isBuiltInFile, mainSource, pack } from "../../../shared/workflows/language/syntax/bundle.ts";
import { DO_WORKFLOW } from "../../contract/do-workflow.ts";
import type { Output } from "../../../cli/core/output/output.ts";
import { loadProgram } from "../../../cli/workflows/run/program-file.ts";
import { releaseOfCopy } from "../migrations/copied-workflows.ts";
import { WORKFLOW } from "./task.ts";
import { type Feature, describeMissing, missingFeatures } from "./workflow-features.ts";

/** What `cotal init` writes. It calls the built-in workflow without options. */
const TEMPLATE = DO_WORKFLOW.template;

export type TaskWorkflow = {
  readonly source: string;
  /** The project's file, unless the built-in workflow runs instead. */
  readonly file: string | undefined;
  /** The features of `cotal do` that it would ignore. */
  readonly missing: readonly Feature[];
};

export const builtInWorkflow = (): TaskWorkflow => ({
  source: readWorkflow(shippedFile(TEMPLATE)).source,
  file: undefined,
  missing: [],
});

const STORED_IMPORT = storedImportOf(DO_WORKFLOW);

export const importsBuiltIn = (source: string): boolean => filesOf(source).some(({ file }) => isBuiltInFile(file));

/** Returns undefined if the project's workflow has errors, after printing them. */
export function chooseWorkflow(project: string, out: Output): TaskWorkflow | undefined {
  const file = join(project, WORKFLOW);
  if (!existsSync(file)) return builtInWorkflow();
  const text = readTextFile(file);
  // The workflow host checks every program too, so this one need not be compiled here.
  if (text === readTextFile(shippedFile(TEMPLATE))) return { ...builtInWorkflow(), file };
  const release = releaseOfCopy(text);
  if (release !== undefined) {
    out.note(`${file} is an unedited copy from Cotal ${release}, so the built-in workflow runs. You can delete it.`);
    return builtInWorkflow();
  }
  const source = loadProgram(file, out)?.source;
  if (source === undefined) return undefined;
  if (importsBuiltIn(source)) return { source, file, missing: [] };
  const missing = missingFeatures(source);
  out.note(describeMissing(file, missing));
  return { source, file, missing };
}

/**
 * Brings a task's program that was stored earlier, as a trigger's is, up to this version's built-in workflow. What the
 * user wrote stays as it was stored.
 */
export function withCurrentBuiltIn(stored: string): string {
  if (!importsBuiltIn(stored)) return releaseOfCopy(stored) === undefined ? stored : builtInWorkflow().source;
  const main = mainSource(stored);
  const ownFiles = filesOf(stored).filter(({ file }) => !isBuiltInFile(file));
  const importers = [{ file: "", source: main }, ...ownFiles].filter(({ source }) => source.includes(STORED_IMPORT));
  return pack(main, [
    ...ownFiles,
    ...builtInFiles(
      DO_WORKFLOW,
      importers.map(({ file }) => file),
    ),
  ]);
}
