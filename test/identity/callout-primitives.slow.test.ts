/** The broker's auth callout behaviour that `services/auth/edge/callout-messages.ts` relies on. */
import { randomBytes } from "node:crypto";
import {
  AuthorizationError,
  type NatsConnection,
  TimeoutError,
  connect,
  jwtAuthenticator,
  tokenAuthenticator,
} from "@nats-io/transport-node";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { openConnection } from "../../shared/core/broker/connection/connect.ts";
import type { CredentialProvider } from "../../shared/core/broker/connection/credential-provider.ts";
import { compareVersions } from "../../shared/core/broker/compare-versions.ts";
import { NO_COMMANDS } from "../../shared/profiles/client-profiles.ts";
import { Account } from "../../shared/core/contract/permission-row.ts";
import { generateLifecycleUid, generateNonce, principal } from "../../shared/core/contract/principals.ts";
import { type CalloutRequest, allowResponse, denyResponse } from "../../services/auth/edge/callout-messages.ts";
import { mintUser } from "../../shared/profiles/jwt.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { signedJwt } from "../../shared/core/keys/nats-jwt.ts";
import { sentinelUser } from "../../shared/identity/keys/sentinel.ts";
import { newCurveKey } from "../../shared/core/keys/xkey.ts";
import { type CalloutBroker, type CalloutSpace, startCalloutBroker } from "./support/callout-broker.ts";
import {
  type Answer,
  CALLOUT_QUEUE,
  type RunningResponder,
  bareUserJwt,
  acceptAll,
  nowSeconds,
  startResponder,
} from "../support/broker/callout-responder.ts";
import { createProber, tap } from "../support/broker/probe.ts";
import { until } from "../support/until.ts";
import { LONG_TIMEOUT } from "../support/broker/request-timeout.ts";

const AUTH = "$SYS.REQ.USER.AUTH";

let broker: CalloutBroker;
let main: CalloutSpace;
let other: CalloutSpace;
let nc: NatsConnection;
let responder: RunningResponder;
let answer: Answer;

beforeAll(async () => {
  broker = await startCalloutBroker({ spaces: ["main", "other", "empty"], without: ["quiet"] });
  [main, other] = [broker.space("main"), broker.space("other")];
  nc = await broker.responder("main");
  answer = acceptAll(main.by, main.front);
  responder = await startResponder(nc, { by: main.by, answer: (request) => answer(request) });
});
afterEach(() => {
  answer = acceptAll(main.by, main.front);
});
afterAll(() => broker.end());

const isAtLeast = (version: string) => compareVersions(nc.info?.version ?? "", version) >= 0;
const login = (token = "bearer", sentinel = main.sentinel) => broker.client(sentinel, token);
const bare = (request: CalloutRequest, grants: Readonly<Record<string, unknown>> = {}) =>
  bareUserJwt(request.userKey, main.front, grants);

type Info = {
  readonly data: {
    readonly user: string;
    readonly account: string;
    readonly permissions?: { readonly publish: unknown; readonly subscribe: unknown };
  };
};
const infoOf = async (client: NatsConnection): Promise<Info["data"]> =>
  (await client.request("$SYS.REQ.USER.INFO", "", LONG_TIMEOUT)).json<Info>().data;

/** Tries to connect and returns what the broker logged. */
async function refusedBecause(attempt: () => Promise<NatsConnection> = login): Promise<string> {
  const before = broker.log().length;
  await expect(attempt()).rejects.toThrow(AuthorizationError);
  const warned = (): string | undefined => /\[WRN\] (?!.*Readloop)(.*)/.exec(broker.log().slice(before))?.[1];
  await until("the log says why", () => warned() !== undefined);
  return warned() ?? "";
}

describe("accepted connections", () => {
  test("W10.03 a sentinel and bearer token connect to front as the principal, with only the minted permissions", async () => {
    const holder = { principal: principal(`u_${"a".repeat(26)}`, "ann"), uid: generateLifecycleUid(randomBytes) };
    const inboxNonce = generateNonce(randomBytes);
    let minted: Awaited<ReturnType<typeof mintUser>>["permissions"] | undefined;
    answer = async (request) => {
      const { jwt, permissions } = await mintUser({
        profile: "agent",
        scope: {
          space: "main",
          holder,
          inboxNonce,
          allowSubscribe: ["team.*"],
          allowPublish: ["team.a"],
          ...NO_COMMANDS,
        },
        account: Account.Front,
        accountKey: main.front.account,
        signer: main.front.signer,
        userKey: request.userKey,
        expires: nowSeconds() + 60,
        limits: { subs: 100, payload: 1000 },
      });
      minted = permissions;
      return allowResponse(request, main.by, jwt, nowSeconds());
    };
    const client = await login();
    const prober = createProber(client);
    const valid = [
      ...(minted?.pub.allow ?? []).map((entry) => ({ op: "pub" as const, subject: literal(entry) })),
      ...(minted?.sub.allow ?? []).map((entry) => subscription(entry)),
    ];
    expect(valid.length).toBeGreaterThan(5);
    expect(await prober.refused(valid)).toEqual([]);
    // The same subjects for another actor, space and inbox.
    const neighbour = (subject: string): string =>
      [
        ["ann", "bob"],
        [inboxNonce, "B".repeat(30)],
        ["main", "rival"],
      ].reduce((now, [from = "", to = ""]) => (now === subject ? now.replaceAll(from, to) : now), subject);
    const foreign = [
      ...valid.map((probe) => ({ ...probe, subject: neighbour(probe.subject) })),
      ...(minted?.sub.deny ?? []).map((subject) => ({ op: "sub" as const, subject })),
      { op: "sub" as const, subject: ">" },
      { op: "pub" as const, subject: "$SYS.REQ.USER.INFO" },
      { op: "pub" as const, subject: AUTH },
      { op: "sub" as const, subject: AUTH },
    ];
    expect(await prober.refused(foreign)).toEqual(foreign);
    const shown = (await connections()).find(({ cid }) => cid === client.info?.client_id);
    expect(shown).toMatchObject({ authorized_user: `${holder.principal.owner}.ann`, account: main.front.account });
  });

  test("the broker applies exactly the permissions in the response", async () => {
    const pub = { allow: ["a.*", "$SYS.REQ.USER.INFO"], deny: ["a.b"] };
    const sub = { allow: ["_INBOX.>", "q.>"], deny: ["_INBOX.x"] };
    answer = (request) => allowResponse(request, main.by, bare(request, { pub, sub }), nowSeconds());
    const { user, account, permissions } = await infoOf(await login());
    expect([user, account]).toEqual(["bare", main.front.account]);
    const sorted = (lists: unknown) =>
      Object.fromEntries(Object.entries(lists as object).map(([name, list]) => [name, (list as string[]).toSorted()]));
    expect(sorted(permissions?.publish)).toEqual(sorted(pub));
    expect(sorted(permissions?.subscribe)).toEqual(sorted(sub));
  });

  test("the request carries the sentinel, bearer token, client name, address and a fresh key", async () => {
    const from = responder.requests.length;
    await broker.client(main.sentinel, "one", { name: "my name" });
    await login("two");
    const [one, two] = responder.requests.slice(from);
    expect(one?.options).toMatchObject({ jwt: main.sentinel, auth_token: "one", name: "my name", lang: "nats.js" });
    expect(one?.client).toMatchObject({ host: "127.0.0.1", name: "my name", kind: "Client", type: "nats" });
    expect(two?.options.auth_token).toBe("two");
    expect(one?.userKey).not.toBe(two?.userKey);
    expect(one?.server).toEqual(two?.server);
    expect(one?.server.id).toBe(nc.info?.server_id);
    expect(responder.faults).toEqual([]);
  });

  test("the connection closes when its JWT expires", async () => {
    answer = (request) =>
      allowResponse(request, main.by, bareUserJwt(request.userKey, main.front, {}, 4), nowSeconds());
    const client = await login();
    await client.closed();
    expect(client.isClosed()).toBe(true);
  });

  test("revoking a user key closes only its connection", async () => {
    const [goes, stays] = [await login(), await login()];
    const revoked = responder.requests.at(-2)?.userKey ?? "";
    const { front } = await broker.claims("main", [revoked]);
    await (await broker.system()).request("$SYS.REQ.CLAIMS.UPDATE", front, { timeout: 5000 });
    await goes.closed();
    await stays.flush();
    expect([goes.isClosed(), stays.isClosed()]).toEqual([true, false]);
  });
});

describe("rejected connections", () => {
  test("only the server log shows the reason for a denial", async () => {
    answer = (request) => denyResponse(request, main.by, "RATE_LIMITED retry-after 7s\nforged line", nowSeconds());
    const attempt = login();
    expect(await refusedBecause(() => attempt)).toMatch(/RATE_LIMITED retry-after 7s forged line$/);
    expect(await attempt.catch(String)).not.toContain("RATE_LIMITED");
  });

  test("rejects an expired user JWT or response", async () => {
    answer = (request) =>
      allowResponse(request, main.by, bareUserJwt(request.userKey, main.front, {}, -1), nowSeconds());
    expect(await refusedBecause()).toContain("expired");
    answer = (request) => sealed(request, { exp: nowSeconds() - 1 }, { jwt: bare(request) });
    expect(await refusedBecause()).toContain("expired");
  });

  test("W10.03 rejects a user of the store, another space or an impostor account", async () => {
    const accounts = [
      { account: main.keys.store.publicKey, signer: main.keys.storeSigner },
      other.front,
      { account: main.front.account, signer: other.front.signer },
    ];
    const said: string[] = [];
    for (const account of accounts) {
      answer = (request) => allowResponse(request, main.by, bareUserJwt(request.userKey, account), nowSeconds());
      said.push(await refusedBecause());
    }
    expect(said).toEqual([
      expect.stringContaining("not permitted as valid account"),
      expect.stringContaining("not permitted as valid account"),
      expect.stringContaining("issuer"),
    ]);
  });

  test("rejects a response for another key, server or user", async () => {
    const said: string[] = [];
    const wrong: Answer[] = [
      (request) => sealed(request, { sub: newKey("user").publicKey }, { jwt: bare(request) }),
      (request) => sealed(request, { aud: `N${"A".repeat(55)}` }, { jwt: bare(request) }),
      (request) => sealed(request, {}, { jwt: bareUserJwt(newKey("user").publicKey, main.front) }),
      (request) => sealed(request, {}, { jwt: bare(request), error: "and no" }),
      (request) => sealed(request, {}, {}),
      () => new Uint8Array(0),
      () => Buffer.from("xkv1 and junk"),
    ];
    for (const one of wrong) {
      answer = one;
      said.push(await refusedBecause());
    }
    expect(said).toHaveLength(wrong.length);
  });

  test("rejects a bearer token without a sentinel before any callout", async () => {
    const before = responder.requests.length;
    const plain = () =>
      connect({ servers: broker.url, timeout: 4000, reconnect: false, authenticator: tokenAuthenticator("bearer") });
    await expect(plain()).rejects.toThrow(AuthorizationError);
    expect(responder.requests).toHaveLength(before);
  });

  test("W10.03 another space's sentinel never reaches this responder", async () => {
    const theirs = await startResponder(await broker.responder("other"), {
      by: other.by,
      answer: acceptAll(other.by, other.front),
    });
    const before = responder.requests.length;
    const { account } = await infoOf(await login("bearer", other.sentinel));
    expect(account).toBe(other.front.account);
    expect([theirs.requests.length, responder.requests.length]).toEqual([1, before]);
    await theirs.stop();
  });

  test("an unanswered callout times out, from 2.15 with an authorization violation", async () => {
    answer = () => undefined;
    for (const sentinel of [broker.space("empty").sentinel, main.sentinel]) {
      const told: unknown = await login("bearer", sentinel).catch((error: unknown) => error);
      expect(told).toBeInstanceOf(Error);
      expect(told).not.toBeInstanceOf(TimeoutError);
      expect(told instanceof AuthorizationError).toBe(isAtLeast("2.15"));
    }
  });

  test("Cotal reports an unanswered callout as unavailable on every version", async () => {
    answer = () => undefined;
    const ignore = () => undefined;
    const provider = { ready: async () => undefined, waitMs: () => 0, ended: ignore, refused: ignore, close: ignore };
    const connecting = openConnection({
      servers: [nc.getServer()],
      name: "test",
      inboxPrefix: "_INBOX_test",
      authenticator: { jwt: () => main.sentinel, token: () => "bearer" },
      credentialProvider: provider as unknown as CredentialProvider,
      reconnect: { kind: "single", attempts: 1 },
    });
    await expect(connecting).rejects.toMatchObject({ code: "unavailable" });
  });

  test("without a callout, a sentinel connects with no permissions", async () => {
    const { keys } = broker.space("quiet");
    const jwt = sentinelUser({
      account: keys.auth.publicKey,
      signer: keys.auth,
      userKey: newKey("user").publicKey,
      nowSeconds: nowSeconds(),
    });
    const probes = [
      { op: "pub", subject: "a" },
      { op: "sub", subject: "a" },
      { op: "pub", subject: "$SYS.REQ.USER.INFO" },
      { op: "sub", subject: "_INBOX.a" },
    ] as const;
    expect(await createProber(await login("bearer", jwt)).refused(probes)).toEqual(probes);
  });
});

describe("wire format", () => {
  test("the request and response are encrypted and hide the bearer token", async () => {
    const sent: Uint8Array[] = [];
    answer = (request) => {
      const bytes = allowResponse(request, main.by, bare(request), nowSeconds());
      sent.push(bytes);
      return bytes;
    };
    await login("a-very-secret-bearer");
    const { bytes, sender } = responder.raw.at(-1) ?? { bytes: new Uint8Array(), sender: "" };
    for (const data of [bytes, sent[0] ?? new Uint8Array()]) {
      expect(Buffer.from(data.subarray(0, 4)).toString()).toBe("xkv1");
      expect(Buffer.from(data).toString("latin1")).not.toContain("eyJ");
    }
    expect(sender).toBe(responder.requests.at(-1)?.server.xkey);
    expect(new Set(responder.raw.map((one) => one.sender)).size).toBe(1);
  });

  test("rejects a response encrypted with the wrong key", async () => {
    answer = (request) => acceptAll(main.by, main.front)({ ...request, encryptionKey: newCurveKey() });
    expect(await refusedBecause()).toContain("decrypting");
  });

  test("the broker accepts a plaintext response unless its key names an unknown account", async () => {
    answer = inTheClear(acceptAll(main.by, main.front));
    expect((await infoOf(await login())).account).toBe(main.front.account);
    answer = inTheClear(acceptAll(other.by, main.front));
    expect(await refusedBecause()).toMatch(/signing key is unknown|is not the callout account/);
  });

  test("the broker checks who signed a response only from 2.15, and only in plaintext", async () => {
    const stranger = newKey("account");
    answer = acceptAll({ ...main.by, signer: stranger }, main.front);
    expect((await infoOf(await login())).account).toBe(main.front.account);
    answer = inTheClear(acceptAll({ ...main.by, signer: stranger }, main.front));
    const info = await login().then(infoOf, () => undefined);
    expect(info?.account).toBe(isAtLeast("2.15") ? undefined : main.front.account);
  });

  test("the callout can always place a connection in its own account", async () => {
    answer = (request) => allowResponse(request, main.by, bareUserJwt(request.userKey, main.by), nowSeconds());
    const { account, permissions } = await infoOf(await login());
    expect(account).toBe(main.by.account);
    // The broker adds this to prevent forged requests.
    expect(permissions).toEqual({ publish: { deny: [AUTH] }, subscribe: {} });
  });

  test("the broker ignores limits in a callout's user JWT", async () => {
    answer = (request) => allowResponse(request, main.by, bare(request, { subs: 1, payload: 10 }), nowSeconds());
    const client = await login();
    const [, , last] = [await tap(client, "a"), await tap(client, "b"), await tap(client, "c")];
    client.publish("c", "more than ten bytes of payload");
    await until("it arrived", () => last.messages.length === 1);
    expect(last.messages).toHaveLength(1);
    expect(client.isClosed()).toBe(false);
  });
});

describe("several responders", () => {
  test("each request goes to one member of the queue group", async () => {
    const second = await startResponder(await broker.responder("main", 1), {
      by: main.by,
      answer: acceptAll(main.by, main.front),
    });
    const before = responder.requests.length;
    for (let n = 0; n < 40; n += 1) await (await login(`bearer ${n}`)).close();
    const [one, two] = [responder.requests.length - before, second.requests.length];
    expect(one + two).toBe(40);
    expect(Math.min(one, two)).toBeGreaterThan(3);
    await second.stop();
  });

  test("a listed auth user bypasses the callout and keeps its own permissions", async () => {
    const before = responder.requests.length;
    const wide = await broker.responder("main", 1, {});
    expect((await infoOf(wide)).account).toBe(main.by.account);
    expect(responder.requests).toHaveLength(before);
    await wide.close();
  });

  test("an unlisted user of the auth account goes through the callout", async () => {
    const stranger = newKey("user");
    const jwt = bareUserJwt(stranger.publicKey, main.by);
    answer = (request) => denyResponse(request, main.by, "not you", nowSeconds());
    const seed = Buffer.from(stranger.seedText());
    const said = await refusedBecause(() =>
      connect({ servers: broker.url, timeout: 4000, reconnect: false, authenticator: jwtAuthenticator(jwt, seed) }),
    );
    expect(said).toContain("not you");
  });
});

describe("a responder's own user", () => {
  test("can only subscribe to requests in its queue group", async () => {
    const prober = createProber(await broker.responder("main", 1));
    const refused = [
      { op: "sub", subject: AUTH },
      { op: "sub", subject: AUTH, queue: "another" },
      { op: "sub", subject: ">" },
      { op: "sub", subject: "$SYS.>" },
      { op: "sub", subject: "$SYS._INBOX.>" },
      { op: "sub", subject: "_INBOX.a" },
      { op: "pub", subject: AUTH },
      { op: "pub", subject: "a" },
      { op: "pub", subject: "$SYS._INBOX.a" },
      { op: "pub", subject: "$SYS.REQ.USER.INFO" },
      { op: "pub", subject: "$SYS.REQ.ACCOUNT.PING.CONNZ" },
      { op: "pub", subject: "$JS.API.INFO" },
    ] as const;
    expect(await prober.refused(refused)).toEqual(refused);
    expect(await prober.isRefused({ op: "sub", subject: AUTH, queue: CALLOUT_QUEUE })).toBe(false);
  });

  test("answers each request once: a second answer is refused", async () => {
    const own = await broker.responder("empty");
    const prober = createProber(own);
    const replies: string[] = [];
    own.subscribe(AUTH, { queue: CALLOUT_QUEUE, callback: (_, message) => void replies.push(message.reply ?? "") });
    await own.flush();
    const waiting = login("bearer", broker.space("empty").sentinel).catch(() => undefined);
    await until("it was asked", () => replies.length === 1);
    const reply = { op: "pub", subject: replies[0] ?? "" } as const;
    expect(await prober.isRefused(reply)).toBe(false);
    expect(await prober.isRefused(reply)).toBe(true);
    await waiting;
    await own.close();
  });
});

type Shown = { readonly cid: number; readonly authorized_user?: string; readonly account?: string };

async function connections(): Promise<readonly Shown[]> {
  const asked = await (
    await broker.system()
  ).request("$SYS.REQ.SERVER.PING.CONNZ", JSON.stringify({ auth: true }), LONG_TIMEOUT);
  return asked.json<{ data: { connections: Shown[] } }>().data.connections;
}

/** Builds an encrypted response with arbitrary claims. */
function sealed(
  request: CalloutRequest,
  over: Readonly<Record<string, unknown>>,
  nats: Readonly<Record<string, unknown>>,
): Uint8Array {
  const jwt = signedJwt(
    {
      sub: request.userKey,
      aud: request.server.id,
      iat: nowSeconds(),
      nats: { ...nats, issuer_account: main.by.account, type: "authorization_response" },
      ...over,
    },
    main.authSigner,
  );
  return main.curve.seal(request.server.xkey ?? "", Buffer.from(jwt));
}

const inTheClear =
  (sealed: Answer): Answer =>
  (request) =>
    sealed({ ...request, encryptionKey: undefined });

/** A subject that the entry allows. */
function literal(entry: string): string {
  return entry.replaceAll("*", "w").replace(/>$/, "w.w");
}

function subscription(entry: string): { readonly op: "sub"; readonly subject: string; readonly queue?: string } {
  const [subject = "", queue] = entry.split(" ");
  return queue === undefined ? { op: "sub", subject } : { op: "sub", subject, queue };
}
