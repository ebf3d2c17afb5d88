/**
 * Rotates a space's account signing keys, callout encryption key and bearer key (which signs bearer tokens) without
 * downtime.
 *
 * `rotate` generates new keys, adds the signing keys to the accounts and installs them in the key folders. After the
 * daemons have restarted, `finish` withdraws the old signing keys and switches to the new callout and bearer keys.
 *
 * Invariants
 * 1. An account accepts a key before anything is signed with it, and accepts the old keys until `finish`.
 * 2. An interrupted run can be repeated: a new key stays in its `.next` file until it is installed.
 * 3. Only one callout key and one bearer key can be in use, so they switch at `finish`, when every auth service has
 *    loaded the new ones. The old callout key is retained until the account names the new one, and the old bearer
 *    public key until its last token expires.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { removeDurably, renameDurably } from "../../shared/core/durable-files.ts";
import { z } from "zod";
import { SIGNING_DAEMONS } from "./daemon-trust.ts";
import { KeyFile } from "../../shared/identity/keys/daemon-folder.ts";
import { AuthFile, formerKeyFile as formerOf, nextKeyFile } from "../../shared/identity/keys/auth-folder.ts";
import { MAX_BEARER_SECONDS, formerBearer, newBearerJwk } from "../../shared/identity/keys/bearer.ts";
import {
  createPrivate,
  readOrCreateKey,
  readTrustJson,
  trustPaths,
  writePrivate,
} from "../../shared/identity/keys/folder.ts";
import { newCurveKey } from "../../shared/core/keys/xkey.ts";

const FormerSigners = z.array(
  z.strictObject({
    account: z.enum(["front", "store", "auth"]),
    publicKey: z.string(),
    /** When the key was replaced, in Unix seconds. */
    since: z.number(),
  }),
);
type FormerSigners = z.infer<typeof FormerSigners>;
type Signer = { readonly account: FormerSigners[number]["account"]; readonly path: string };

const formerPath = (state: string, space: string): string =>
  join(trustPaths(state).spaceTrust(space), "former-signers.json");

function signersOf(state: string, space: string): Signer[] {
  return SIGNING_DAEMONS.flatMap((daemon): Signer[] => {
    const folder = trustPaths(state).keys(daemon, space);
    return [
      ...(daemon === "auth" ? [{ account: "auth" as const, path: join(folder, AuthFile.AuthSigner) }] : []),
      { account: "front", path: join(folder, KeyFile.FrontSigner) },
      { account: "store", path: join(folder, KeyFile.StoreSigner) },
    ];
  });
}

/** The keys that switch at `finish`: how to generate each, and what to retain of the old one. */
const KEYS_SWITCHED_AT_FINISH = [
  { file: AuthFile.Curve, generate: () => newCurveKey().seedText(), retain: (text: string) => text },
  {
    file: AuthFile.Bearer,
    generate: newBearerJwk,
    retain: (text: string, nowSeconds: number) => formerBearer(text, nowSeconds + MAX_BEARER_SECONDS),
  },
] as const;

function readFormerSigners(state: string, space: string): FormerSigners {
  return readTrustJson(formerPath(state, space), FormerSigners) ?? [];
}

/** The previous and upcoming public keys, which accounts must accept in addition to the installed ones. */
export function rotatingSigners(state: string, space: string) {
  const upcoming = signersOf(state, space).flatMap(({ account, path }) =>
    existsSync(nextKeyFile(path))
      ? [{ account, publicKey: readOrCreateKey(nextKeyFile(path), "account").publicKey }]
      : [],
  );
  const all = [...readFormerSigners(state, space), ...upcoming];
  const keysOf = (account: Signer["account"]): string[] =>
    all.filter((signer) => signer.account === account).map(({ publicKey }) => publicKey);
  return { front: keysOf("front"), store: keysOf("store"), auth: keysOf("auth") };
}

/** Returns the number of signing keys replaced. `push` sends the updated accounts to the broker. */
export async function rotateSigners(
  state: string,
  space: string,
  nowSeconds: number,
  push: () => Promise<void>,
): Promise<number> {
  const signers = signersOf(state, space);
  for (const { path } of signers) readOrCreateKey(nextKeyFile(path), "account");
  for (const { file, generate } of KEYS_SWITCHED_AT_FINISH)
    createPrivate(nextKeyFile(join(trustPaths(state).auth(space), file)), generate);
  await push();
  for (const { account, path } of signers) {
    const { publicKey } = readOrCreateKey(path, "account");
    writePrivate(
      formerPath(state, space),
      JSON.stringify([...readFormerSigners(state, space), { account, publicKey, since: nowSeconds }]),
    );
    writePrivate(path, readOrCreateKey(nextKeyFile(path), "account").seedText());
    removeDurably(nextKeyFile(path));
  }
  return signers.length;
}

/** `keys` counts withdrawn signing keys; `switched` counts callout and bearer keys. */
export type RotationResult = { readonly keys: number; readonly switched: number };

export async function finishRotation(
  state: string,
  space: string,
  nowSeconds: number,
  push: () => Promise<void>,
): Promise<RotationResult> {
  const keys = readFormerSigners(state, space).length;
  removeDurably(formerPath(state, space));
  const authPath = (file: string): string => join(trustPaths(state).auth(space), file);
  const upcoming = KEYS_SWITCHED_AT_FINISH.filter(({ file }) => existsSync(nextKeyFile(authPath(file))));
  for (const { file, retain } of upcoming) {
    writePrivate(formerOf(authPath(file)), retain(readFileSync(authPath(file), "utf8").trim(), nowSeconds));
    renameDurably(nextKeyFile(authPath(file)), authPath(file));
  }
  await push();
  // The broker now encrypts for the new key.
  removeDurably(formerOf(authPath(AuthFile.Curve)));
  return { keys, switched: upcoming.length };
}
