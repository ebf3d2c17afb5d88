/** The built-in workflow of `cotal do`. */
import type { BuiltInWorkflow } from "../../workflows/contract/built-in.ts";

export const DO_WORKFLOW: BuiltInWorkflow = {
  specifier: "cotal/workflows/do",
  entry: "workflows/do.ts",
  storedEntry: "workflows/do.ts",
  importedFolders: ["workflows/do", "workflows/lib"],
  importedFiles: [
  "shared/core/contract/shorten.ts",
  "shared/changes/contract/check-text.ts",
  "shared/changes/contract/comparison-text.ts",
  "shared/changes/contract/forge-text.ts",
  "shared/changes/contract/lines-text.ts",
  "shared/changes/contract/printable.ts",
  "shared/changes/contract/review-answer.ts",
  "shared/changes/contract/review-text.ts",
],
};

/** The files outside `workflows` that any built-in workflow imports. They are written in the workflow language. */
export const SHARED_FILES = [...DO_WORKFLOW.importedFiles, "shared/changes/contract/evidence-text.ts"];
