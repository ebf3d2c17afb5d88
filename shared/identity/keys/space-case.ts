/** Space names are directory names, so on a file system that ignores case, `Main` would get the files of `main`. */
import { existsSync } from "node:fs";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { tryListFolder } from "../../core/files.ts";
import { trustPaths } from "./folder.ts";

/**
 * Returns the existing space whose directory this one would share. Off Linux, case is assumed to be ignored. `others`
 * are spaces that have only the broker's directories.
 */
export function caseVariant(state: string, space: string, others: readonly string[] = []): string | undefined {
  const paths = trustPaths(state);
  const names = [...tryListFolder(paths.spaces), ...others];
  if (names.includes(space) || (process.platform === "linux" && !existsSync(paths.space(space)))) return undefined;
  return names.find((name) => name.toLowerCase() === space.toLowerCase());
}

export function assertNoCaseVariant(state: string, space: string, others?: readonly string[]): void {
  const existing = caseVariant(state, space, others);
  if (existing === undefined) return;
  throw notExecuted(
    ErrorCode.FailedPrecondition,
    `cannot use the space name ${space}: it differs only in case from the space ${existing} in ${state}`,
    `use ${existing}, or choose another name`,
  );
}
