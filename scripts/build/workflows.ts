import { cpSync } from "node:fs";
import { join } from "node:path";
import { SHARED_FILES } from "../../coding/contract/do-workflow.ts";
import { ROOT } from "./bundles.ts";

/** Copies the built-in workflows and `others`. They ship as source, because the workflow host interprets them. */
export function copyWorkflows(dir: string, ...others: string[]): void {
  for (const path of ["coding/workflows", ...SHARED_FILES, ...others])
    cpSync(join(ROOT, path), join(dir, path), { recursive: true, filter: (file) => !file.endsWith("tsconfig.json") });
}
