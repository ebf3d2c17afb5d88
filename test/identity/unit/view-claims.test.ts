/** Views that need more than a scope (§10): a session grant, an upload claim or an inbox token. */
import { randomBytes } from "node:crypto";
import { describe, expect, test } from "vitest";
import { createProbingBudget } from "../../../services/auth/edge/probing-budget.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import { CotalError } from "../../../shared/core/contract/errors.ts";
import { generateLifecycleUid } from "../../../shared/core/contract/principals.ts";
import { ListenerKind } from "../../../shared/endpoints/contract/wire/views.ts";
import { BearerAct, MAX_BEARER_SECONDS, signBearer } from "../../../shared/identity/keys/bearer.ts";
import { STRANGER } from "../../support/identity/authority-dependencies.ts";
import {
  DM_AUDIENCE,
  EVERY_SCOPE,
  HOST,
  type Registered,
  type MemoryViews,
  deniedAs,
  grantOf,
  holderOf,
  minted,
  reasonOf,
  memoryViews,
} from "../support/memory-views.ts";

const INSTANCE = "m".repeat(26);
const seconds = (auth: MemoryViews): number => Math.floor(auth.clock.now / 1000);

describe("W10.16 session-caller", () => {
  async function opened(over: Parameters<typeof memoryViews>[0] = {}) {
    const auth = await memoryViews(over);
    // The grant is the authority: no scope is asked for.
    const row = await auth.grant("cli", { capabilities: [] });
    await auth.manager({ owner: HOST, epoch: 4 }, INSTANCE);
    const holder = holderOf(row);
    const serving = { instanceId: INSTANCE, epoch: 4 };
    const session = auth.session({ holder, serving });
    const body = async (over2: object = {}) => ({
      actor: "cli",
      idToken: await auth.token(),
      view: "session-caller",
      sessionGrant: { ...grantOf(session), ...over2 },
    });
    return { auth, holder, serving, session, body };
  }
  type Opened = Awaited<ReturnType<typeof opened>>;

  test("a valid grant gives a token and connection for that session only", async () => {
    const { auth, session, body } = await opened();
    const { bearer, claims } = await auth.bearer(await body(), ListenerKind.Public);
    expect(claims.act).toMatchObject({
      view: "session-caller",
      session: { endpoint: "manager", sessionId: session.sessionId, epoch: 4, exp: session.exp },
    });
    const jwt = minted(await auth.connect(bearer));
    expect([jwt.profile, jwt.pub]).toEqual(["session-caller", [`cotal.main.eps.manager.${session.sessionId}.4.in`]]);
    expect(jwt.sub.filter((subject) => !subject.startsWith("_INBOX_"))).toEqual([
      `cotal.main.eps.manager.${session.sessionId}.4.out`,
    ]);
  });

  test("the bearer lives no longer than the session; the connection ends with the grant, not with the bearer", async () => {
    const { auth, holder, serving, body } = await opened();
    const long = auth.session({ holder, serving, exp: seconds(auth) + 7200 });
    const first = await auth.bearer(await body());
    expect(first.claims.exp - first.claims.iat).toBe(MAX_BEARER_SECONDS);
    expect(minted(await auth.connect(first.bearer)).exp).toBe(long.exp);
    const short = auth.session({ holder, serving, exp: seconds(auth) + 60 });
    const second = await auth.bearer(await body());
    expect(second.claims.exp).toBe(short.exp);
    expect(minted(await auth.connect(second.bearer)).exp).toBe(short.exp);
  });

  /** Changes to the stored rows, and the rejection that each causes. */
  const MOVED: readonly (readonly [string, (one: Opened) => Promise<unknown>, RegExp])[] = [
    ...(["issuing", "closed", "expired", "superseded", "retired"] as const).map(
      (state) =>
        [
          `it is ${state}`,
          async ({ auth, holder, serving }: Opened) => auth.session({ holder, serving, state }),
          new RegExp(`^expired: the session is ${state}`),
        ] as const,
    ),
    [
      "its holder is another owner",
      async ({ auth, holder, serving }) => auth.session({ holder: { ...holder, owner: STRANGER }, serving }),
      /^permission-denied: the session belongs to another holder/,
    ],
    [
      "its holder is another actor",
      async ({ auth, holder, serving }) => auth.session({ holder: { ...holder, actor: "other" }, serving }),
      /^permission-denied: the session belongs to another holder/,
    ],
    [
      "its holder is another lifecycle",
      async ({ auth, holder, serving }) =>
        auth.session({ holder: { ...holder, lifecycleUid: generateLifecycleUid(randomBytes) }, serving }),
      /^permission-denied: the session belongs to another holder/,
    ],
    [
      "it is served by another endpoint",
      async ({ auth, holder, serving }) => auth.session({ holder, serving, endpoint: "delivery" }),
      /^permission-denied: the session is served by/,
    ],
    [
      "it is served by another epoch",
      async ({ auth, holder, serving }) => auth.session({ holder, serving: { ...serving, epoch: 5 } }),
      /^permission-denied: the session is served by/,
    ],
    [
      "it has passed its expiry time",
      async ({ auth, holder, serving }) => auth.session({ holder, serving, exp: seconds(auth) }),
      /^(expired: the session has expired|permission-denied: the session's expiry does not match)/,
    ],
    [
      "its manager is an unknown instance",
      async ({ auth, holder, serving }) =>
        auth.session({ holder, serving: { ...serving, instanceId: "n".repeat(26) } }),
      /^failed-precondition: the instance that serves the session has restarted/,
    ],
    ...(
      [
        ["is frozen", { gate: { state: "frozen", op: { opId: "x", kind: "takeover" } } }],
        ["has another registration", { gate: { registrationRevision: 1 } }],
        ["has a status from another epoch", { status: { epoch: 9 } }],
        ["has restarted", { epoch: 5 }],
      ] satisfies (readonly [string, Omit<Registered, "owner">])[]
    ).map(
      ([what, over]) =>
        [
          `the manager that serves it ${what}`,
          async ({ auth }: Opened) => auth.manager({ owner: HOST, epoch: 4, ...over }, INSTANCE),
          /^failed-precondition: the instance that serves the session has restarted/,
        ] as const,
    ),
    [
      "its manager belongs to another owner",
      async ({ auth }) => auth.manager({ owner: STRANGER, epoch: 4 }, INSTANCE),
      /^failed-precondition: the instance that serves the session has restarted/,
    ],
  ];

  test.each(MOVED)("at the exchange: %s", async (_, move, denied) => {
    const one = await opened();
    await move(one);
    const writes = one.auth.ledger.writes.length;
    const { status, body } = await one.auth.ask(await one.body());
    expect(`${String(Reflect.get(body, "code"))}: ${String(Reflect.get(body, "error"))}`).toMatch(denied);
    expect(status).toBeGreaterThanOrEqual(401);
    expect(one.auth.ledger.writes.length).toBe(writes);
  });

  test.each(MOVED)("W10.09 at the connect: %s", async (_, move, denied) => {
    const one = await opened();
    const { bearer } = await one.auth.bearer(await one.body());
    expect(deniedAs(await one.auth.connect(bearer))).toBe("let in");
    await move(one);
    const writes = one.auth.ledger.writes.length;
    expect(deniedAs(await one.auth.connect(bearer))).toMatch(denied);
    expect(one.auth.ledger.writes.length).toBe(writes);
  });

  test.each([
    ["another signature", { sig: "another" }],
    ["an unknown session", { sessionId: "t".repeat(26) }],
    ["another endpoint", { endpoint: "delivery" }],
    ["another epoch", { epoch: 5 }],
  ])("at the exchange: a grant of %s", async (_, over) => {
    const { auth, body } = await opened();
    expect(reasonOf(await auth.ask(await body(over)))).toBe("403 permission-denied");
  });

  test("a connect requires matching row and claim expiries, but no signature", async () => {
    const { auth, holder, serving, session, body } = await opened();
    const { bearer } = await auth.bearer(await body());
    auth.session({ holder, serving, grantSig: "another" });
    expect(deniedAs(await auth.connect(bearer))).toBe("let in");
    auth.session({ holder, serving, exp: session.exp + 1 });
    expect(deniedAs(await auth.connect(bearer))).toMatch(/^permission-denied: the session's expiry does not match/);
  });

  test("denies a claim that outlives its row, whoever signed it", async () => {
    const { auth, session, body } = await opened();
    const { claims } = await auth.bearer(await body());
    const act = BearerAct.parse({
      ...claims.act,
      session: { endpoint: "manager", sessionId: session.sessionId, epoch: 4, exp: session.exp + 3600 },
    });
    expect(deniedAs(await auth.connect(signBearer({ ...claims, act }, auth.signer)))).toMatch(/^permission-denied/);
  });

  test("another user cannot use the grant", async () => {
    const { auth, body } = await opened();
    await auth.grant("cli", { owner: auth.ownerOf("thief") });
    const answer = await auth.ask({ ...(await body()), idToken: await auth.token({ sub: "thief" }) });
    expect(reasonOf(answer)).toBe("403 permission-denied");
    await auth.grant("second");
    expect(reasonOf(await auth.ask({ ...(await body()), actor: "second" }))).toBe("403 permission-denied");
  });

  test("a malformed row, deleted row or unreadable store denies access", async () => {
    const broken = { now: false };
    const away = (): Promise<never> => Promise.reject(new CotalError("unavailable", "the broker is away"));
    const { auth, session, body } = await opened({
      around: (store: LedgerStore) => ({
        ...store,
        read: (bucket, key) => (broken.now && bucket === "sessions" ? away() : store.read(bucket, key)),
      }),
    });
    const { bearer } = await auth.bearer(await body());
    broken.now = true;
    expect(reasonOf(await auth.ask(await body()))).toBe("503 unavailable");
    expect(deniedAs(await auth.connect(bearer))).toBe("unavailable: the broker is away");
    broken.now = false;
    auth.ledger.put("sessions", `session.${session.sessionId}`, { ...session, more: true });
    expect(reasonOf(await auth.ask(await body()))).toBe("409 failed-precondition");
    expect(deniedAs(await auth.connect(bearer))).toMatch(/^failed-precondition/);
    auth.ledger.mark("sessions", `session.${session.sessionId}`);
    expect((await auth.ask(await body())).status).toBe(409);
    expect(deniedAs(await auth.connect(bearer))).not.toBe("let in");
  });

  test("rejections do not count as probing", async () => {
    const { auth, body } = await opened();
    const ask = auth.askWith({ budget: createProbingBudget({ burst: 1, perMinute: 1 }, () => auth.clock.now) });
    for (let n = 0; n < 5; n += 1) expect((await ask(await body({ sig: "another" }))).status).toBe(403);
    expect((await ask({ ...(await body()), idToken: "junk" })).status).toBe(401);
    expect((await ask({ ...(await body()), idToken: "junk" })).status).toBe(429);
  });

  test("W10.17 never writes to the session store", async () => {
    const { auth, body } = await opened();
    const { bearer } = await auth.bearer(await body());
    await auth.connect(bearer);
    await auth.ask(await body({ sig: "another" }));
    expect(auth.ledger.writes.filter((at) => at.startsWith("sessions/"))).toEqual([]);
  });
});

describe("W10.18 transfer-writer", () => {
  const transferWriter = { instanceId: INSTANCE, hex: "ab".repeat(32) };
  const body = async (auth: MemoryViews, over: object = {}) => ({
    actor: "cli",
    idToken: await auth.token(),
    view: "transfer-writer",
    transferWriter: { ...transferWriter, ...over },
  });

  test("writes the chunks and the record of the one object that its claim names, on either listener", async () => {
    const auth = await memoryViews();
    await auth.grant("cli", { capabilities: ["admin"] });
    for (const listener of [ListenerKind.Loopback, ListenerKind.Public]) {
      const { bearer, claims } = await auth.bearer(await body(auth), listener);
      expect(claims.act).toMatchObject({ view: "transfer-writer", transferWriter });
      const jwt = minted(await auth.connect(bearer));
      expect([jwt.profile, jwt.sub.length]).toEqual(["transfer-writer", 1]);
      const bucket = `$O.cotal_xfer_main_${INSTANCE}`;
      expect(jwt.pub).toEqual([
        `${bucket}.C.${"ab".repeat(32)}`,
        expect.stringMatching(/^\$O\.cotal_xfer_main_m{26}\.M\.[\w=-]{96}$/),
        ...jwt.pub.slice(0, 2).map((one) => `cotal.main.jsapi.DIRECT.GET.OBJ_cotal_xfer_main_${INSTANCE}.${one}`),
      ]);
    }
  });

  test("another claim gives no access to the first object", async () => {
    const auth = await memoryViews();
    await auth.grant("cli", { capabilities: ["admin"] });
    const subjects = async (over: object): Promise<readonly string[]> =>
      minted(await auth.connect((await auth.bearer(await body(auth, over))).bearer)).pub;
    const all = [
      await subjects({}),
      await subjects({ hex: "cd".repeat(32) }),
      await subjects({ instanceId: "n".repeat(26) }),
    ];
    expect(new Set(all.flat()).size).toBe(12);
  });

  test("requires the admin scope at both exchange and connect", async () => {
    const auth = await memoryViews();
    const row = await auth.grant("cli", { capabilities: EVERY_SCOPE.filter((word) => word !== "admin") });
    expect(reasonOf(await auth.ask(await body(auth)))).toBe("403 permission-denied");
    await auth.grant("cli", { capabilities: ["admin"] });
    const { bearer } = await auth.bearer(await body(auth));
    await auth.authority.narrow(row, { capabilities: [] });
    expect(deniedAs(await auth.connect(bearer))).toMatch(/^permission-denied: transfer-writer needs the scope admin/);
  });
});

describe("W10.19 dm-reader", () => {
  async function reader(over: Parameters<typeof memoryViews>[0] = {}) {
    const auth = await memoryViews(over);
    // No scope is asked for.
    const { lifecycleUid } = await auth.grant("cli", { capabilities: [] });
    const ask = async (claims: object = {}, body: object = {}, listener: ListenerKind = ListenerKind.Loopback) =>
      auth.ask(
        { actor: "cli", idToken: await auth.dmToken("cli", lifecycleUid, { ...claims }), view: "dm-reader", ...body },
        listener,
      );
    return { auth, lifecycleUid, ask };
  }

  test("an inbox token gives read access to that inbox only", async () => {
    const { auth, lifecycleUid, ask } = await reader();
    const answer = await ask();
    expect(answer.status).toBe(200);
    const bearer = String(Reflect.get(answer.body, "bearer"));
    expect(auth.claimsOf(bearer).act).toMatchObject({ view: "dm-reader", actor: "cli", lifecycleUid });
    const jwt = minted(await auth.connect(bearer));
    const durable = `dm_${auth.owner}-cli-${lifecycleUid}`;
    expect(jwt.profile).toBe("dm-reader");
    expect(jwt.pub).toEqual([
      `cotal.main.jsapi.CONSUMER.INFO.DM_main.${durable}`,
      `$JS.API.CONSUMER.MSG.NEXT.DM_main.${durable}`,
      `$JS.ACK.DM_main.${durable}.>`,
    ]);
    expect(jwt.sub).toHaveLength(1);
  });

  test.each([
    ["another actor", { actor: "other" }, "401 proof-purpose"],
    ["no actor", { actor: undefined }, "401 proof-missing-claim"],
    ["an invalid actor", { actor: "*" }, "401 proof-missing-claim"],
    ["another space", { space: "lab" }, "401 proof-purpose"],
    ["no space", { space: undefined }, "401 proof-missing-claim"],
    ["another lifecycle", { lifecycle: "z".repeat(26) }, "403 permission-denied"],
    ["no lifecycle", { lifecycle: undefined }, "401 proof-missing-claim"],
    ["an invalid lifecycle", { lifecycle: "" }, "401 proof-missing-claim"],
    ["another purpose", { purpose: "tool-result" }, "401 proof-purpose"],
    ["no purpose", { purpose: undefined }, "401 proof-purpose"],
    ["a malformed purpose", { purpose: ["dm-reader"] }, "401 proof-purpose"],
    ["the ordinary audience", { aud: "cotal" }, "401 proof-wrong-audience"],
    ["another issuer", { iss: "https://elsewhere.test" }, "401 proof-wrong-issuer"],
    ["no subject", { sub: undefined }, "401 proof-missing-claim"],
    ["a past expiry", { exp: 1 }, "401 proof-expired"],
    ["no expiry", { exp: undefined }, "401 proof-missing-claim"],
    ["an events claim", { events: {} }, "401 proof-wrong-type"],
  ])("a token with %s", async (_, claims, reason) => {
    const { auth, ask } = await reader();
    await auth.grant("other");
    const writes = auth.ledger.writes.length;
    expect(reasonOf(await ask(claims))).toBe(reason);
    expect(auth.ledger.writes.length).toBe(writes);
  });

  test("the bearer token does not outlive a fractional expiry", async () => {
    const { auth, ask } = await reader();
    const exp = Math.floor(auth.clock.now / 1000) + 30.5;
    const answer = await ask({ exp });
    expect([answer.status, Reflect.get(answer.body, "expiresAt")]).toEqual([200, Math.floor(exp)]);
  });

  test("another user's token cannot read this inbox", async () => {
    const { auth, lifecycleUid, ask } = await reader();
    expect(reasonOf(await ask({ sub: "thief" }))).toBe("403 permission-denied");
    await auth.grant("cli", { owner: auth.ownerOf("thief") });
    // Their own actor of that name has another lifecycle.
    expect(reasonOf(await ask({ sub: "thief", lifecycle: lifecycleUid }))).toBe("403 permission-denied");
  });

  test("the request must name the view and the token's own actor", async () => {
    const { auth, ask } = await reader();
    await auth.grant("other");
    expect(reasonOf(await ask({}, { actor: "other" }))).toBe("401 proof-purpose");
    expect(reasonOf(await ask({}, { view: undefined }))).toBe("401 proof-wrong-audience");
    expect(reasonOf(await ask({}, { view: "admin" }))).toBe("401 proof-wrong-audience");
    expect(reasonOf(await ask({}, { space: "lab" }))).toBe("400 other-space");
  });

  test("W10.20 ordinary routes reject a purpose-bound token even with the ordinary audience", async () => {
    const { auth, ask } = await reader();
    const aud = { aud: ["cotal", DM_AUDIENCE] };
    expect(reasonOf(await ask(aud, { view: undefined }))).toBe("401 proof-purpose");
    expect((await ask(aud)).status).toBe(200);
    expect(reasonOf(await auth.ask({ actor: "cli", idToken: await auth.token({ purpose: "" }) }))).toBe(
      "401 proof-purpose",
    );
  });

  test("an ordinary token cannot read an inbox, even with the claims", async () => {
    const { auth, lifecycleUid } = await reader();
    const claims = { actor: "cli", lifecycle: lifecycleUid, space: "main" };
    const idToken = await auth.token(claims);
    expect(reasonOf(await auth.ask({ actor: "cli", idToken, view: "dm-reader" }))).toBe("401 proof-wrong-audience");
  });

  test("is never issued on the public listener", async () => {
    const { auth, ask } = await reader();
    const writes = auth.ledger.writes.length;
    expect(reasonOf(await ask({}, {}, ListenerKind.Public))).toBe("403 view-face");
    expect(auth.ledger.writes.length).toBe(writes);
  });

  test("the bearer token and connection expire with the ID token", async () => {
    const { auth, ask } = await reader();
    const exp = seconds(auth) + 60;
    const bearer = String(Reflect.get((await ask({ exp })).body, "bearer"));
    expect(auth.claimsOf(bearer).exp).toBe(exp);
    expect(minted(await auth.connect(bearer)).exp).toBe(exp);
    auth.clock.now += 60_000;
    expect(() => auth.claimsOf(bearer)).toThrow("expired");
    // Clock tolerance would admit an ordinary ID token, but this one has no lifetime left.
    expect(reasonOf(await ask({ exp: seconds(auth) - 1 }))).toBe("401 proof-expired");
    const long = String(Reflect.get((await ask({ exp: seconds(auth) + 86_400 })).body, "bearer"));
    expect(auth.claimsOf(long).exp - auth.claimsOf(long).iat).toBe(MAX_BEARER_SECONDS);
  });

  test("W10.09 a retired lifecycle can neither connect nor exchange its token", async () => {
    const { auth, ask } = await reader();
    const { owner } = auth;
    const bearer = String(Reflect.get((await ask()).body, "bearer"));
    await auth.authority.revoke({ owner, actor: "cli" });
    expect(deniedAs(await auth.connect(bearer))).toMatch(/^permission-denied/);
    expect(reasonOf(await ask())).toBe("403 permission-denied");
  });

  test("is disabled unless its audience is configured", async () => {
    const { auth, lifecycleUid } = await reader();
    const idToken = await auth.dmToken("cli", lifecycleUid);
    const peer = { listener: ListenerKind.Loopback, address: "192.0.2.7" };
    const answer = await auth.exchangeWith({})({ space: "main", actor: "cli", idToken, view: "dm-reader" }, peer);
    expect(reasonOf(answer)).toBe("501 view-unissued");
  });
});
