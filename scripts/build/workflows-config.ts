import { dirname, join } from "node:path";
import { BUILT_IN_WORKFLOW } from "../../shared/application/contract.ts";

/** The TypeScript project of the application's workflows, which have the workflow language's globals. */
export const WORKFLOWS_CONFIG: string | undefined =
  BUILT_IN_WORKFLOW && join(dirname(BUILT_IN_WORKFLOW.entry), "tsconfig.json");
