/**
 * Renews the credentials that are stored in files: the operator's, the delivery service's two system credentials and
 * each `requester.creds`. The files are reread at every connect. Renewal needs neither the broker nor the operator key.
 */
import { existsSync, lstatSync } from "node:fs";
import { type DaemonName, daemonsFor } from "../../shared/identity/keys/daemons.ts";
import { isBeingRemoved, trustPaths, readTrustFile } from "../../shared/identity/keys/folder.ts";
import { keyFromSeed } from "../../shared/core/keys/keys.ts";
import { storedAuthMode, type KeyedAuthMode } from "../../shared/identity/keys/space-file.ts";
import { ensureSystemCredentials } from "./delivery-trust.ts";
import { ensureRequesterCredentials } from "./requester-trust.ts";
import { type SpaceTrust, ensureOperatorCredential, ensureSpaceTrust } from "./space-trust.ts";
import { listSpaces } from "./sweep.ts";

/** Creates a space's missing credential files and replaces those that are due. */
export async function ensureCredentials(
  state: string,
  trust: SpaceTrust,
  auth: KeyedAuthMode,
  nowSeconds: number,
  daemons?: readonly DaemonName[],
): Promise<void> {
  const { systemKey, systemSigner } = trustPaths(state);
  const readKey = (path: string) => readTrustFile(path, (text) => keyFromSeed(text.trim()));
  const systemKeys = { system: readKey(systemKey), systemSigner: readKey(systemSigner) };
  await ensureOperatorCredential(state, trust, auth, nowSeconds);
  await ensureSystemCredentials(state, trust, systemKeys, auth, nowSeconds);
  await ensureRequesterCredentials(state, trust, auth, nowSeconds, daemons);
}

/**
 * In containers, each key folder is a link to its daemon's volume. During an upgrade the renewer starts before a new
 * daemon has that link, and must not create an ordinary folder in its place.
 */
function daemonsToRenew(state: string, space: string, auth: KeyedAuthMode): DaemonName[] {
  const { keys } = trustPaths(state);
  const hasLinks = lstatSync(keys("provisioner", space)).isSymbolicLink();
  return daemonsFor(auth).filter((daemon) => !hasLinks || existsSync(keys(daemon, space)));
}

/** The caller must hold `withTrustLock`. Tries every space before it throws the first error. */
export async function renewSpaces(state: string, nowSeconds: number): Promise<void> {
  const errors: unknown[] = [];
  for (const space of listSpaces(state).filter((name) => !isBeingRemoved(state, name))) {
    try {
      // A space that is still being created or restored has no stored mode.
      const auth = storedAuthMode(state, space);
      if (auth === undefined) continue;
      await ensureCredentials(
        state,
        ensureSpaceTrust(state, space),
        auth,
        nowSeconds,
        daemonsToRenew(state, space, auth),
      );
    } catch (error) {
      errors.push(error);
    }
  }
  if (errors.length > 0) throw errors[0];
}
