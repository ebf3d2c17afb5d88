/** The built-in workflow of `cotal do`. */
import type { BuiltInWorkflow } from "../../shared/workflows/contract/built-in.ts";

/** These are written in the workflow language too. */
const IMPORTED_FILES = [
  "shared/core/contract/shorten.ts",
  "coding/contract/check-text.ts",
  "coding/contract/comparison-text.ts",
  "coding/contract/forge-text.ts",
  "coding/contract/lines-text.ts",
  "coding/contract/printable.ts",
  "coding/contract/review-answer.ts",
  "coding/contract/review-text.ts",
];

export const DO_WORKFLOW: BuiltInWorkflow = {
  specifier: "cotal/workflows/do",
  entry: "coding/workflows/do.ts",
  template: "coding/workflows/templates/do.js",
  storedEntry: "workflows/do.ts",
  importedFolders: ["coding/workflows/do", "coding/workflows/lib"],
  importedFiles: IMPORTED_FILES,
  shipped: ["coding/workflows", ...IMPORTED_FILES, "coding/contract/evidence-text.ts"],
};
