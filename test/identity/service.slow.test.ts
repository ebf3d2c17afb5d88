/** The auth service process: sign-in, grants and crash recovery. */
import { type NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { leaderLast, rowPage } from "../../shared/core/broker/storage/reads.ts";
import { jsApi, kvKey } from "../../shared/core/contract/broker-subjects.ts";
import { bucketStream, spaceNames } from "../../shared/core/contract/names.ts";
import { ActorAnswer, ActorListAnswer, ActorRevokeAnswer } from "../../shared/identity/contract/shapes.ts";
import { DevToken, type ExchangeAnswer, ExchangePath } from "../../shared/identity/contract/exchange.ts";
import { EndpointName } from "../../shared/endpoints/contract/wire/grammar.ts";
import { NatkeyRow, PrimaryRow } from "../../shared/identity/rows/actors.ts";
import { CredentialRow } from "../../shared/identity/rows/ledger.ts";
import { connect as connectAs, openChatSession } from "../../shared/sdk/index.ts";
import { type AuthService, startAuthService } from "../support/identity/auth-service.ts";
import { eventually } from "../support/programs/cli.ts";
import { failure } from "../support/refusal.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { LONG_TIMEOUT } from "../support/broker/request-timeout.ts";

const { bucket } = spaceNames("main");

async function rowOf(nc: NatsConnection, of: string, key: string): Promise<unknown> {
  const entry = await leaderLast(nc, bucketStream(of), kvKey(of, key));
  return entry === undefined ? undefined : JSON.parse(new TextDecoder().decode(entry.data));
}

const say = (space: TestSpace, command: string, args: unknown) =>
  space.call(command, args, { endpoint: EndpointName.Auth });

/** The raw rejection from the exchange. */
async function refused(auth: AuthService, actor: string): Promise<{ status: number; body: Record<string, unknown> }> {
  const thrown: unknown = await auth.signIn(actor).then(
    () => new Error("it was not refused"),
    (error: unknown) => error,
  );
  const { status, body } = thrown as { status?: number; body?: Record<string, unknown> };
  if (status === undefined || body === undefined) throw thrown;
  return { status, body };
}

/** Signs in until it works: for a service that is coming up. */
const comesIn = async (auth: AuthService, actor: string): Promise<ExchangeAnswer> => {
  const found = await eventually(
    () => auth.signIn(actor).catch(() => undefined),
    (answer) => answer !== undefined,
    20_000,
  );
  if (found === undefined) throw new Error(`${actor} never came in:\n${auth.log()}`);
  return found;
};

describe("one process, both roles", () => {
  let space: TestSpace;
  let auth: AuthService;
  let store: NatsConnection;
  beforeAll(async () => {
    space = await startSpace({ auth: "user" });
    auth = await startAuthService(space);
    store = await space.store();
    await comesIn(auth, "first");
  });
  afterAll(() => space.stop());

  test("W10.03 W10.06 W131L.01 W131L.11 a signed-in user connects, and each credential is recorded", async () => {
    const answer = await auth.signIn("alice");
    const connection = await auth.connect(answer, "a".repeat(26));
    const { owner, lifecycleUid } = answer;
    const natkeys = (await rowPage(store, bucket.auth, { filter: "natkey.*", limit: 1000, via: "leader" })).rows;
    const mine = natkeys
      .map(({ data }) => NatkeyRow.parse(JSON.parse(new TextDecoder().decode(data))))
      .filter(({ actor }) => actor === "alice");
    expect(mine).toEqual([
      expect.objectContaining({ owner, lifecycleUid, connId: `${lifecycleUid}_${"a".repeat(26)}` }),
    ]);
    const [row] = mine;
    expect(
      CredentialRow.parse(await rowOf(store, bucket.auth, `cred.${lifecycleUid}.${row?.credentialId ?? ""}`)),
    ).toMatchObject({ state: "active", holderPrincipal: `${owner}.alice`, sourceChain: ["root"] });
    await connection.close();
  });

  test("W10.08 a revoked actor is disconnected and rejected with a reason", async () => {
    const answer = await auth.signIn("mallory");
    const live = await auth.connect(answer, "b".repeat(26));
    const { uid, opId, connections, remains } = ActorRevokeAnswer.parse(
      await say(space, "actor-revoke", { owner: answer.owner, actor: "mallory" }),
    );
    expect(uid).toBe(answer.lifecycleUid);
    expect(opId).toBe(`retire-${uid}`);
    expect(await failure(auth.connect(answer, "c".repeat(26)))).toMatchObject({ code: "unauthenticated" });
    const { status, body } = await refused(auth, "mallory");
    expect([status, body["code"]]).toEqual([403, "permission-denied"]);
    // The disconnect was verified.
    expect(connections).toEqual({ state: "none" });
    expect(remains).toBeUndefined();
    await expect.poll(() => live.isUp(), { timeout: 10_000 }).toBe(false);
    await live.close();
    await expect.poll(() => auth.log(), { timeout: 10_000 }).toContain("revoked");
  });

  test("only an operator can grant, narrow and list", async () => {
    const { owner } = await auth.signIn("alice");
    const granted = ActorAnswer.parse(
      await say(space, "actor-grant", { owner, actor: "bob", allowSubscribe: ["team.>"], allowPublish: ["team.a"] }),
    );
    expect(granted.actor).toMatchObject({ actor: "bob", name: "bob", kind: "interactive", allowSubscribe: ["team.>"] });
    const narrowed = ActorAnswer.parse(
      await say(space, "actor-narrow", { owner, actor: "bob", allowSubscribe: ["team.b"], allowPublish: [] }),
    );
    expect(narrowed.actor).toMatchObject({ allowSubscribe: ["team.b"], allowPublish: [] });
    const list = ActorListAnswer.parse(await say(space, "actor-list", { owner }));
    expect(list.actors.map(({ actor }) => actor)).toContain("bob");
    expect(list.unreadable).toEqual([]);
    const active = ActorListAnswer.parse(await say(space, "actor-list", { owner, onlyActive: true }));
    expect(active.actors).toEqual(list.actors.filter(({ state }) => state === "active"));
    const wider = say(space, "actor-narrow", { owner, actor: "bob", allowSubscribe: [">"] });
    expect(await failure(wider)).toMatchObject({ code: "failed-precondition" });
  });

  test("an issuer and subject map to the same owner token as sign-in", async () => {
    const args = { owner: { issuer: "https://issuer.test", subject: "s" }, actor: "named" };
    const first = ActorAnswer.parse(await say(space, "actor-grant", args)).actor;
    const second = ActorAnswer.parse(await say(space, "actor-grant", args)).actor;
    expect(first.owner).toMatch(/^u_[a-z2-7]{26}$/);
    expect(second).toMatchObject({ owner: first.owner, lifecycleUid: first.lifecycleUid });
  });

  test("an oversized grant is refused before any row, with the entry named", async () => {
    const { owner } = await auth.signIn("alice");
    const long = Array.from({ length: 400 }, (_, at) => `${"x".repeat(60)}${at}`);
    const error = await failure(say(space, "actor-grant", { owner, actor: "big", allowSubscribe: long }));
    expect(error).toMatchObject({ code: "resource-exhausted", outcome: "not-executed" });
    expect(await rowOf(store, bucket.auth, `actor.${owner}.big`)).toBeUndefined();
  });

  test("W131.02 becomes the primary again after kill -9", async () => {
    const before = await auth.signIn("alice");
    const { generation } = PrimaryRow.parse(await rowOf(store, bucket.auth, "plane"));
    await auth.kill();
    await auth.restart();
    const known = await comesIn(auth, "alice");
    expect(known).toMatchObject({ owner: before.owner, lifecycleUid: before.lifecycleUid });
    // Earlier tokens stay valid because the ledger authorises them.
    const old = await auth.connect(before, "d".repeat(26));
    await old.close();
    await comesIn(auth, "after_the_kill");
    const primary = PrimaryRow.parse(await rowOf(store, bucket.auth, "plane"));
    expect(primary).toMatchObject({ state: "held" });
    expect(primary.generation).toBeGreaterThan(generation);
  });

  test("kill -9 during sign-ins leaves one incarnation per actor", async () => {
    const actors = Array.from({ length: 8 }, (_, at) => `storm_${at}`);
    for (const wait of [5, 20, 60]) {
      const asked = Promise.allSettled(actors.map((actor) => auth.signIn(actor)));
      await new Promise((resolve) => setTimeout(resolve, wait));
      await auth.kill();
      await asked;
      await auth.restart();
    }
    for (const actor of actors) {
      const { owner, lifecycleUid } = await comesIn(auth, actor);
      const head = await rowOf(store, bucket.records, `lifecycle.${owner}.${actor}`);
      expect(head).toMatchObject({ lifecycleUid, state: "active" });
    }
  });

  test("becomes the primary again after a broker restart", async () => {
    await space.broker.kill();
    await space.broker.restart();
    await comesIn(auth, "after_the_broker");
    const primary = PrimaryRow.parse(await rowOf(await space.store(), bucket.auth, "plane"));
    expect(primary.state).toBe("held");
  });

  test("the output contains no token, capability or seed", async () => {
    const { idToken } = DevToken.parse((await auth.post(ExchangePath.DevToken, {})).body);
    const { bearer } = await comesIn(auth, "alice");
    const log = auth.log();
    for (const secret of [idToken, bearer, auth.exchangeFile().capability]) {
      expect(log.includes(secret) || log.includes(secret.slice(-40))).toBe(false);
    }
    expect(/\bS[AUOX][A-Z2-7]{50,}/.test(log)).toBe(false);
    expect(/eyJ[A-Za-z0-9_-]{20,}\./.test(log)).toBe(false);
  });
});

describe("two processes for one space", () => {
  let space: TestSpace;
  let first: AuthService;
  let second: AuthService;
  beforeAll(async () => {
    space = await startSpace({ auth: "user" });
    first = await startAuthService(space, { name: "first" });
    await comesIn(first, "alice");
    second = await startAuthService(space, { name: "second" });
  });
  afterAll(() => space.stop());

  test("the standby serves enrolled actors and forwards new enrolments", async () => {
    expect(await comesIn(second, "alice")).toMatchObject({ actor: "alice" });
    await expect
      .poll(() => second.log().match(/Another auth process is the primary/g), { timeout: 10_000 })
      .toHaveLength(1);
    const came = await second.signIn("newcomer");
    expect(came).toMatchObject({ actor: "newcomer" });
    expect(await first.signIn("newcomer")).toMatchObject({ lifecycleUid: came.lifecycleUid });
  });

  test("when the first is killed the second proves it gone and becomes the primary", async () => {
    await first.kill();
    expect(await comesIn(second, "another")).toMatchObject({ actor: "another" });
    // Enrolment is available slightly before operator commands.
    await expect.poll(() => second.log()).toContain("Became the primary auth process");
    const list = ActorListAnswer.parse(await say(space, "actor-list", {}));
    expect(list.actors.map(({ actor }) => actor)).toContain("another");
  });
});

describe("separate edge processes", () => {
  let space: TestSpace;
  let primary: AuthService;
  let edges: readonly AuthService[];
  beforeAll(async () => {
    space = await startSpace({ auth: "user" });
    primary = await startAuthService(space, { name: "primary", waitMs: 60_000 });
    await comesIn(primary, "alice");
    edges = await Promise.all(
      ["one", "two"].map((name) =>
        startAuthService(space, { name, waitMs: 60_000, env: { COTAL_AUTH_ROLES: "edge" } }),
      ),
    );
  });
  afterAll(() => space.stop());

  test("concurrent sign-ins at every edge enrol each actor once", async () => {
    const actors = Array.from({ length: 6 }, (_, at) => `many_${at}`);
    const all = await Promise.all(actors.flatMap((actor) => [...edges, ...edges].map((edge) => edge.signIn(actor))));
    for (const actor of actors) {
      const uids = new Set(all.filter((answer) => answer.actor === actor).map(({ lifecycleUid }) => lifecycleUid));
      expect(uids.size).toBe(1);
    }
    const [answer] = all;
    if (answer === undefined) throw new Error("nobody came in");
    const connection = await primary.connect(answer);
    await connection.close();
  });

  test("an edge enrols neither reserved names nor unknown managed agents", async () => {
    const [edge] = edges;
    if (edge === undefined) throw new Error("there is no edge");
    expect((await refused(edge, "chat_mine")).status).toBe(403);
    expect(await failure(say(space, "enrol", { by: "agent", owner: "u_x", actor: "mine" }))).toMatchObject({
      code: "permission-denied",
    });
  });

  test("a chat session is opened and retired by an edge", async () => {
    const [edge] = edges;
    if (edge === undefined) throw new Error("there is no edge");
    await edge.signIn("cli");
    const idToken = async (): Promise<string> =>
      DevToken.parse((await edge.post(ExchangePath.DevToken, {})).body).idToken;
    const chat = await openChatSession({ exchange: () => edge.exchangeFile(), space: "main", idToken });
    const bearer = await connectAs({ servers: [space.url], credentials: chat.credentials });
    expect(bearer.me.id).toBe(`${chat.owner}.${chat.actor}`);
    await bearer.close();
    await chat.retire();
  });

  test("without a primary, enrolled actors connect and new ones must retry", async () => {
    await primary.kill();
    for (const edge of edges) {
      expect(await edge.signIn("alice")).toMatchObject({ actor: "alice" });
      const { status, body } = await refused(edge, "late");
      expect([status, body["code"]]).toEqual([503, "unavailable"]);
    }
    await primary.restart();
    for (const edge of edges) await comesIn(edge, "late");
  });
});

describe("a misconfigured store", () => {
  test("W131L.13 the auth bucket that answers direct reads is not trusted", async () => {
    const space = await startSpace({ auth: "user" });
    const store = await space.store();
    const stream = bucketStream(bucket.auth);
    const { config } = (await store.request(jsApi.streamInfo(stream), "", LONG_TIMEOUT)).json<{
      config: object;
    }>();
    await store.request(jsApi.streamUpdate(stream), JSON.stringify({ ...config, allow_direct: true }), LONG_TIMEOUT);
    const started = startAuthService(space, { fails: "allow_direct" });
    const error: unknown = await started.then(
      async (auth) => {
        await auth.stop();
        return new Error("it trusted the store");
      },
      (thrown: unknown) => thrown,
    );
    expect(String(error)).toContain("allow_direct");
    expect(await rowOf(store, bucket.auth, "plane")).toBeUndefined();
    await space.stop();
  });
});
