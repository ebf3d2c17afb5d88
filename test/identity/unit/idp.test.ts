/** ID token verification against a real OpenID provider. */
import { createHmac, createPublicKey } from "node:crypto";
import { createServer } from "node:http";
import { type JWTPayload, SignJWT, importJWK } from "jose";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { parseClaimRule } from "../../../shared/identity/contract/claim-rules.ts";
import { ProofFault, createIdentityProvider } from "../../../services/auth/edge/idp.ts";
import {
  type IdentityProvider,
  newSigningJwk,
  startIdentityProvider,
} from "../../support/identity/identity-provider.ts";
import { refusal } from "../../support/refusal.ts";

let provider: IdentityProvider;
let impostor: IdentityProvider;
let purposeful: IdentityProvider;
let token: string;

beforeAll(async () => {
  provider = await startIdentityProvider({ clients: ["cotal", "elsewhere"] });
  // The same keys under another name: only the issuer differs.
  impostor = await startIdentityProvider({ keys: provider.keys });
  purposeful = await startIdentityProvider({ claims: { purpose: "dm-reader" } });
  token = await provider.signIn("alice");
});
afterAll(() => Promise.all([provider.stop(), impostor.stop(), purposeful.stop()]));

const at = (of: IdentityProvider, over: Partial<Parameters<typeof createIdentityProvider>[0]> = {}) =>
  createIdentityProvider({ issuer: of.issuer, audience: "cotal", now: Date.now, ...over });

async function expectFault(idToken: string, fault: ProofFault, idp = at(provider)): Promise<void> {
  expect(await idp.verify(idToken)).toEqual({ ok: false, fault });
}

/** Signs any claims with the provider's key. */
async function signed(claims: JWTPayload, header: object = {}): Promise<string> {
  const [key] = provider.keys;
  if (key === undefined) throw new Error("no key");
  const now = Math.floor(Date.now() / 1000);
  const whole = { iss: provider.issuer, aud: "cotal", sub: "alice", iat: now, exp: now + 60, ...claims };
  return new SignJWT(whole).setProtectedHeader({ alg: key.alg, kid: key.kid, ...header }).sign(await importJWK(key));
}

const decoded = (part: string | undefined): Record<string, unknown> =>
  JSON.parse(Buffer.from(part ?? "", "base64url").toString()) as Record<string, unknown>;
const encoded = (value: unknown): string => Buffer.from(JSON.stringify(value)).toString("base64url");

describe("a valid ID token", () => {
  test("is accepted through discovery or a JWKS URL", async () => {
    const person = { issuer: provider.issuer, subject: "alice" };
    expect(await at(provider).verify(token)).toMatchObject({ ok: true, person });
    expect(await at(provider, { jwks: `${provider.issuer}/jwks` }).verify(token)).toMatchObject({ ok: true, person });
  });

  test("with a provider that signs ES256", async () => {
    const other = await startIdentityProvider({ algorithm: "ES256" });
    try {
      expect(await at(other).verify(await other.signIn("bob"))).toMatchObject({ ok: true });
    } finally {
      await other.stop();
    }
  });
});

test("W10.28 W10.32 has fractional times rounded down to seconds", async () => {
  const now = Math.floor(Date.now() / 1000);
  const proof = await at(provider).verify(await signed({ iat: now - 0.5, exp: now + 60.5 }));
  expect(proof).toMatchObject({ ok: true, issued: now - 1, expires: now + 60 });
});

describe("W10.32 ID token rejection reasons", () => {
  test("expired", () => expectFault(token, ProofFault.Expired, at(provider, { now: () => Date.now() + 3_600_000 })));

  test("not yet valid", () =>
    expectFault(token, ProofFault.NotYetValid, at(provider, { now: () => Date.now() - 3_600_000 })));

  test("for another audience", async () =>
    expectFault(await provider.signIn("alice", "elsewhere"), ProofFault.WrongAudience));

  test("of another issuer with the same keys", async () =>
    expectFault(await impostor.signIn("alice"), ProofFault.WrongIssuer));

  test("alg none", async () => {
    const [head, body] = token.split(".");
    await expectFault(`${encoded({ ...decoded(head), alg: "none" })}.${body ?? ""}.`, ProofFault.WrongAlgorithm);
  });

  test("alg swapped: the public key as a shared secret", async () => {
    const [head, body] = token.split(".");
    const [key] = provider.keys;
    const pem = createPublicKey({ key: key ?? {}, format: "jwk" }).export({ type: "spki", format: "pem" });
    const text = `${encoded({ ...decoded(head), alg: "HS256" })}.${body ?? ""}`;
    const mac = createHmac("sha256", pem).update(text).digest("base64url");
    await expectFault(`${text}.${mac}`, ProofFault.WrongAlgorithm);
  });

  test("an allowed alg that does not match the key type", async () => {
    const [head, body, tail] = token.split(".");
    for (const alg of ["ES256", "EdDSA"]) {
      await expectFault(`${encoded({ ...decoded(head), alg })}.${body ?? ""}.${tail ?? ""}`, ProofFault.UnknownKey);
    }
  });

  test("an algorithm that the space does not allow", () =>
    expectFault(token, ProofFault.WrongAlgorithm, at(provider, { algorithms: ["ES256"] })));

  test("unknown kid, and a stranger's key under a known kid", async () => {
    const stranger = newSigningJwk("stranger");
    const make = async (kid: string) =>
      new SignJWT(decoded(token.split(".")[1]))
        .setProtectedHeader({ alg: "RS256", kid })
        .sign(await importJWK(stranger));
    await expectFault(await make("stranger"), ProofFault.UnknownKey);
    await expectFault(await make(provider.keys[0]?.kid ?? ""), ProofFault.BadSignature);
  });

  test("claims changed after signing", async () => {
    const [head, body, tail] = token.split(".");
    const changed = encoded({ ...decoded(body), sub: "root" });
    await expectFault(`${head ?? ""}.${changed}.${tail ?? ""}`, ProofFault.BadSignature);
  });

  test("W10.20 a token with a purpose, whatever the purpose is", async () => {
    await expectFault(await purposeful.signIn("alice"), ProofFault.Purpose, at(purposeful));
    for (const purpose of ["", null, false, 0, {}]) await expectFault(await signed({ purpose }), ProofFault.Purpose);
  });

  test("another kind of token of the same issuer for the same audience", async () => {
    await expectFault(await signed({}, { typ: "logout+jwt" }), ProofFault.WrongType);
    await expectFault(await signed({}, { typ: "at+jwt" }), ProofFault.WrongType);
    await expectFault(await signed({ events: {} }), ProofFault.WrongType);
    expect(await at(provider).verify(await signed({}, { typ: "JWT" }))).toMatchObject({ ok: true });
  });

  test.each(["sub", "iat", "exp", "iss", "aud"])("without %s", async (claim) =>
    expectFault(await signed({ [claim]: undefined }), ProofFault.MissingClaim),
  );

  test("an empty or oversized subject", async () => {
    await expectFault(await signed({ sub: "" }), ProofFault.MissingClaim);
    await expectFault(await signed({ sub: "s".repeat(600) }), ProofFault.MissingClaim);
  });

  test("a subject with malformed Unicode, which could collide with another", async () => {
    await expectFault(await signed({ sub: "\ud800" }), ProofFault.MissingClaim);
    await expectFault(await signed({ sub: "a\udc00b" }), ProofFault.MissingClaim);
    expect(await at(provider).verify(await signed({ sub: "\u{1f600}" }))).toMatchObject({ ok: true });
  });

  test("no token at all", async () => {
    for (const text of ["", "x", "a.b", "a.b.c", "....", token.slice(0, 30)]) {
      await expectFault(text, ProofFault.Malformed);
    }
    await expectFault("x".repeat(17_000), ProofFault.TooLarge);
  });
});

describe("an unreachable issuer", () => {
  /** Serves the provider's keys, or fails on demand. */
  async function shakyKeys() {
    const state = { isUp: false, asked: 0 };
    const keys = await (await fetch(`${provider.issuer}/jwks`)).text();
    const server = createServer((_, response) => {
      state.asked += 1;
      response.writeHead(state.isUp ? 200 : 500).end(keys);
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    onTestFinished(() => void server.close());
    const address = server.address();
    return { state, url: `http://127.0.0.1:${typeof address === "object" ? (address?.port ?? 0) : 0}/` };
  }

  test("is reported as unavailable and retried after a delay", async () => {
    let now = Date.now();
    const { state, url } = await shakyKeys();
    const idp = at(provider, { jwks: url, now: () => now });
    for (let n = 0; n < 50; n += 1) await expectFault(token, ProofFault.Unreachable, idp);
    expect(state.asked).toBe(1);
    state.isUp = true;
    await expectFault(token, ProofFault.Unreachable, idp);
    now += 10_000;
    expect(await idp.verify(token)).toMatchObject({ ok: true });
    expect(state.asked).toBe(2);
  });

  test("setting the clock back does not delay recovery", async () => {
    let now = Date.now();
    const { state, url } = await shakyKeys();
    const idp = at(provider, { jwks: url, now: () => now });
    now += 3_600_000;
    await expectFault(token, ProofFault.Unreachable, idp);
    state.isUp = true;
    now -= 3_600_000;
    expect(await idp.verify(token)).toMatchObject({ ok: true });
  });

  test("a missing discovery document counts as an outage", () =>
    expectFault(token, ProofFault.Unreachable, at(provider, { issuer: "http://127.0.0.1:9" })));

  test("cached keys work while an unknown key cannot be fetched", async () => {
    const { state, url } = await shakyKeys();
    state.isUp = true;
    vi.useFakeTimers({ toFake: ["Date"] });
    onTestFinished(() => void vi.useRealTimers());
    const idp = at(provider, { jwks: url });
    expect(await idp.verify(token)).toMatchObject({ ok: true });
    state.isUp = false;
    vi.setSystemTime(Date.now() + 11_000);
    const [, body, tail] = token.split(".");
    const strange = `${encoded({ alg: "RS256", kid: "strange" })}.${body ?? ""}.${tail ?? ""}`;
    await expectFault(strange, ProofFault.Unreachable, idp);
    await expectFault(strange, ProofFault.UnknownKey, idp);
    expect(await idp.verify(token)).toMatchObject({ ok: true });
    expect(state.asked).toBe(2);
  });

  test("a flood of unknown key ids causes one JWKS request", async () => {
    const idp = at(provider);
    await idp.verify(token);
    const before = provider.keyRequests();
    const [, body, tail] = token.split(".");
    for (let n = 0; n < 200; n += 1) {
      const head = encoded({ alg: "RS256", kid: `k${n}` });
      await expectFault(`${head}.${body ?? ""}.${tail ?? ""}`, ProofFault.UnknownKey, idp);
    }
    expect(provider.keyRequests() - before).toBeLessThanOrEqual(1);
  });

  test("rejects a discovery document for another issuer", () =>
    expectFault(token, ProofFault.IssuerMisconfigured, at(provider, { issuer: `${provider.issuer}/` })));

  test("cached keys serve for a day, and each failed fetch is reported", async () => {
    let now = Date.now();
    const { state, url } = await shakyKeys();
    const failures: boolean[] = [];
    const idp = at(provider, { jwks: url, now: () => now, onFetch: (error) => failures.push(error !== undefined) });
    const lasting = await signed({ exp: now / 1000 + 200_000 });
    state.isUp = true;
    expect(await idp.verify(lasting)).toMatchObject({ ok: true });
    state.isUp = false;
    now += 23 * 3_600_000;
    expect(await idp.verify(lasting)).toMatchObject({ ok: true });
    now += 3_600_000;
    await expectFault(lasting, ProofFault.Unreachable, idp);
    expect(failures).toEqual([false, true, true]);
  });
});

test("a token issued to another client is accepted only if that client is configured", async () => {
  const foreign = await signed({ aud: ["cotal", "portal"], azp: "portal" });
  await expectFault(foreign, ProofFault.WrongClient);
  expect(await at(provider, { clients: ["portal"] }).verify(foreign)).toMatchObject({ ok: true });
  expect(await at(provider).verify(await signed({ azp: "cotal" }))).toMatchObject({ ok: true });
});

test("the age of a token, which chat sessions limit, allows for Entra's backdating", async () => {
  const iat = Math.floor(Date.now() / 1000) - 300;
  expect(await at(provider).verify(await signed({ iat, nbf: iat, tid: "t" }))).toMatchObject({ issued: iat + 300 });
  expect(await at(provider).verify(await signed({ iat, nbf: iat }))).toMatchObject({ issued: iat });
});

test.each([
  ["hd=a.com", { hd: "a.com" }, true],
  ["hd=a.com", {}, false],
  ["tid=1,groups=eng|ops", { tid: 1, groups: ["x", "ops"] }, true],
  ["tid=1,groups=eng|ops", { tid: 2, groups: ["eng"] }, false],
  ["groups=eng", { groups: "engineering" }, false],
  ["realm_access.roles=cotal", { realm_access: { roles: ["cotal"] } }, true],
  ["https://a.com/team=x", { "https://a.com/team": "x" }, true],
  ["email=*@a.com", { email: "Ann@A.com", email_verified: true }, true],
  ["email=*@a.com", { email: "ann@a.com", email_verified: false }, false],
  ["email=*@a.com", { email: "ann@nota.com", email_verified: true }, false],
])("the rule %s admits %j: %s", async (rules, claims, ok) => {
  const result = await at(provider, { rules: rules.split(",").map((rule) => parseClaimRule(rule)) }).verify(
    await signed(claims),
  );
  expect(result).toMatchObject(ok ? { ok } : { fault: ProofFault.NotAllowed });
});

test.each(["hd", "hd=", "=a", "groups=a|"])("the rule %s is invalid", (rule) => {
  expect(refusal(() => parseClaimRule(rule)).code).toBe("bad-request");
});

test.each([
  [{ issuer: "http://idp.example" }],
  [{ issuer: "ftp://127.0.0.1" }],
  [{ issuer: "nonsense" }],
  [{ jwks: "http://idp.example/jwks" }],
  [{ algorithms: ["HS256"] }],
  [{ algorithms: ["none"] }],
  [{ algorithms: [] }],
])("rejects unsafe settings: %j", (over) => {
  const settings = { issuer: "https://idp.example", audience: "cotal", now: Date.now };
  expect(refusal(() => createIdentityProvider({ ...settings, ...over })).code).toBe("bad-request");
});
