/**
 * Removes temporary files left by a killed run of the trust program.
 *
 * Invariants
 * 1. It runs under the trust lock and before any write, so none of these files is in use.
 * 2. It skips files that other programs write: the CLI's login and agent credentials, and the development issuer's key
 *    and subject.
 */
import { basename, dirname } from "node:path";
import { tryListFolder } from "../../shared/core/files.ts";
import { DAEMON_NAMES } from "../../shared/identity/keys/daemons.ts";
import { AuthFile, formerKeyFile, nextKeyFile } from "../../shared/identity/keys/auth-folder.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { sweepStaged } from "../../shared/core/keys/staged-file.ts";

const ALL = (): boolean => true;

const MANAGED_AUTH_FILES: ReadonlySet<string> = new Set(
  Object.values(AuthFile)
    .filter((file) => file !== AuthFile.DevPerson)
    .flatMap((file) => [file, nextKeyFile(file), formerKeyFile(file)]),
);

export function sweepTrust(state: string): void {
  const paths = trustPaths(state);
  sweepStaged(paths.root, ALL);
  for (const space of listSpaces(state)) {
    for (const folder of [paths.spaceTrust(space), dirname(paths.operatorCreds(space))]) sweepStaged(folder, ALL);
    for (const daemon of DAEMON_NAMES) {
      sweepStaged(paths.keys(daemon, space), (file) => daemon !== "auth" || MANAGED_AUTH_FILES.has(file));
    }
    sweepStaged(paths.space(space), (file) => file === basename(paths.sentinel(space)));
  }
}

export const listSpaces = (state: string): readonly string[] => tryListFolder(trustPaths(state).spaces);
