/** The token exchange: issued tokens, rejections and limits. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { createConnectLimits } from "../../../services/auth/edge/connect-limits.ts";
import type { Peer } from "../../../services/auth/edge/http.ts";
import { createIdentityProvider } from "../../../services/auth/edge/idp.ts";
import { createProbingBudget } from "../../../services/auth/edge/probing-budget.ts";
import type { RouteResponse } from "../../../services/auth/edge/refusals.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import { CotalError } from "../../../shared/core/contract/errors.ts";
import { ExchangeAnswer, ExchangeRateLimitBody } from "../../../shared/identity/contract/exchange.ts";
import { ListenerKind } from "../../../shared/endpoints/contract/wire/views.ts";
import { verifyBearer } from "../../../shared/identity/keys/bearer.ts";
import { type MemoryAuth, bearerOf, memoryAuth } from "../../support/identity/memory-auth.ts";
import { type IdentityProvider, startIdentityProvider } from "../../support/identity/identity-provider.ts";

const PEER = { listener: ListenerKind.Loopback, address: "127.0.0.1" } as const;
const BODY = { space: "main", idToken: "subject:person", actor: "alice" };
const ask = (auth: MemoryAuth, over: object = {}, peer: Peer = PEER): Promise<RouteResponse> =>
  auth.exchange({ ...BODY, ...over }, peer);
const reasonOf = ({ body }: RouteResponse): unknown => Reflect.get(body, "reason");

function claimsOf(auth: MemoryAuth, bearer: string) {
  const verified = verifyBearer(bearer, {
    issuer: auth.issuer,
    audience: auth.audience,
    keys: [auth.signer],
    nowSeconds: Math.floor(auth.clock.now / 1000),
  });
  if (!verified.ok) throw new Error(verified.fault);
  return verified.claims;
}

/** Expects the given rejection and an unchanged ledger. */
async function expectRefused(auth: MemoryAuth, body: unknown, status: number, reason: string): Promise<void> {
  const before = auth.ledger.writes.length;
  const answer = await auth.exchange(body, PEER);
  expect([answer.status, reasonOf(answer)]).toEqual([status, reason]);
  expect(auth.ledger.writes.length).toBe(before);
  expect(answer.body).toMatchObject({ error: expect.any(String) as string, next: expect.any(String) as string });
}

describe("a user with a valid ID token", () => {
  test("W10.06 W10.32 gets a bearer token backed by an active, stamped root credential", async () => {
    const auth = memoryAuth();
    const answer = await ask(auth);
    expect(answer.status).toBe(200);
    const body = ExchangeAnswer.omit({ sentinel: true }).parse(answer.body);
    const { act, exp, iat } = claimsOf(auth, body.bearer);
    expect(act).toEqual({
      owner: auth.ownerOf("person"),
      actor: "alice",
      lifecycleUid: body.lifecycleUid,
      credentialId: act.credentialId,
      name: "alice",
    });
    expect([exp, exp - iat]).toEqual([body.expiresAt, 900]);
    expect(auth.ledger.row("auth", `cred.${act.lifecycleUid}.${act.credentialId}`)).toMatchObject({ state: "active" });
    expect(auth.ledger.row("records", `lifecycle.${act.owner}.alice`)).toMatchObject({
      state: "active",
      currentCredentialId: act.credentialId,
    });
  });

  test("W2.02 W10.06 keeps the same owner, incarnation and root across sign-ins, distinct from other users", async () => {
    const auth = memoryAuth();
    const first = claimsOf(auth, (await bearerOf(auth, "alice")).bearer);
    const second = claimsOf(auth, (await bearerOf(auth, "alice")).bearer);
    expect(second.act).toEqual(first.act);
    expect(second.jti).not.toBe(first.jti);
    const other = claimsOf(auth, (await bearerOf(auth, "alice", "subject:other")).bearer);
    expect(other.act.owner).toMatch(/^u_[a-z2-7]{26}$/);
    expect(other.act.owner).not.toBe(first.act.owner);
  });

  test("twenty concurrent exchanges create one incarnation", async () => {
    const auth = memoryAuth();
    const all = await Promise.all(Array.from({ length: 20 }, () => bearerOf(auth, "alice")));
    expect(new Set(all.map(({ uid }) => uid)).size).toBe(1);
  });
});

describe("rejects without writing", () => {
  test.each([
    ["owner", "u_aaaaaaaaaaaaaaaaaaaaaaaaaa"],
    ["lifecycleUid", "a".repeat(26)],
    ["credentialId", `r_${"a".repeat(26)}`],
    ["scope", ["admin"]],
    ["capabilities", ["admin"]],
    ["profile", "admin"],
    ["ttl", 1_000_000],
    ["anything", 1],
  ])("W10.05 a request that names %s", (field, value) =>
    expectRefused(memoryAuth(), { ...BODY, [field]: value }, 400, "unknown-field"),
  );

  test.each([
    [undefined],
    [null],
    [[]],
    ["text"],
    [{}],
    [{ ...BODY, idToken: "" }],
    [{ ...BODY, idToken: 7 }],
    [{ ...BODY, actor: "a.b" }],
    [{ ...BODY, actor: "*" }],
    [{ ...BODY, actor: "a-b" }],
    [{ ...BODY, actor: "" }],
    [{ ...BODY, actor: "a".repeat(65) }],
  ])("a malformed body: %j", (body) => expectRefused(memoryAuth(), body, 400, "malformed"));

  test.each(["lab", "ma.in", ""])("W10.04 a request for another space: %j", (space) =>
    expectRefused(memoryAuth(), { ...BODY, space }, 400, "other-space"),
  );

  test("the actor of a chat session", () =>
    expectRefused(memoryAuth(), { ...BODY, actor: `chat_${"a".repeat(26)}` }, 400, "chat-actor"));

  test("a user without a grant when grants are required", () =>
    expectRefused(memoryAuth({ policy: "granted" }), BODY, 403, "permission-denied"));

  test("W10.07 a revoked grant, stating the reason", async () => {
    const auth = memoryAuth();
    const { principal } = await bearerOf(auth, "alice");
    await auth.authority.revoke(principal);
    await expectRefused(auth, BODY, 403, "permission-denied");
    expect((await ask(auth)).body).toMatchObject({ error: expect.stringMatching(/revoked/) as string });
  });

  test("W10.07 a ledger that can't be read", async () => {
    const away = (): Promise<never> =>
      Promise.reject(new CotalError("unavailable", "the broker is away", { next: "wait" }));
    const broken = (store: LedgerStore): LedgerStore => ({ ...store, read: away, keys: away });
    await expectRefused(memoryAuth({ around: broken }), BODY, 503, "unavailable");
  });

  test("a grant revoked while the token is being signed", async () => {
    const auth = memoryAuth();
    const { principal } = await bearerOf(auth, "alice");
    const exchange = auth.exchangeWith({
      authority: {
        ...auth.authority,
        enrol: async (p, who) => {
          const enrolled = await auth.authority.enrol(p, who);
          await auth.authority.revoke(principal);
          return enrolled;
        },
      },
    });
    const answer = await exchange(BODY, PEER);
    expect([answer.status, reasonOf(answer)]).toEqual([403, "permission-denied"]);
    expect(answer.body).not.toHaveProperty("bearer");
  });

  test("an internal error, whose details go only to the log", async () => {
    const auth = memoryAuth();
    const exchange = auth.exchangeWith({
      authority: { ...auth.authority, enrol: () => Promise.reject(new TypeError("subject:person at /secret/path")) },
    });
    const answer = await exchange(BODY, PEER);
    expect(answer).toMatchObject({ status: 500, body: { code: "internal", error: "the auth service failed" } });
    expect(auth.events.at(-1)?.cause).toBeInstanceOf(TypeError);
  });
});

describe("limits", () => {
  const SIZES = {
    actor: { burst: 2, perMinute: 6 },
    owner: { burst: 3, perMinute: 6 },
    host: { burst: 2, perMinute: 6 },
    keys: 9,
  };

  test("W10.23 a rate-limited actor or owner gets the 429 response of §10, with no writes", async () => {
    const auth = memoryAuth({ limits: createConnectLimits(SIZES, () => 0) });
    const { principal } = await bearerOf(auth, "alice");
    auth.limits.chargePrincipal(principal);
    auth.limits.chargePrincipal(principal);
    const before = auth.ledger.writes.length;
    const answer = await ask(auth);
    expect(answer.status).toBe(429);
    const body = ExchangeRateLimitBody.parse(answer.body);
    expect(Object.keys(answer.body).sort()).toEqual(["code", "error", "limit", "retryAfterSeconds"]);
    expect(body).toMatchObject({ code: "RATE_LIMITED", limit: "actor", retryAfterSeconds: 10 });
    expect(answer.headers?.["retry-after"]).toBe("10");
    auth.limits.chargePrincipal({ ...principal, actor: "bob" });
    expect((await ask(auth, { actor: "carol" })).body).toMatchObject({ limit: "owner" });
    expect(auth.ledger.writes.length).toBe(before);
    expect((await ask(auth, { idToken: "subject:other" })).status).toBe(200);
  });

  test("W10.23 a 429 does not use the rejection budget", async () => {
    const auth = memoryAuth({ limits: createConnectLimits(SIZES, () => 0) });
    const { principal } = await bearerOf(auth, "alice");
    auth.limits.chargePrincipal(principal);
    auth.limits.chargePrincipal(principal);
    const exchange = auth.exchangeWith({
      budget: createProbingBudget({ burst: 1, perMinute: 1 }, () => auth.clock.now),
    });
    for (let n = 0; n < 20; n += 1) expect(Reflect.get((await exchange(BODY, PEER)).body, "code")).toBe("RATE_LIMITED");
    expect((await exchange({ ...BODY, idToken: "junk" }, PEER)).status).toBe(401);
    expect(reasonOf(await exchange({ ...BODY, idToken: "junk" }, PEER))).toBe("refused-too-often");
  });

  test("throttles repeated failures but serves a valid ID token from the same address", async () => {
    const auth = memoryAuth();
    const exchange = auth.exchangeWith({
      budget: createProbingBudget({ burst: 3, perMinute: 60 }, () => auth.clock.now),
    });
    const junk = async (address: string) => (await exchange({ ...BODY, idToken: "junk" }, { ...PEER, address })).status;
    const statuses = [
      await junk(PEER.address),
      await junk(PEER.address),
      await junk(PEER.address),
      await junk(PEER.address),
    ];
    expect(statuses).toEqual([401, 401, 401, 429]);
    expect((await exchange(BODY, PEER)).status).toBe(200);
    expect(await junk("10.0.0.9")).toBe(401);
    auth.clock.now += 1000;
    expect(await junk(PEER.address)).toBe(401);
  });

  test("an authenticated caller always gets the rejection reason", async () => {
    const auth = memoryAuth({ policy: "granted" });
    for (let n = 0; n < 100; n += 1) expect((await ask(auth)).status).toBe(403);
  });

  test("rejects exchanges over the concurrency limit without queueing them", async () => {
    const auth = memoryAuth();
    const held: (() => void)[] = [];
    const exchange = auth.exchangeWith({
      maxInFlight: 2,
      idp: { verify: () => new Promise((resolve) => held.push(() => resolve({ ok: false, fault: "expired" }))) },
    });
    const waiting = [exchange(BODY, PEER), exchange(BODY, PEER)];
    const answer = await exchange(BODY, PEER);
    expect([answer.status, reasonOf(answer), answer.headers]).toEqual([503, "busy", { "retry-after": "1" }]);
    for (const go of held) go();
    expect((await Promise.all(waiting)).map(({ status }) => status)).toEqual([401, 401]);
    const late = exchange(BODY, PEER);
    for (const go of held.slice(2)) go();
    expect((await late).status).toBe(401);
  });
});

describe("a user with many concurrent requests", () => {
  test("does not starve other users", async () => {
    const auth = memoryAuth();
    const flooder = auth.ownerOf("flooder");
    const held: (() => void)[] = [];
    let isSlow = true;
    const exchange = auth.exchangeWith({
      maxInFlight: 8,
      authority: {
        ...auth.authority,
        enrol: async (p, by) => {
          if (isSlow && p.owner === flooder) await new Promise<void>((resolve) => held.push(resolve));
          return auth.authority.enrol(p, by);
        },
      },
    });
    const ask = (subject: string) => exchange({ ...BODY, idToken: `subject:${subject}` }, PEER);
    const flood = Array.from({ length: 20 }, () => ask("flooder"));
    await expect.poll(() => held.length).toBe(2);
    expect((await ask("other")).status).toBe(200);
    isSlow = false;
    for (const go of held) go();
    const reasons = (await Promise.all(flood)).map((answer) => [answer.status, reasonOf(answer), answer.headers]);
    expect(reasons.filter(([status]) => status === 200)).toHaveLength(2);
    expect(reasons.filter(([status]) => status !== 200)).toContainEqual([429, "busy-with-you", { "retry-after": "1" }]);
    expect((await ask("flooder")).status).toBe(200);
  });
});

describe("with a real OpenID provider", () => {
  let provider: IdentityProvider;
  let elsewhere: IdentityProvider;
  beforeAll(async () => {
    provider = await startIdentityProvider({ clients: ["cotal", "other"] });
    elsewhere = await startIdentityProvider({ claims: { purpose: "dm-reader" } });
  });
  afterAll(() => Promise.all([provider.stop(), elsewhere.stop()]));

  test("W10.20 W10.32 exchanges a valid ID token and rejects invalid ones with a reason and no writes", async () => {
    const now = { ms: Date.now() };
    const idp = createIdentityProvider({ issuer: provider.issuer, audience: "cotal", now: () => now.ms });
    const auth = memoryAuth({ idp });
    const token = await provider.signIn("person");
    expect((await ask(auth, { idToken: token })).status).toBe(200);
    const [head = "", body = "", tail = ""] = token.split(".");
    const other = Buffer.from(JSON.stringify({ alg: "RS256", kid: "unheard-of" })).toString("base64url");
    const none = Buffer.from(JSON.stringify({ alg: "none" })).toString("base64url");
    const cases = [
      [await provider.signIn("person", "other"), "proof-wrong-audience"],
      [`${other}.${body}.${tail}`, "proof-unknown-key"],
      [`${none}.${body}.`, "proof-wrong-algorithm"],
      [`${head}.${body}.${tail.split("").reverse().join("")}`, "proof-bad-signature"],
      ["junk", "proof-malformed"],
    ] as const;
    for (const [idToken, reason] of cases) await expectRefused(auth, { ...BODY, idToken }, 401, reason);
    now.ms += 3_600_000;
    await expectRefused(auth, { ...BODY, idToken: token }, 401, "proof-expired");

    const foreign = memoryAuth({
      idp: createIdentityProvider({ issuer: elsewhere.issuer, audience: "cotal", now: Date.now }),
    });
    await expectRefused(foreign, { ...BODY, idToken: await elsewhere.signIn("p") }, 401, "proof-purpose");
    // A different key with the same key id.
    await expectRefused(foreign, { ...BODY, idToken: token }, 401, "proof-bad-signature");
  });

  test("responses and events leak no ID token or bearer token", async () => {
    const idp = createIdentityProvider({ issuer: provider.issuer, audience: "cotal", now: Date.now });
    const auth = memoryAuth({ idp });
    const token = await provider.signIn("person");
    const good = await ask(auth, { idToken: token });
    const refused = [
      await ask(auth, { idToken: token, actor: "a.b" }),
      await ask(auth, { idToken: token, view: "admin" }),
      await ask(auth, { idToken: `${token}x` }),
      await ask(auth, { idToken: token, space: "lab" }),
      await ask(auth, { idToken: token, extra: token }),
    ];
    expect(refused.map(({ status }) => status)).toEqual([400, 403, 401, 400, 400]);
    const said = JSON.stringify([refused, auth.events, good.headers ?? {}]);
    for (const part of token.split(".")) expect(said).not.toContain(part);
    expect(said).not.toContain(ExchangeAnswer.shape.bearer.parse(Reflect.get(good.body, "bearer")));
  });
});
