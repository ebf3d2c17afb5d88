/** The migrations of a space's key folders. The trust program runs them under its lock, whenever it sets a space up. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { bucketStream, spaceNames } from "../../../shared/core/contract/names.ts";
import { type Migration, assertNotNewer, migrate } from "../../../shared/daemon/migrations/migrate.ts";
import { versionInFile } from "../../../shared/daemon/migrations/version-file.ts";
import { KeyFile } from "../../../shared/identity/keys/daemon-folder.ts";
import { trustPaths } from "../../../shared/identity/keys/folder.ts";
import { storedAuthMode } from "../../../shared/identity/keys/space-file.ts";
import { firstStreams } from "../../../shared/spaces/migrations/first-streams.ts";
import { readStreamRecord, recordStreams } from "../../../shared/spaces/stream-record.ts";

export type KeyFolders = { readonly state: string; readonly space: string };

export const KEY_MIGRATIONS: readonly Migration<KeyFolders>[] = [
  { title: "Record the space's streams", run: recordExistingStreams },
];

const versionOf = ({ state, space }: KeyFolders) =>
  versionInFile(`the key folder of space ${space}`, trustPaths(state).keysVersion(space));

/** These migrations write a few small files, and the program's output is its result, so nothing is logged. */
export function migrateKeyFolders(folders: KeyFolders): Promise<void> {
  return migrate(versionOf(folders), KEY_MIGRATIONS, folders, { info: () => undefined });
}

export function assertKeyFoldersNotNewer(folders: KeyFolders): void {
  const { name, readVersion } = versionOf(folders);
  assertNotNewer(name, readVersion(), KEY_MIGRATIONS.length);
}

/** A space that 0.5.0 or earlier published has no record, but has had that version's streams, whatever the broker has now. */
function recordExistingStreams({ state, space }: KeyFolders): void {
  const folder = trustPaths(state).provisioner(space);
  if (storedAuthMode(state, space) === undefined || readStreamRecord(folder) !== undefined) return;
  const { srv, bucket } = spaceNames(space);
  // Version 0.2.0 added the gateway's keys together with these two streams.
  const hasGatewayKeys = existsSync(join(trustPaths(state).keys("serving", space), KeyFile.Space));
  recordStreams(folder, [...firstStreams(space), ...(hasGatewayKeys ? [srv, bucketStream(bucket.workflow)] : [])]);
}
