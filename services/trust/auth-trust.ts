/**
 * Creates the keys that only the auth service has and, for a space where users sign in, the sentinel.
 *
 * Invariant: each is generated once. Later runs change nothing, and reject damaged files.
 */
import { lstatSync, readlinkSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { AuthFile, type AuthSpaceFile, bearerIssuer } from "../../shared/identity/keys/auth-folder.ts";
import { bearerSigner, newBearerJwk } from "../../shared/identity/keys/bearer.ts";
import {
  readOrCreateFile,
  ensureFileText,
  readOrCreateKey,
  readOrCreateUid,
  trustPaths,
  writePrivate,
} from "../../shared/identity/keys/folder.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { assertSentinelOf, sentinelUser } from "../../shared/identity/keys/sentinel.ts";
import { curveKeyFromSeed, newCurveKey } from "../../shared/core/keys/xkey.ts";
import type { KeyedAuthMode } from "../../shared/identity/keys/space-file.ts";
import type { SpaceTrust } from "./space-trust.ts";

/** Reads or creates the keys. Returns the auth account's callout configuration. */
export function ensureAuthTrust(state: string, trust: SpaceTrust) {
  const folder = trustPaths(state).auth(trust.space);
  const pathOf = (name: string): string => join(folder, name);
  const authSigner = readOrCreateKey(pathOf(AuthFile.AuthSigner), "account");
  const user = readOrCreateKey(pathOf(AuthFile.CalloutUser), "user");
  const curve = readOrCreateFile(pathOf(AuthFile.Curve), () => newCurveKey().seedText(), curveKeyFromSeed);
  readOrCreateFile(pathOf(AuthFile.Bearer), newBearerJwk, bearerSigner);
  readOrCreateUid(pathOf(AuthFile.LedgerUid));
  return { users: [user.publicKey], xkey: curve.publicKey, signers: [authSigner.publicKey] };
}

/** Writes `space.json`, which lets the auth service open the space. */
export function publishAuth(state: string, trust: SpaceTrust, auth: KeyedAuthMode, nowSeconds: number): void {
  const { space, keys } = trust;
  if (auth === "user") publishSentinel(state, trust, nowSeconds);
  const file: AuthSpaceFile = {
    v: 1,
    space,
    auth: keys.auth.publicKey,
    front: keys.front.publicKey,
    store: keys.store.publicKey,
    issuer: bearerIssuer(space, keys.auth.publicKey),
  };
  ensureFileText(join(trustPaths(state).auth(space), AuthFile.Space), JSON.stringify(file));
}

/** The CLI recognises a space with sign-in by this file. Agents get their sentinel from the token exchange. */
function publishSentinel(state: string, { space, keys }: SpaceTrust, nowSeconds: number): void {
  const paths = trustPaths(state);
  const signer = readOrCreateKey(join(paths.auth(space), AuthFile.AuthSigner), "account");
  const account = keys.auth.publicKey;
  const sentinel = readOrCreateFile(
    paths.sentinel(space),
    () => sentinelUser({ account, signer, userKey: newKey("user").publicKey, nowSeconds }),
    (text) => {
      assertSentinelOf(account, text);
      return text;
    },
  );
  const copyPath = operatorSentinelPath(state, space);
  if (copyPath !== undefined) writePrivate(copyPath, sentinel);
}

/**
 * Where to copy the sentinel for the operator's CLI. In containers, the folder of the operator's credential is a
 * symlink into the CLI's own state directory. Elsewhere no copy is needed, and this returns `undefined`.
 */
function operatorSentinelPath(state: string, space: string): string | undefined {
  const { operatorCreds, sentinel } = trustPaths(state);
  const operator = dirname(operatorCreds(space));
  if (lstatSync(operator, { throwIfNoEntry: false })?.isSymbolicLink() !== true) return undefined;
  return join(dirname(readlinkSync(operator)), basename(sentinel(space)));
}
