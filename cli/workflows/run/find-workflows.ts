/** Finds a project's workflow files. Nothing marks a file as a workflow, so this judges by its text. */
import { statSync } from "node:fs";
import { join, posix } from "node:path";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { listIfThere, tryReadFile } from "../../../shared/core/files.ts";
import { LIMITS } from "../../../shared/workflows/language/index.ts";

/** `file` is relative to the project. `summary` is the first sentence of its opening comment, or empty. */
export type WorkflowFile = { readonly file: string; readonly summary: string };

const FOLDERS = [".", "workflows", ".cotal/workflows"];
const STEP =
  /\bcotal\.(?:input|output|call|post|exec|diff|land|child)\b|\bawait (?:spawn|participant|checkpoint|sleep|wait|waitUntil|parallel|fanOut|race)\(/;
/** A workflow's main file exports nothing, and imports no package. */
const OTHER_PROGRAM = /^export (?!type |\{\s*\})|^import (?!type ).*["'][^."'][^"']*["'];?\s*$|\brequire\(/m;
const MAX_SUMMARY_LENGTH = 200;

export function findWorkflows(project: string): WorkflowFile[] {
  const files = FOLDERS.filter((folder) => statSync(join(project, folder), { throwIfNoEntry: false })?.isDirectory())
    .flatMap((folder) => listIfThere(join(project, folder)).map((name) => posix.join(folder, name)))
    .filter((file) => /(?<!\.d)\.m?[jt]s$/.test(file));
  return files.toSorted().flatMap((file) => {
    const stats = statSync(join(project, file), { throwIfNoEntry: false });
    const text = stats?.isFile() === true && stats.size <= LIMITS.sourceBytes ? tryReadFile(join(project, file)) : "";
    return text !== undefined && STEP.test(text) && !OTHER_PROGRAM.test(text) ? { file, summary: summaryOf(text) } : [];
  });
}

function summaryOf(text: string): string {
  const comment = /^(?:\/\/ .*\r?\n)+/.exec(text)?.[0].replaceAll(/^\/\/|\s*\n/gm, "") ?? "";
  const [sentence = ""] = comment.trim().split(/(?<=\.) /);
  return keepStart(sentence, MAX_SUMMARY_LENGTH, "…");
}
