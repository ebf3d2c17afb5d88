/** Views (§10): eligibility by listener and credential, required request fields, and rechecks at connect. */
import { describe, expect, test } from "vitest";
import { BearerAct, BearerFault, signBearer, verifyBearer } from "../../../shared/identity/keys/bearer.ts";
import { ListenerKind } from "../../../shared/endpoints/contract/wire/views.ts";
import { createProbingBudget } from "../../../services/auth/edge/probing-budget.ts";
import type { LedgerStore } from "../../../shared/identity/server/store.ts";
import { CotalError } from "../../../shared/core/contract/errors.ts";
import {
  EVERY_SCOPE,
  HOST,
  type MemoryViews,
  deniedAs,
  grantOf,
  holderOf,
  minted,
  reasonOf,
  memoryViews,
} from "../support/memory-views.ts";

const { Loopback, Public } = ListenerKind;
const INSTANCE = "m".repeat(26);
const TRANSFER = { instanceId: INSTANCE, hex: "ab".repeat(32) };

/** A user and an agent with every scope, plus one manager and one session. */
async function everything() {
  const auth = await memoryViews();
  const person = await auth.grant("cli");
  const { row: robot, secret } = await auth.agent("robot");
  await auth.manager({ owner: HOST }, INSTANCE);
  const serving = { instanceId: INSTANCE, epoch: 1 };
  const session = auth.session({ holder: holderOf(person), serving });
  const parts: Readonly<Record<string, object>> = {
    "session-caller": { sessionGrant: grantOf(session) },
    "transfer-writer": { transferWriter: TRANSFER },
  };
  const proofs = {
    person: async () => ({ actor: "cli", idToken: await auth.token() }),
    agent: async () => ({ actor: "robot", owner: robot.owner, secret }),
    "dm-reader": async () => ({ actor: "cli", idToken: await auth.dmToken("cli", person.lifecycleUid) }),
  };
  const asked = async (view: string | undefined, listener: ListenerKind, proof: keyof typeof proofs) =>
    auth.ask({ ...(await proofs[proof]()), ...(view === undefined ? {} : { view, ...parts[view] }) }, listener);
  return { auth, person, robot, secret, session, asked };
}

/** Expected results from §10 for each view, by caller (user, managed agent, `dm-reader` token) and listener. */
const NEVER = ["400 view-unknown", "400 view-unknown", "400 view-unknown"] as const;
const PERSON_HERE = [
  ["200 undefined", "403 view-proof", "401 proof-wrong-audience"],
  ["403 view-face", "403 view-face", "401 proof-wrong-audience"],
] as const;
const PERSON_ANYWHERE = [PERSON_HERE[0], PERSON_HERE[0]] as const;
/** An agent's request has no such field. */
const PERSON_WITH_A_PART = [
  ["200 undefined", "400 unknown-field", "401 proof-wrong-audience"],
  ["200 undefined", "400 unknown-field", "401 proof-wrong-audience"],
] as const;
const EVERYBODY = [
  ["200 undefined", "200 undefined", "401 proof-wrong-audience"],
  ["200 undefined", "200 undefined", "401 proof-wrong-audience"],
] as const;

const MATRIX: readonly (readonly [
  view: string | undefined,
  expected: readonly [readonly [string, string, string], readonly [string, string, string]],
])[] = [
  [undefined, EVERYBODY],
  ["admin", PERSON_HERE],
  ["purger", PERSON_HERE],
  ["deployer", PERSON_HERE],
  ["channel-writer", PERSON_ANYWHERE],
  ["channel-purger", PERSON_ANYWHERE],
  ["manager-caller", EVERYBODY],
  ["session-caller", PERSON_WITH_A_PART],
  ["transfer-writer", PERSON_WITH_A_PART],
  [
    "dm-reader",
    [
      ["401 proof-wrong-audience", "403 view-proof", "200 undefined"],
      ["401 proof-wrong-audience", "403 view-face", "403 view-face"],
    ],
  ],
  ["manager-service", PERSON_HERE],
  ["service-endpoint", [NEVER, NEVER]],
  ["platform-control", [NEVER, NEVER]],
  ["environment-manager", [NEVER, NEVER]],
  ["agent", [NEVER, NEVER]],
  ["operator", [NEVER, NEVER]],
  ["constructor", [NEVER, NEVER]],
  ["", [NEVER, NEVER]],
  ["Admin", [NEVER, NEVER]],
];

describe("W10.10 W10.33 every combination of view, listener and credential", () => {
  test.each(MATRIX)("%s", async (view, expected) => {
    const { auth, asked } = await everything();
    const answers: string[][] = [];
    for (const listener of [Loopback, Public]) {
      const row: string[] = [];
      for (const proof of ["person", "agent", "dm-reader"] as const) {
        const writes = auth.ledger.writes.length;
        const answer = await asked(view, listener, proof);
        row.push(reasonOf(answer));
        expect(answer.status === 200 || auth.ledger.writes.length === writes).toBe(true);
        expect("bearer" in answer.body).toBe(answer.status === 200);
      }
      answers.push(row);
    }
    expect(answers).toEqual(expected);
  });
});

describe("W10.09 a view is a closed profile, minted instead of the agent's", () => {
  /** The required scope, the profile and its row count. */
  const plain = [
    ["admin", "admin"],
    ["purger", "admin"],
    ["channel-writer", "channels"],
    ["channel-purger", "purge"],
    ["deployer", "deploy"],
  ] as const;

  test.each(plain)("%s, for the scope %s and for no other", async (view, scope) => {
    const auth = await memoryViews();
    const others = EVERY_SCOPE.filter((word) => word !== scope);
    expect(others).toHaveLength(5);
    await auth.grant("poor", { capabilities: others });
    await auth.grant("cli", { capabilities: [scope] });
    const idToken = await auth.token();
    const refused = await auth.ask({ idToken, actor: "poor", view });
    expect([refused.status, String(Reflect.get(refused.body, "error"))]).toEqual([
      403,
      `${view} needs the scope ${scope}, which ${auth.owner}.poor is not granted`,
    ]);
    const { bearer, claims } = await auth.bearer({ idToken, actor: "cli", view });
    expect(claims.act).toMatchObject({ owner: auth.owner, actor: "cli", view });
    const jwt = minted(await auth.connect(bearer));
    expect(jwt.profile).toBe(view);
    // No agent permissions: messages, presence or durables.
    const agents = [...jwt.pub, ...jwt.sub].filter((subject) =>
      /^(\$JS\.|\$KV\.cotal_presence_main\.u_|cotal\.main\.(chat\.u_|live|take|inst\.\*\.|svc\.\*))/.test(subject),
    );
    expect(agents).toEqual([]);
  });

  test.each(plain)("%s: its scope withdrawn between exchange and connect denies the connect", async (view, scope) => {
    const auth = await memoryViews();
    const row = await auth.grant("cli", { capabilities: [...EVERY_SCOPE] });
    const { bearer } = await auth.bearer({ idToken: await auth.token(), actor: "cli", view });
    expect(deniedAs(await auth.connect(bearer))).toBe("let in");
    await auth.authority.narrow(row, { capabilities: EVERY_SCOPE.filter((word) => word !== scope) });
    const writes = auth.ledger.writes.length;
    const { owner } = auth;
    expect(deniedAs(await auth.connect(bearer))).toBe(
      `permission-denied: ${view} needs the scope ${scope}, which ${owner}.cli is not granted`,
    );
    expect(auth.ledger.writes.length).toBe(writes);
    const again = await auth.ask({ idToken: await auth.token(), actor: "cli", view });
    expect(reasonOf(again)).toBe("403 permission-denied");
    // Without a view the same person is still an agent.
    const { bearer: plainBearer } = await auth.bearer({ idToken: await auth.token(), actor: "cli" });
    expect(minted(await auth.connect(plainBearer)).profile).toBe("agent");
  });

  test("its evidence names the view, and an agent's names none", async () => {
    const auth = await memoryViews();
    await auth.grant("cli");
    const idToken = await auth.token();
    for (const view of ["admin", undefined]) {
      const { bearer } = await auth.bearer({ idToken, actor: "cli", ...(view === undefined ? {} : { view }) });
      await auth.connect(bearer);
    }
    const evidence = auth.ledger.keys("auth").filter((key) => key.startsWith("natkey."));
    expect(evidence.map((key) => auth.ledger.row("auth", key))).toMatchObject([{ view: "admin" }, { view: null }]);
  });

  test("requesting a view never enrols an actor", async () => {
    const auth = await memoryViews({ policy: "auto", defaults: { capabilities: ["admin"] } });
    const idToken = await auth.token();
    expect(reasonOf(await auth.ask({ idToken, actor: "new", view: "admin" }))).toBe("403 permission-denied");
    expect(auth.ledger.writes).toEqual([]);
    await auth.bearer({ idToken, actor: "new" });
    expect((await auth.ask({ idToken, actor: "new", view: "admin" })).status).toBe(200);
  });

  test("uses the view in the signed token and ignores the client's own claims", async () => {
    const auth = await memoryViews();
    await auth.grant("cli", { capabilities: [] });
    const { claims } = await auth.bearer({ idToken: await auth.token(), actor: "cli" });
    // Even a correctly signed view is rechecked.
    const act = BearerAct.parse({ ...claims.act, view: "admin" });
    const forged = signBearer({ ...claims, act }, auth.signer);
    expect(deniedAs(await auth.connect(forged))).toMatch(/^permission-denied: admin needs the scope admin/);
  });

  test("an unreadable ledger denies every view as unavailable", async () => {
    const broken = { now: false };
    const away = (): Promise<never> => Promise.reject(new CotalError("unavailable", "the broker is away"));
    const auth = await memoryViews({
      around: (store: LedgerStore) => ({
        ...store,
        read: (bucket, key) => (broken.now && key.startsWith("epgate.") ? away() : store.read(bucket, key)),
      }),
    });
    await auth.grant("cli");
    await auth.manager({ owner: HOST }, INSTANCE);
    const { bearer } = await auth.bearer({ idToken: await auth.token(), actor: "cli", view: "manager-caller" });
    broken.now = true;
    expect(deniedAs(await auth.connect(bearer))).toBe("unavailable: the broker is away");
    broken.now = false;
    expect(deniedAs(await auth.connect(bearer))).toBe("let in");
  });
});

describe("W10.10 view-specific request fields must match the view", () => {
  const PARTS = {
    managerInstanceId: INSTANCE,
    sessionGrant: { endpoint: "manager", sessionId: "s".repeat(26), epoch: 1, sig: "x" },
    transferWriter: TRANSFER,
  };
  const OWN: Readonly<Record<string, string>> = {
    managerInstanceId: "manager-caller",
    sessionGrant: "session-caller",
    transferWriter: "transfer-writer",
  };
  const VIEWS = [
    undefined,
    "admin",
    "purger",
    "channel-writer",
    "channel-purger",
    "deployer",
    "manager-caller",
    "session-caller",
    "transfer-writer",
    "dm-reader",
    "manager-service",
    "service-endpoint",
  ];
  const astray = Object.entries(PARTS).flatMap(([part, value]) =>
    VIEWS.filter((view) => view !== OWN[part]).map((view) => [part, view, { [part]: value }] as const),
  );

  test.each(astray)("W10.16 W10.18 W10.11 %s with the view %s", async (part, view, body) => {
    const auth = await memoryViews();
    await auth.grant("cli");
    const writes = auth.ledger.writes.length;
    const request = { idToken: await auth.token(), actor: "cli", ...(view === undefined ? {} : { view }), ...body };
    const answer = await auth.ask(request);
    // When combined with another view's field, the first is reported.
    expect(reasonOf(answer)).toBe("400 view-part");
    expect(String(Reflect.get(answer.body, "error"))).toContain(part);
    expect(auth.ledger.writes.length).toBe(writes);
  });

  test.each([
    ["session-caller", "sessionGrant"],
    ["transfer-writer", "transferWriter"],
  ])("W10.16 W10.18 %s without %s", async (view, part) => {
    const auth = await memoryViews();
    await auth.grant("cli");
    const answer = await auth.ask({ idToken: await auth.token(), actor: "cli", view });
    expect(reasonOf(answer)).toBe("400 view-part");
    expect(String(Reflect.get(answer.body, "error"))).toContain(part);
  });

  test.each([
    ["manager-caller", { managerInstanceId: "a.b" }],
    ["manager-caller", { managerInstanceId: "*" }],
    ["manager-caller", { managerInstanceId: "m".repeat(25) }],
    ["manager-caller", { managerInstanceId: 7 }],
    ["session-caller", { sessionGrant: "text" }],
    ["session-caller", { sessionGrant: { ...PARTS.sessionGrant, endpoint: "a b" } }],
    ["session-caller", { sessionGrant: { ...PARTS.sessionGrant, sessionId: "*" } }],
    ["session-caller", { sessionGrant: { ...PARTS.sessionGrant, epoch: -1 } }],
    ["session-caller", { sessionGrant: { ...PARTS.sessionGrant, sig: "" } }],
    ["transfer-writer", { transferWriter: { ...TRANSFER, hex: "AB".repeat(32) } }],
    ["transfer-writer", { transferWriter: { ...TRANSFER, hex: "ab" } }],
    ["transfer-writer", { transferWriter: { ...TRANSFER, instanceId: ">" } }],
  ])("%s with a malformed field: %j", async (view, part) => {
    const auth = await memoryViews();
    await auth.grant("cli");
    const answer = await auth.ask({ idToken: await auth.token(), actor: "cli", view, ...part });
    expect(reasonOf(answer)).toBe("400 malformed");
  });

  test("extra properties in a view's field have no effect", async () => {
    const auth = await memoryViews();
    await auth.grant("cli");
    const transferWriter = { ...TRANSFER, owner: "u_x" };
    const answer = await auth.ask({
      idToken: await auth.token(),
      actor: "cli",
      view: "transfer-writer",
      transferWriter,
    });
    expect(reasonOf(answer)).toBe("400 unknown-field");
  });
});

describe("W10.33 a managed agent, by its secret", () => {
  async function withAgent(auth: MemoryViews) {
    const { row, secret } = await auth.agent("robot", { capabilities: ["spawn"] });
    return { row, secret, body: { actor: "robot", owner: row.owner, secret } };
  }

  test("gets its own identity and lists on either listener", async () => {
    const auth = await memoryViews();
    const { row, body } = await withAgent(auth);
    for (const listener of [Loopback, Public]) {
      const { bearer, claims } = await auth.bearer(body, listener);
      expect(claims.act).toMatchObject({ owner: row.owner, actor: "robot", lifecycleUid: row.lifecycleUid });
      expect(minted(await auth.connect(bearer)).profile).toBe("agent");
    }
  });

  test("all authentication failures look the same, count as probing and write nothing", async () => {
    const auth = await memoryViews();
    const { row, body } = await withAgent(auth);
    await auth.grant("cli");
    const writes = auth.ledger.writes.length;
    const wrong = [
      { ...body, secret: `${body.secret}x` },
      { ...body, secret: "x" },
      { ...body, actor: "nobody" },
      { ...body, actor: "cli" },
      { ...body, owner: `u_${"b".repeat(26)}` },
      // The stored digest does not work as the secret.
      { ...body, secret: String(row.secretDigest) },
    ];
    const answers = await Promise.all(wrong.map((one) => auth.ask(one, Public)));
    expect(new Set(answers.map(({ status, body: said }) => JSON.stringify([status, said]))).size).toBe(1);
    expect(answers[0]).toMatchObject({ status: 401, body: { code: "unauthenticated" } });
    expect(auth.ledger.writes.length).toBe(writes);
    // The view is not examined until the secret is verified.
    const viewed = await auth.ask({ ...body, secret: "x", view: "manager-caller" }, Public);
    expect(viewed).toEqual(answers[0]);
  });

  test("wrong secrets use the address's budget, authenticated rejections do not", async () => {
    const auth = await memoryViews();
    const { body } = await withAgent(auth);
    const ask = auth.askWith({ budget: createProbingBudget({ burst: 3, perMinute: 1 }, () => auth.clock.now) });
    for (let n = 0; n < 20; n += 1) expect((await ask({ ...body, view: "admin" })).status).toBe(403);
    const statuses: number[] = [];
    for (let n = 0; n < 4; n += 1) statuses.push((await ask({ ...body, secret: "wrong" })).status);
    expect(statuses).toEqual([401, 401, 401, 429]);
    expect((await ask(body)).status).toBe(200);
  });

  test("reports revocation and rejects a replaced secret", async () => {
    const auth = await memoryViews();
    const { row, body } = await withAgent(auth);
    const { secretDigest } = (await auth.agent("other")).row;
    const { bearer } = await auth.bearer(body);
    await auth.grant("robot", { kind: "managed", secretDigest });
    expect((await auth.ask(body)).status).toBe(401);
    await auth.grant("robot", { kind: "managed", secretDigest: row.secretDigest });
    expect((await auth.ask(body)).status).toBe(200);
    await auth.authority.revoke(row);
    const revoked = await auth.ask(body);
    expect(reasonOf(revoked)).toBe("403 permission-denied");
    expect(String(Reflect.get(revoked.body, "error"))).toContain("revoked");
    expect(deniedAs(await auth.connect(bearer))).toMatch(/^permission-denied: the grant .* is revoked/);
  });

  test("a secret digest in a user's row gives no access", async () => {
    const auth = await memoryViews();
    const { row, body } = await withAgent(auth);
    const person = await auth.grant("cli");
    auth.ledger.put("auth", `actor.${auth.owner}.cli`, { ...person, secretDigest: row.secretDigest });
    expect((await auth.ask({ ...body, actor: "cli" })).status).toBe(401);
  });

  test("issues no token if the secret is replaced during signing", async () => {
    const auth = await memoryViews();
    const { row, body } = await withAgent(auth);
    const { secretDigest } = (await auth.agent("other")).row;
    const ask = auth.askWith({
      authority: {
        ...auth.authority,
        verifyAgentSecret: async (p, secret) => {
          await auth.authority.verifyAgentSecret(p, secret);
          await auth.grant("robot", { kind: "managed", secretDigest });
        },
      },
    });
    const answer = await ask(body);
    expect(reasonOf(answer)).toBe("401 unauthenticated");
    expect(auth.ledger.keys("auth").filter((key) => key.startsWith(`cred.${row.lifecycleUid}.`))).toEqual([]);
  });

  test("no user can sign in under an agent's name", async () => {
    const auth = await memoryViews();
    await withAgent(auth);
    const answer = await auth.ask({ idToken: await auth.token(), actor: "robot" });
    expect(reasonOf(answer)).toBe("403 permission-denied");
    expect(reasonOf(await auth.ask({ idToken: await auth.token(), actor: "robot", view: "admin" }))).toBe(
      "403 permission-denied",
    );
  });

  test("W10.09 a bearer of a managed agent with a person's view is denied at the connect, whatever its row says", async () => {
    const auth = await memoryViews();
    const { row, secret } = await auth.agent("robot", { capabilities: [...EVERY_SCOPE] });
    const { claims } = await auth.bearer({ actor: "robot", owner: row.owner, secret });
    for (const view of ["admin", "purger", "channel-writer", "channel-purger", "deployer", "dm-reader"] as const) {
      const act = BearerAct.parse({ ...claims.act, view });
      const verdict = await auth.connect(signBearer({ ...claims, act }, auth.signer));
      expect(deniedAs(verdict)).toBe(
        `permission-denied: ${row.owner}.robot is a managed agent, and ${view} is for people`,
      );
    }
  });

  test.each([
    [{ secret: "" }, "400 malformed"],
    [{ secret: "x".repeat(513) }, "400 malformed"],
    [{ owner: "local" }, "400 malformed"],
    [{ owner: "u_short" }, "400 malformed"],
    [{ owner: undefined }, "400 malformed"],
    [{ idToken: "x.y.z" }, "400 unknown-field"],
    [{ lifecycleUid: "a".repeat(26) }, "400 unknown-field"],
  ])("a malformed request: %j", async (over, reason) => {
    const auth = await memoryViews();
    const { body } = await withAgent(auth);
    expect(reasonOf(await auth.ask({ ...body, ...over }))).toBe(reason);
  });

  test("no answer and no event repeats the secret", async () => {
    const auth = await memoryViews();
    const { body, secret } = await withAgent(auth);
    const answers = [
      await auth.ask(body),
      await auth.ask({ ...body, view: secret }),
      await auth.ask({ ...body, view: "admin" }),
      await auth.ask({ ...body, actor: secret }),
      await auth.ask({ ...body, extra: secret }),
      await auth.ask({ ...body, space: secret }),
    ];
    expect(answers.map(({ status }) => status)).toEqual([200, 400, 403, 401, 400, 400]);
    expect(JSON.stringify([answers, auth.events])).not.toContain(secret);
  });
});

describe("W10.16 W10.18 W10.11 mutually exclusive token claims", () => {
  const session = { endpoint: "manager", sessionId: "s".repeat(26), epoch: 1, exp: 2_000_000_000 };
  const claims: Readonly<Record<string, object>> = {
    managerInstanceId: { managerInstanceId: INSTANCE },
    session: { session },
    transferWriter: { transferWriter: TRANSFER },
  };
  const own: Readonly<Record<string, string>> = {
    "manager-caller": "managerInstanceId",
    "session-caller": "session",
    "transfer-writer": "transferWriter",
  };
  const views = ["admin", "purger", "channel-writer", "channel-purger", "deployer", "dm-reader", ...Object.keys(own)];
  const cases = [undefined, ...views].flatMap((view) => {
    const wanted = view === undefined ? undefined : own[view];
    const stray = Object.keys(claims).filter((name) => name !== wanted);
    return [
      ...stray.map((name) => ({ view, with: wanted === undefined ? [name] : [wanted, name] })),
      ...stray.map((name) => ({ view, with: [name] })),
      ...(wanted === undefined ? [] : [{ view, with: [] }]),
    ];
  });

  test.each(cases)("$view with $with is invalid", async ({ view, with: names }) => {
    const auth = await memoryViews();
    await auth.grant("cli");
    const { claims: good } = await auth.bearer({ idToken: await auth.token(), actor: "cli" });
    const parts: object = Object.fromEntries(names.flatMap((name) => Object.entries(claims[name] ?? {})));
    const act = { ...good.act, ...(view === undefined ? {} : { view }), ...parts };
    expect(BearerAct.safeParse(act).success).toBe(false);
    // Sign directly to bypass our own validation.
    const [head = "", body = ""] = signBearer(good, auth.signer).split(".");
    const forged = Buffer.from(JSON.stringify({ ...good, act })).toString("base64url");
    const signature = Buffer.from(auth.signer.sign(Buffer.from(`${head}.${forged}`))).toString("base64url");
    expect(body).not.toBe(forged);
    const scope = { issuer: auth.issuer, audience: auth.audience, keys: [auth.signer], nowSeconds: good.iat };
    expect(verifyBearer(`${head}.${forged}.${signature}`, scope)).toEqual({ ok: false, fault: BearerFault.Claimless });
  });

  test("accepts each view with its own claim, and a token with neither", async () => {
    const auth = await memoryViews();
    await auth.grant("cli");
    const { claims: good } = await auth.bearer({ idToken: await auth.token(), actor: "cli" });
    for (const view of [undefined, ...views]) {
      const name = view === undefined ? undefined : own[view];
      const act = { ...good.act, ...(view === undefined ? {} : { view }), ...(name === undefined ? {} : claims[name]) };
      expect([view, BearerAct.safeParse(act).success]).toEqual([view, true]);
    }
    for (const view of ["service-endpoint", "agent", "junk", null]) {
      expect([view, BearerAct.safeParse({ ...good.act, view }).success]).toEqual([view, false]);
    }
  });
});
