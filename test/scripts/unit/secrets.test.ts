/** Scanning test output for secrets. */
import { generateKeyPairSync } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { KNOWN, digestOf, findLeaks, leaksIn } from "../../../scripts/test/secrets.ts";
import { type BearerClaims, bearerSigner, newBearerJwk, signBearer } from "../../../shared/identity/keys/bearer.ts";
import { newKey } from "../../../shared/core/keys/keys.ts";
import { signedJwt } from "../../../shared/core/keys/nats-jwt.ts";

const NOBODY: ReadonlySet<string> = new Set();
const kinds = (text: string, known = NOBODY): string[] => leaksIn(text, known, "x").map(({ kind }) => kind);

const jwk = newBearerJwk();
const claims: BearerClaims = {
  iss: "i",
  aud: "a",
  iat: 1,
  exp: 2,
  jti: "j".repeat(22),
  act: {
    owner: `u_${"a".repeat(26)}`,
    actor: "alice",
    lifecycleUid: "a".repeat(26),
    credentialId: `r_${"a".repeat(26)}`,
    name: "alice",
  },
};

describe("detection by pattern", () => {
  test.each([
    ["a seed", newKey("user").seedText()],
    ["a seed", newKey("account").seedText()],
    ["a private key", generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" }).toString()],
    ["a private JWK", jwk],
    ["a signed token", signBearer(claims, bearerSigner(jwk))],
  ])("%s is found in a line of a log", (kind, secret) => {
    expect(kinds(`{"level":"info","msg":"begin ${secret} end"}`)).toContain(kind);
  });

  test("ignores NATS user JWTs, public keys and ordinary lines", () => {
    const account = newKey("account");
    const jwt = signedJwt({ sub: newKey("user").publicKey, iat: 1, nats: { type: "user" } }, account);
    const { d: _, ...publicJwk } = JSON.parse(jwk) as Record<string, string>;
    expect(kinds(`${jwt} ${account.publicKey} ${JSON.stringify(publicJwk)}\nsent to #general at 7\n`)).toEqual([]);
  });
});

describe("detection by value", () => {
  const secret = "q".repeat(43);

  test("finds a known secret but not a partial match", () => {
    const known = new Set([digestOf(secret)]);
    expect(kinds(`capability ${secret} leaked`, known)).toEqual(["a secret from the state directory"]);
    expect(kinds(`"${secret}"`, known)).toEqual(["a secret from the state directory"]);
    expect(kinds(secret.slice(1), known)).toEqual([]);
  });

  test("scans every output of a run without echoing the secret", () => {
    const folder = mkdtempSync(join(tmpdir(), "cotal-leak-"));
    afterAll(() => rmSync(folder, { recursive: true }));
    writeFileSync(join(folder, `1${KNOWN}`), `${digestOf(secret)}\n`);
    writeFileSync(join(folder, "1-auth.txt"), `oh ${secret}\n`);
    writeFileSync(join(folder, "2-cli.txt"), "all well\n");
    const found = findLeaks(folder);
    expect(found).toMatchObject({ files: 2, known: 1, leaks: [{ where: "1-auth.txt" }] });
    expect(JSON.stringify(found)).not.toContain(secret);
  });
});
