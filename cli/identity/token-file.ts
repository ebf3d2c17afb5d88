/** Sign-in with `--token-file`. The file is read at each use, because platforms such as Kubernetes rotate it. */
import { statSync } from "node:fs";
import { resolve } from "node:path";
import { readStdinText, readTextFile } from "../../shared/core/text-file.ts";
import { CompactToken } from "../../shared/identity/contract/exchange.ts";
import { UsageError } from "../core/exit.ts";
import { idTokenSubject } from "./login-file.ts";

type TokenSource = { readonly idToken: string; readonly tokenFile?: string | undefined };

const MAX_BYTES = 64 * 1024;

/**
 * Returns the token, and the file's path unless it is a stream that can be read only once. Symbolic links in the path
 * are left unresolved, because rotation points them at a new file.
 */
export async function openTokenFile(file: string): Promise<TokenSource> {
  const idToken = (file === "-" ? await readStdinText(MAX_BYTES) : readTextFile(file, MAX_BYTES)).trim();
  if (!CompactToken.safeParse(idToken).success) {
    throw new UsageError("the token file does not contain an ID token", {
      next: "use a JWT in compact form: three parts separated by dots",
    });
  }
  const isStream = /^(?:-$|\/dev\/(?:stdin|fd)|\/proc\/)/.test(file) || !statSync(file).isFile();
  return isStream ? { idToken } : { idToken, tokenFile: resolve(file) };
}

/** Falls back to the token stored at sign-in if the file is gone or does not hold a token of the same user. */
export function currentToken({ idToken, tokenFile }: TokenSource): string {
  if (tokenFile === undefined) return idToken;
  try {
    const token = readTextFile(tokenFile, MAX_BYTES).trim();
    return idTokenSubject(token) === idTokenSubject(idToken) ? token : idToken;
  } catch {
    return idToken;
  }
}
