/** Reads the state directories and secret files of earlier releases. */
import type { StackRecord } from "./stack-record.ts";

/**
 * Whether 0.2.0 or earlier started the manager, which then has one workspace for all spaces.
 * Tested in test/spaces/cli-projects.slow.test.ts.
 */
export function predatesProjects({ manager, daemons }: StackRecord): boolean {
  return manager === undefined && daemons?.includes("manager") === true;
}
