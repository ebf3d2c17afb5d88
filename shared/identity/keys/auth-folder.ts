/** The files in the auth service's key folder. */
import { z } from "zod";
import { KeyFile, LedgerFile } from "./daemon-folder.ts";

export const AuthFile = {
  ...KeyFile,
  ...LedgerFile,
  /** Signing key of the auth account. Signs the callout user, callout responses and the sentinel. */
  AuthSigner: "auth-signer.nk",
  /** The only user that receives callout requests. */
  CalloutUser: "callout-user.nk",
  /** The xkey that encrypts callout requests and responses. */
  Curve: "curve.nk",
  /** Private Ed25519 JWK that signs bearer tokens. */
  Bearer: "bearer.jwk",
  /** The random subject of the development issuer's only user. Not a key. */
  DevPerson: "dev-person",
} as const;

/** The file that holds a key's replacement during rotation. */
export const nextKeyFile = (file: string): string => `${file}.next`;
/** The file that holds the previous key after rotation. */
export const formerKeyFile = (file: string): string => `${file}.former`;

/** The contents of `space.json` in this folder. */
export const AuthSpaceFile = z.strictObject({
  v: z.literal(1),
  space: z.string(),
  /** Public identity keys of the three accounts. */
  auth: z.string(),
  front: z.string(),
  store: z.string(),
  /** `iss` of this space's bearers. */
  issuer: z.string(),
});
export type AuthSpaceFile = z.infer<typeof AuthSpaceFile>;

/** `iss` and `aud` of a space's bearers. */
export const bearerIssuer = (space: string, authAccount: string): string => `cotal:${space}:${authAccount}`;
export const bearerAudience = (space: string): string => `cotal:${space}`;
