/**
 * The development issuer's signing key and single user, stored in the auth service's key directory. They are generated
 * once, and must be created in advance if the directory is mounted read-only.
 */
import { generateKeyPairSync, randomBytes } from "node:crypto";
import { z } from "zod";
import { join } from "node:path";
import { encodeToken } from "../../core/contract/principals.ts";
import { AuthFile } from "./auth-folder.ts";
import { readOrCreateFile } from "./folder.ts";

const KEY_FILE = "dev-issuer.jwk";

/** The files that the auth service may create in its key directory. */
export const DEV_ISSUER_FILES: ReadonlySet<string> = new Set([KEY_FILE, AuthFile.DevPerson]);

/** Loads the private key and the user's subject, generating them on first use. */
export function loadOrCreateDevIssuer(folder: string): { readonly jwk: DevJwk; readonly subject: string } {
  return {
    jwk: readOrCreateFile(join(folder, KEY_FILE), newJwk, (text) => DevJwk.parse(JSON.parse(text))),
    subject: readOrCreateFile(
      join(folder, AuthFile.DevPerson),
      () => encodeToken(randomBytes(17), 26),
      (text) => Subject.parse(text),
    ),
  };
}

const DevJwk = z.looseObject({ kty: z.literal("OKP"), crv: z.literal("Ed25519"), x: z.string(), d: z.string() });
export type DevJwk = z.infer<typeof DevJwk>;
const Subject = z.string().regex(/^[a-z2-7]{26}$/);

function newJwk(): string {
  return JSON.stringify(generateKeyPairSync("ed25519").privateKey.export({ format: "jwk" }));
}
