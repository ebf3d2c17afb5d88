/** Recognises the spaces and credentials that earlier releases created. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { Account } from "../../shared/core/contract/permission-row.ts";
import { AuthFile } from "../../shared/identity/keys/auth-folder.ts";
import { readCredsFile } from "../../shared/identity/keys/creds.ts";
import { KeyFile } from "../../shared/identity/keys/daemon-folder.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { storedAuthMode } from "../../shared/identity/keys/space-file.ts";
import { publishSubjects } from "../../shared/identity/keys/user-jwt.ts";
import { profileRows } from "../../shared/profiles/matrix.ts";
import { permissionsOf } from "../../shared/profiles/permissions.ts";
import { streamsOfVersion } from "../../shared/spaces/compat.ts";

/**
 * False for a static space that 0.5.0 or earlier created, until its accounts are next updated.
 * Tested in test/upgrade/static-agents.slow.test.ts.
 */
export function hasAuthTrust(state: string, space: string): boolean {
  return existsSync(join(trustPaths(state).auth(space), AuthFile.AuthSigner));
}

/** False for an operator credential from any earlier release that had fewer commands. */
export function allowsEveryCommand(path: string): boolean {
  const { jwt, view } = readCredsFile(path);
  const allowed = publishSubjects(jwt);
  const scope = {
    space: view.space,
    holder: { principal: view.principal, uid: view.uid },
    inboxNonce: view.inboxNonce,
  };
  return permissionsOf(profileRows("operator", scope), Account.Front).pub.allow.every((subject) =>
    allowed.includes(subject),
  );
}

/** A space that 0.5.0 or earlier published has had that version's streams, whatever the broker has now. */
export function streamsWithoutRecord(state: string, space: string): string[] {
  if (storedAuthMode(state, space) === undefined) return [];
  const hasGatewayKeys = existsSync(join(trustPaths(state).keys("serving", space), KeyFile.Space));
  return streamsOfVersion(space, hasGatewayKeys ? "0.2.0" : "0.1.0");
}
