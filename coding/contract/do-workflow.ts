/** The built-in workflow of `cotal do`. */
import type { BuiltInWorkflow } from "../../shared/workflows/contract/built-in.ts";

export const DO_WORKFLOW: BuiltInWorkflow = {
  specifier: "cotal/workflows/do",
  entry: "coding/workflows/do.ts",
  template: "coding/workflows/templates/do.js",
  storedEntry: "workflows/do.ts",
  importedFolders: ["coding/workflows/do", "coding/workflows/lib"],
  importedFiles: [
    "shared/core/contract/shorten.ts",
    "coding/contract/check-text.ts",
    "coding/contract/comparison-text.ts",
    "coding/contract/forge-text.ts",
    "coding/contract/lines-text.ts",
    "coding/contract/printable.ts",
    "coding/contract/review-answer.ts",
    "coding/contract/review-text.ts",
  ],
};

/** The files outside `coding/workflows` that any built-in workflow imports. They are written in the workflow language. */
export const SHARED_FILES = [...DO_WORKFLOW.importedFiles, "coding/contract/evidence-text.ts"];
