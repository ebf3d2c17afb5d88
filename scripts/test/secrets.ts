/**
 * Scans the output of every process in a test run for secrets. test/support/harness/printed.ts collects the input.
 *
 * Seeds, private keys and signed tokens are found by pattern. Opaque secrets are found by their digest.
 * A NATS user JWT is not treated as a secret, because it is useless without its seed.
 *
 * Invariant: a finding names the file and the kind of secret, never the secret itself.
 */
import { createHash } from "node:crypto";
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";

export const PRINTED_FOLDER = "COTAL_TEST_PRINTED";

/** Extension of files with one digest of a known secret per line. All other files are scanned. */
export const KNOWN = ".secrets";

export type Leak = { readonly kind: string; readonly where: string };

const PATTERNS: readonly {
  readonly kind: string;
  readonly pattern: RegExp;
  readonly confirm?: (found: string) => boolean;
}[] = [
  { kind: "a seed", pattern: /\bS[UAOCNX][A-Z2-7]{56}\b/g },
  { kind: "a private key", pattern: /-----BEGIN [A-Z ]*PRIVATE KEY-----/g },
  { kind: "a private JWK", pattern: /"d"\s*:\s*"[A-Za-z0-9_-]{40,}"/g },
  {
    kind: "a signed token",
    pattern: /\beyJ[A-Za-z0-9_-]{10,}\.eyJ[A-Za-z0-9_-]{10,}\.[A-Za-z0-9_-]{40,}/g,
    confirm: isSecretToken,
  },
];

/** NATS JWTs are recognised by the algorithm in their header. */
function isSecretToken(token: string): boolean {
  try {
    const header: unknown = JSON.parse(Buffer.from(token.split(".")[0] ?? "", "base64url").toString());
    return !(typeof header === "object" && header !== null && Reflect.get(header, "alg") === "ed25519-nkey");
  } catch {
    return true;
  }
}

/** Candidates for an opaque secret. */
const WORD = /[A-Za-z0-9_~.+/=-]{20,}/g;

export const digestOf = (secret: string): string => createHash("sha256").update(secret).digest("hex");

/** Scans one text. `known` holds the digests of opaque secrets. */
export function leaksIn(text: string, known: ReadonlySet<string>, where: string): Leak[] {
  const matches = PATTERNS.filter(({ pattern, confirm = () => true }) => (text.match(pattern) ?? []).some(confirm));
  const leaks = matches.map(({ kind }) => ({ kind, where }));
  const opaque = known.size > 0 && (text.match(WORD) ?? []).some((word) => known.has(digestOf(word)));
  return opaque ? [...leaks, { kind: "a secret from the state directory", where }] : leaks;
}

/** Scans all the output collected in `folder`. */
export function findLeaks(folder: string): { readonly leaks: Leak[]; readonly files: number; readonly known: number } {
  const names = readdirSync(folder);
  const known = new Set(
    names
      .filter((name) => name.endsWith(KNOWN))
      .flatMap((name) => readFileSync(join(folder, name), "utf8").split("\n").filter(Boolean)),
  );
  const printed = names.filter((name) => !name.endsWith(KNOWN));
  const leaks = printed.flatMap((name) => leaksIn(readFileSync(join(folder, name), "utf8"), known, name));
  return { leaks, files: printed.length, known: known.size };
}
