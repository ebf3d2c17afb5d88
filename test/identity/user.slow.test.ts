/** Signed-in sessions against a real token exchange and callout. */
import { type TestContext, describe, expect, test } from "vitest";
import { type Session, type SessionEvent, type SessionOptions, connect } from "../../shared/sdk/index.ts";
import { type CotalError, ErrorCode } from "../../shared/core/contract/errors.ts";
import { failure } from "../support/refusal.ts";
import { type SignInServers, startSignInServers } from "./support/sign-in-servers.ts";
import { ID_TOKEN, OWNER } from "./support/small-exchange.ts";
import { startLink } from "../support/broker/tcp-link.ts";
import { until } from "../support/until.ts";
import { sleep } from "../support/programs/process-usage.ts";

type Opened = { readonly session: Session; readonly told: SessionEvent[]; readonly count: (type: string) => number };

type Setup = SignInServers & {
  /** How "alice" connects here, unless told otherwise. */
  readonly optionsOf: (more: Partial<SessionOptions>, told: SessionEvent[]) => SessionOptions;
  /** A session, closed with the test. */
  readonly open: (more?: Partial<SessionOptions>) => Promise<Opened>;
  readonly refused: (more?: Partial<SessionOptions>) => Promise<CotalError>;
  readonly userWith: (idToken: () => Promise<string>) => Partial<SessionOptions>;
};

async function setUp(context: Pick<TestContext, "onTestFinished">): Promise<Setup> {
  const signIn = await startSignInServers(context);
  const { url, capability } = signIn.exchange;
  const userWith: Setup["userWith"] = (idToken) => ({
    credentials: { kind: "user", space: "main", actor: "alice", exchange: { url, capability }, idToken },
  });
  const optionsOf: Setup["optionsOf"] = (more, told) => ({
    servers: [signIn.broker.url],
    presence: false,
    onEvent: (event) => told.push(event),
    credentials: { kind: "user", space: "main", actor: "alice", exchange: { url, capability }, idToken: proof },
    ...more,
  });
  const open: Setup["open"] = async (more = {}) => {
    const told: SessionEvent[] = [];
    const session = await connect(optionsOf(more, told));
    context.onTestFinished(() => session.close());
    return { session, told, count: (type) => told.filter((event) => event.type === type).length };
  };
  const refused: Setup["refused"] = (more = {}) => failure(connect(optionsOf(more, [])));
  return { ...signIn, optionsOf, open, refused, userWith };
}
const proof = (): Promise<string> => Promise.resolve(ID_TOKEN);
const limited = (seconds: number) => ({
  status: 429,
  headers: { "retry-after": String(seconds) },
  body: { code: "RATE_LIMITED", retryAfterSeconds: seconds, limit: "actor", error: "too many" },
});

describe.concurrent("signing in", () => {
  test("W2.06 W10.02: the exchange supplies the identity and the client picks the inbox nonce", async (context) => {
    const { exchange, open } = await setUp(context);
    const { session } = await open();
    expect(session.me).toMatchObject({ id: `${OWNER}.alice`, name: "The alice", mode: "auth", space: "main" });
    const [seen] = exchange.seen;
    expect(session.me.inboxPrefix).toBe(`_INBOX_${seen?.name}`);
    expect(seen?.name.startsWith(`${session.me.uid}_`)).toBe(true);
    expect(JSON.stringify(session.me)).not.toContain(seen?.token);
  });

  test("two sessions of one actor share the lifecycle and no inbox", async (context) => {
    const { open } = await setUp(context);
    const [one, other] = [await open(), await open()];
    expect(one.session.me.uid).toBe(other.session.me.uid);
    expect(one.session.me.inboxPrefix).not.toBe(other.session.me.inboxPrefix);
  });

  test("throws an exchange rejection before connecting, without leaking the token", async (context) => {
    const { exchange, refused, userWith } = await setUp(context);
    const secret = "b3RoZXI.dG9rZW4.eA";
    const error = await refused(userWith(() => Promise.resolve(secret)));
    expect(error).toMatchObject({ code: ErrorCode.Unauthenticated, outcome: "not-executed", next: "cotal login" });
    expect(`${error.message} ${error.next} ${error.stack}`).not.toContain(secret);
    expect(exchange.seen).toEqual([]);
  });

  test("retries a failing token source and times out a hanging one", async (context) => {
    const { open, refused, userWith } = await setUp(context);
    let asked = 0;
    const flaky = (): Promise<string> => {
      asked += 1;
      return asked === 1 ? Promise.reject(new Error(ID_TOKEN)) : Promise.resolve(ID_TOKEN);
    };
    const { told } = await open(userWith(flaky));
    expect(asked).toBe(2);
    expect(JSON.stringify(told)).not.toContain(ID_TOKEN);
    let hung = 0;
    const stop = new AbortController();
    const never = (): Promise<string> => {
      hung += 1;
      setImmediate(() => stop.abort());
      return new Promise(() => undefined);
    };
    expect(await refused({ ...userWith(never), signal: stop.signal })).toMatchObject({ code: ErrorCode.Cancelled });
    expect(hung).toBe(1);
  });

  test("rejects an invalid space, principal or name before connecting", async (context) => {
    const { exchange, refused } = await setUp(context);
    expect(await refused({ space: "lab" })).toMatchObject({ code: ErrorCode.FailedPrecondition });
    expect(await refused({ principal: `${OWNER}.bob` })).toMatchObject({ code: ErrorCode.FailedPrecondition });
    expect(await refused({ name: "n".repeat(129) })).toMatchObject({ code: ErrorCode.BadRequest });
    expect(exchange.seen).toEqual([]);
  });
});

test("W5.07 rejects a message too large to read back", async (context) => {
  const { open } = await setUp(context);
  const { session } = await open();
  expect(await failure(session.send("general", "x".repeat(262_144)))).toMatchObject({
    code: ErrorCode.BadRequest,
    outcome: "not-executed",
    next: expect.stringContaining("artifact") as string,
  });
});

describe.concurrent("bearer token expiry", () => {
  test("W2.04: stays connected through two renewals, with new nkeys and the same principal and inbox", async (context) => {
    const { exchange, open } = await setUp(context);
    exchange.life = 16;
    const { session, count } = await open();
    const before = { ...session.me };
    await until("it has logged in with two more tokens", () => exchange.seen.length === 3);
    expect(session.me).toEqual(before);
    expect([count("down"), count("refused"), count("closed")]).toEqual([0, 0, 0]);
    const keys = exchange.seen.map(({ userKey }) => userKey);
    expect(new Set(keys).size).toBe(keys.length);
    expect(new Set(exchange.seen.map(({ name }) => name)).size).toBe(1);
    expect(exchange.seen).toHaveLength(3);
    expect(exchange.requestTimes.length).toBeLessThanOrEqual(6);
  });

  test("waits out an auth service outage without connection attempts", async (context) => {
    const { broker, exchange, respond, stopResponding: away, open } = await setUp(context);
    exchange.life = 8;
    const { session, count } = await open();
    await exchange.stop();
    await away();
    await until("it is down", () => count("down") === 1);
    const log = broker.log().length;
    expect(exchange.seen).toHaveLength(1);
    const failures = (): number => count("unrenewed") + count("retrying");
    const before = failures();
    await until("it has failed to sign in twice more", () => failures() >= before + 2);
    // Not even a login without a credential reached the broker.
    expect(broker.log().slice(log)).not.toMatch(/authentication error|Authorization/i);
    await respond();
    await exchange.start();
    await until("it is up", () => count("up") === 1);
    expect(exchange.seen).toHaveLength(2);
    expect(count("unrenewed") + count("retrying")).toBeGreaterThan(0);
    session.stats();
  });

  test("W10.08: a revoked actor closes with a reason at expiry and stops retrying", async (context) => {
    const { exchange, open } = await setUp(context);
    exchange.life = 8;
    const { session } = await open();
    exchange.revoked.add("alice");
    expect(await session.closed).toMatchObject({
      code: ErrorCode.PermissionDenied,
      message: expect.stringContaining("the actor was revoked") as string,
      next: "ask for it",
    });
    const [asked, seen] = [exchange.requestTimes.length, exchange.seen.length];
    await sleep(3000);
    expect([exchange.requestTimes.length, exchange.seen.length]).toEqual([asked, seen]);
  });

  test("closes when its alias gets a new lifecycle", async (context) => {
    const { exchange, open } = await setUp(context);
    exchange.life = 8;
    const { session } = await open();
    exchange.renew("alice");
    expect(await session.closed).toMatchObject({ code: ErrorCode.FailedPrecondition, next: "open a new session" });
  });

  test("a session that is closed while it waits for a bearer leaves nothing behind", async (context) => {
    const { exchange, open } = await setUp(context);
    exchange.life = 6;
    const { session, count } = await open();
    exchange.refusal = { status: 503, body: { code: "unavailable", error: "away", next: "wait" } };
    await until("it is down", () => count("down") === 1);
    await session.close();
    expect(await session.closed).toBeUndefined();
    const asked = exchange.requestTimes.length;
    await sleep(3000);
    expect([exchange.requestTimes.length, exchange.seen.length]).toEqual([asked, 1]);
  });
});

describe.concurrent("callout denials", () => {
  test("gets the reason from the exchange", async (context) => {
    const { broker, exchange, respond, open } = await setUp(context);
    const { session } = await open();
    exchange.revoked.add("alice");
    await broker.kill();
    await broker.restart();
    await respond();
    expect(await session.closed).toMatchObject({
      code: ErrorCode.PermissionDenied,
      message: expect.stringContaining("the actor was revoked") as string,
    });
  });

  test("retries an unexplained denial with backoff, then fails with advice", async (context) => {
    const { exchange, optionsOf } = await setUp(context);
    exchange.denial = "no room";
    const told: SessionEvent[] = [];
    const error = await failure(connect(optionsOf({}, told)));
    expect(error).toMatchObject({
      code: ErrorCode.Unauthenticated,
      next: expect.stringContaining("cotal doctor") as string,
    });
    expect(exchange.seen).toHaveLength(3);
    expect(exchange.requestTimes).toHaveLength(3);
    expect(new Set(exchange.seen.map(({ token }) => token)).size).toBe(3);
  });

  test("an established session checks the exchange before each retry and recovers", async (context) => {
    const { broker, exchange, respond, open } = await setUp(context);
    const { count } = await open();
    exchange.denial = "no room";
    const [asked, seen] = [exchange.requestTimes.length, exchange.seen.length];
    await broker.kill();
    await broker.restart();
    await respond();
    await sleep(6000);
    await until("it has tried twice", () => exchange.seen.length - seen >= 2);
    const dials = exchange.seen.length - seen;
    expect(dials).toBeLessThanOrEqual(6);
    expect(exchange.requestTimes.length - asked).toBeGreaterThanOrEqual(dials - 1);
    exchange.denial = undefined;
    await until("it is up", () => count("up") === 1);
  });

  test("a bounded policy ends it with that cause", async (context) => {
    const { broker, exchange, respond, open } = await setUp(context);
    const { session } = await open({ reconnect: { kind: "bounded", attempts: 50 } });
    exchange.denial = "no room";
    await broker.kill();
    await broker.restart();
    await respond();
    expect(await session.closed).toMatchObject({ code: ErrorCode.Unauthenticated });
  });

  test("reuses the bearer token after a broker outage", async (context) => {
    const { broker, exchange, respond, open } = await setUp(context);
    // The link holds the login until the callout is served, because a broker can reject an unanswered one.
    const link = await startLink(broker.port, context.onTestFinished);
    const { count } = await open({ servers: [link.url] });
    link.stall();
    await broker.kill();
    await broker.restart();
    await respond();
    link.cut();
    await until("it is up", () => count("up") === 1);
    expect(exchange.requestTimes).toHaveLength(1);
  });
});

describe.concurrent("W10.24: a 429 of the exchange", () => {
  test("reports and honours the retry delay before the first token", async (context) => {
    const { exchange, open } = await setUp(context);
    exchange.refusal = limited(3);
    const began = Date.now();
    const opening = open();
    await until("the refusal is met", () => exchange.requestTimes.length > 0);
    exchange.refusal = undefined;
    const { told } = await opening;
    expect(told[0]).toMatchObject({ type: "retrying", error: { code: ErrorCode.ResourceExhausted } });
    expect(exchange.requestTimes).toHaveLength(2);
    expect((exchange.requestTimes[1] ?? 0) - began).toBeGreaterThanOrEqual(3000);
    expect((exchange.seen[0]?.at ?? 0) - began).toBeGreaterThanOrEqual(3000);
  });

  test("honours the retry delay after a denied login, even with a valid token", async (context) => {
    const { broker, exchange, respond, open } = await setUp(context);
    const { count } = await open();
    exchange.denial = "RATE_LIMITED retry-after 4s";
    exchange.refusal = limited(4);
    await broker.kill();
    await broker.restart();
    await respond();
    await until("the refusal is met", () => exchange.requestTimes.length === 2);
    const hit = exchange.requestTimes[1] ?? 0;
    exchange.denial = undefined;
    exchange.refusal = undefined;
    const seen = exchange.seen.length;
    await until("it is up", () => count("up") === 1);
    expect(exchange.requestTimes).toHaveLength(3);
    expect((exchange.requestTimes[2] ?? 0) - hit).toBeGreaterThanOrEqual(3990);
    expect((exchange.seen[seen]?.at ?? 0) - hit).toBeGreaterThanOrEqual(3990);
  });
});
