/** Finds a project's workflow files. Nothing marks a file as a workflow, so this judges by its text. */
import { statSync } from "node:fs";
import { join, posix } from "node:path";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { listIfThere, tryReadFile } from "../../../shared/core/files.ts";
import { LIMITS } from "../../../shared/workflows/language/index.ts";
import { BUILT_IN_WORKFLOW } from "../../../shared/application/contract.ts";

/** `file` is relative to the project. `summary` is the first sentence of its opening comment, or empty. */
export type WorkflowFile = { readonly file: string; readonly summary: string };

const FOLDERS = [".", "workflows", ".cotal/workflows"];
const STEP =
  /\bcotal\.(?:input|output|call|post|request|exec|diff|land|child)\b|\bawait (?:spawn|participant|checkpoint|sleep|wait|waitUntil|parallel|fanOut|race)\(/;
/** The line `await doTask({` of the `do.js` that `cotal init` writes. */
const CALLS_BUILT_IN = /^await doTask\(/m;
/** A workflow's main file exports at most its version, and imports no package. */
const OTHER_PROGRAM =
  /^export (?!type |const doVersion\b|\{\s*\})|^import (?!type ).*["'][^."'][^"']*["'];?\s*$|\brequire\(/m;
const MAX_SUMMARY_LENGTH = 200;

export function findWorkflows(project: string): WorkflowFile[] {
  const files = FOLDERS.filter((folder) => statSync(join(project, folder), { throwIfNoEntry: false })?.isDirectory())
    .flatMap((folder) => listIfThere(join(project, folder)).map((name) => posix.join(folder, name)))
    .filter((file) => /(?<!\.d)\.m?[jt]s$/.test(file));
  return files.toSorted().flatMap((file) => {
    const stats = statSync(join(project, file), { throwIfNoEntry: false });
    const text = stats?.isFile() === true && stats.size <= LIMITS.sourceBytes ? tryReadFile(join(project, file)) : "";
    return text !== undefined && isWorkflow(text) ? { file, summary: summaryOf(text) } : [];
  });
}

function isWorkflow(text: string): boolean {
  if (CALLS_BUILT_IN.test(text) && BUILT_IN_WORKFLOW !== undefined && text.includes(BUILT_IN_WORKFLOW.specifier))
    return true;
  return STEP.test(text) && !OTHER_PROGRAM.test(text);
}

function summaryOf(text: string): string {
  const comment = /^(?:\/\/ .*\r?\n)+/.exec(text)?.[0].replaceAll(/^\/\/|\s*\n/gm, "") ?? "";
  const [sentence = ""] = comment.trim().split(/(?<=\.) /);
  return keepStart(sentence, MAX_SUMMARY_LENGTH, "…");
}
