import { cpSync } from "node:fs";
import { join } from "node:path";
import { BUILT_IN_WORKFLOW } from "../../shared/application/contract.ts";
import { ROOT } from "./bundles.ts";

/** Copies the built-in workflows and `others`. They ship as source, because the workflow host interprets them. */
export function copyWorkflows(dir: string, ...others: string[]): void {
  for (const path of [...(BUILT_IN_WORKFLOW?.shipped ?? []), ...others])
    cpSync(join(ROOT, path), join(dir, path), { recursive: true, filter: (file) => !file.endsWith("tsconfig.json") });
}
