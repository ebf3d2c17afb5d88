/** Loads the auth service's keys for one space. `shared/identity/keys/auth-folder.ts` describes the files. */
import { type DaemonKeys, readDaemonKeys } from "../../shared/daemon/keys.ts";
import { AuthFile, AuthSpaceFile, formerKeyFile, nextKeyFile } from "../../shared/identity/keys/auth-folder.ts";
import {
  type BearerSigner,
  type KnownBearerKey,
  bearerSigner,
  formerBearerKey,
} from "../../shared/identity/keys/bearer.ts";
import { type SigningKey, keyFromSeed } from "../../shared/core/keys/keys.ts";
import { keyFolder, parseUid } from "../../shared/identity/keys/daemon-folder.ts";
import { type CurveKey, curveKeyFromSeed } from "../../shared/core/keys/xkey.ts";

export type AuthKeys = DaemonKeys<AuthSpaceFile> & {
  readonly folder: string;
  readonly authSigner: SigningKey;
  /** The only NATS user that receives callout requests. */
  readonly calloutUser: SigningKey;
  /** Callout encryption keys: the current one, then any that are being rotated in or out. */
  readonly curves: readonly CurveKey[];
  readonly bearer: BearerSigner;
  /** Verify bearer tokens: the current key, then any that are being rotated in or out. */
  readonly bearerKeys: readonly [BearerSigner, ...KnownBearerKey[]];
  /** The lifecycle UID of the separate identity under which this service writes the ledger. */
  readonly ledgerUid: string;
};

/** `pattern` is the key folder's path, in which `{space}` stands for the space's name. */
export function readAuthKeys(pattern: string, space: string): AuthKeys {
  const folder = keyFolder("auth", pattern, space);
  const { path, read, readOptional } = folder;
  const bearer = read(AuthFile.Bearer, bearerSigner);
  return {
    ...readDaemonKeys(folder, AuthSpaceFile),
    folder: path,
    authSigner: read(AuthFile.AuthSigner, keyFromSeed),
    calloutUser: read(AuthFile.CalloutUser, keyFromSeed),
    curves: [
      read(AuthFile.Curve, curveKeyFromSeed),
      ...[nextKeyFile, formerKeyFile].flatMap((fileName) => readOptional(fileName(AuthFile.Curve), curveKeyFromSeed)),
    ],
    bearer,
    bearerKeys: [
      bearer,
      ...readOptional(nextKeyFile(AuthFile.Bearer), bearerSigner),
      ...readOptional(formerKeyFile(AuthFile.Bearer), formerBearerKey),
    ],
    ledgerUid: read(AuthFile.LedgerUid, parseUid),
  };
}
