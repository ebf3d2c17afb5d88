/** Reads the identities stored for `--as`, to resolve the names of offline actors, which are not in the roster. */
import { basename, join } from "node:path";
import { tryListFolder } from "../../shared/core/files.ts";
import { CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import { OPEN_OWNER, type Principal, parseDotForm } from "../../shared/core/contract/principals.ts";
import { readCredsFile } from "../../shared/identity/keys/creds.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import type { Target } from "../core/connection/target.ts";

export type StoredIdentity = { readonly principal: Principal; readonly name: string; readonly file: string };

/** Lists identities that have a stored credential or, in an open space, a stored lifecycle UID. */
export function storedIdentities({ state, space, auth }: Target): StoredIdentity[] {
  const folder = trustPaths(state).agents(space);
  return tryListFolder(folder).flatMap((entry) => {
    const file = join(folder, entry);
    const identity = auth === "open" ? fromUid(file) : fromCreds(file);
    return identity === undefined ? [] : [identity];
  });
}

/** Calls `resolve`. If the name is not found, falls back to a stored identity, provided exactly one matches. */
export async function resolveWithStoredFallback(
  target: Target,
  who: string,
  resolve: () => Promise<Principal>,
): Promise<Principal> {
  try {
    return await resolve();
  } catch (thrown) {
    if (!(thrown instanceof CotalError) || thrown.code !== ErrorCode.NotFound) throw thrown;
    const [only, other] = storedIdentities(target).filter(({ name }) => name === who);
    if (only === undefined || other !== undefined) throw thrown;
    return only.principal;
  }
}

function fromCreds(file: string): StoredIdentity | undefined {
  if (!file.endsWith(".creds")) return undefined;
  try {
    const { principal, name } = readCredsFile(file).view;
    return { principal, name: name ?? principal.actor, file };
  } catch {
    // Skip files that are not valid credentials.
    return undefined;
  }
}

function fromUid(file: string): StoredIdentity | undefined {
  if (!file.endsWith(".uid")) return undefined;
  const name = basename(file, ".uid");
  const principal = parseDotForm(`${OPEN_OWNER}.${name}`);
  return principal === undefined ? undefined : { principal, name, file };
}
