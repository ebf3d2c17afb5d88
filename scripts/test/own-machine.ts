/** Identifies the files that need a quiet machine, or that load one for many minutes. */
import { type ProjectName, projectOf } from "./suites.ts";

const QUIET_PROJECTS: readonly ProjectName[] = ["container-long", "solo"];
/** These repeat one operation for many minutes. */
const SOAK_FILES: readonly string[] = [
  "test/agents/many-spawns.long.test.ts",
  "test/identity/auth-junk.long.test.ts",
  "test/identity/auth-memory.long.test.ts",
  "test/workflows/many-failed.long.test.ts",
  "test/workflows/workflow-differential.long.test.ts",
];

export const needsOwnMachine = (file: string): boolean =>
  QUIET_PROJECTS.includes(projectOf(file)) || SOAK_FILES.includes(file);
