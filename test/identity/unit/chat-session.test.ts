/** The chat session client against a scripted service. */
import { createServer } from "node:http";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { type ChatSessionOptions, openChatSession } from "../../../shared/identity/client/chat-session.ts";
import { ErrorCode, Outcome } from "../../../shared/core/contract/errors.ts";
import {
  ChatHolderRequest,
  ChatOpenRequest,
  ChatSessionPath,
} from "../../../shared/identity/contract/chat-sessions.ts";
import { hashOf } from "../../support/identity/chat-dependencies.ts";
import { failure } from "../../support/refusal.ts";

const OWNER = `u_${"a".repeat(26)}`;
const ACTOR = `chat_${"b".repeat(26)}`;
const UID = "u".repeat(26);
const ID_TOKEN = "aWQ.dG9rZW4.c2VjcmV0";
const session = { owner: OWNER, actor: ACTOR, lifecycleUid: UID };
const expiresAt = Math.floor(Date.now() / 1000) + 600;
const OPENED = {
  status: 200,
  body: { ...session, name: "Ada (chat)", expiresAt, allowSubscribe: [">"], allowPublish: [] },
};
const BEARER = { status: 200, body: { ...session, bearer: "a.b.c", expiresAt, sentinel: "s.t.u" } };
const RETIRED = { status: 200, body: { ...session, settled: true } };

/** A response, or none to drop the connection. */
type Answer = { readonly status: number; readonly body: object } | "cut";

let url = "";
let script: Answer[] = [];
const seen: { readonly path: string; readonly body: Record<string, unknown>; readonly capability: unknown }[] = [];
const server = createServer((request, response) => {
  const chunks: Buffer[] = [];
  request.on("data", (chunk: Buffer) => chunks.push(chunk));
  request.on("end", () => {
    const body = JSON.parse(Buffer.concat(chunks).toString()) as Record<string, unknown>;
    seen.push({ path: request.url ?? "", body, capability: request.headers["x-cotal-capability"] });
    const answer = script.shift() ?? "cut";
    if (answer === "cut") return void request.socket.destroy();
    response.writeHead(answer.status, { "content-type": "application/json" }).end(JSON.stringify(answer.body));
  });
});

beforeAll(async () => {
  await new Promise<void>((resolve) => void server.listen(0, "127.0.0.1", resolve));
  const address = server.address();
  url = `http://127.0.0.1:${typeof address === "object" && address !== null ? address.port : 0}`;
});
beforeEach(() => {
  seen.length = 0;
  script = [];
});
afterAll(() => {
  server.closeAllConnections();
  server.close();
});

const secretOf = (): string => String(seen.find(({ path }) => path !== ChatSessionPath.Open)?.body["holderSecret"]);
const open = (more: Partial<ChatSessionOptions> = {}) =>
  openChatSession({
    exchange: { url, capability: "c".repeat(43) },
    space: "main",
    idToken: () => Promise.resolve(ID_TOKEN),
    ...more,
  });

describe("requests", () => {
  test("W10.25 W10.28 sends valid requests with the hash to open and the secret to get a token or retire", async () => {
    script = [OPENED, BEARER, RETIRED];
    const chat = await open({ allowSubscribe: ["general"], lifeSeconds: 600 });
    expect(chat).toMatchObject({ ...session, name: "Ada (chat)", expiresAt });
    const got = await chat.credentials.fetch(AbortSignal.timeout(5000));
    expect(got).toMatchObject({ bearer: "a.b.c", actor: ACTOR });
    expect(got.lifeMs).toBeLessThanOrEqual(600_000);
    expect(await chat.retire()).toEqual({ settled: true });
    expect(seen.map(({ path }) => path)).toEqual([
      "/chat-session/open",
      "/chat-session/bearer",
      "/chat-session/retire",
    ]);
    const [asked, ...held] = seen.map(({ body }) => body);
    expect(ChatOpenRequest.parse(asked)).toMatchObject({
      space: "main",
      allowSubscribe: ["general"],
      lifeSeconds: 600,
    });
    expect(Object.keys(asked ?? {})).not.toContain("holderSecret");
    for (const body of held) expect(hashOf(ChatHolderRequest.parse(body).holderSecret)).toBe(asked?.["holderHash"]);
    expect(new Set(seen.map(({ capability }) => capability))).toEqual(new Set(["c".repeat(43)]));
  });

  test("each session has its own secret and does not expose it", async () => {
    script = [OPENED, RETIRED, OPENED];
    const chat = await open();
    await chat.retire();
    await open();
    expect(new Set(seen.map(({ body }) => body["holderHash"]).filter((hash) => hash !== undefined)).size).toBe(2);
    expect(JSON.stringify([chat, Object.values(chat)])).not.toContain(secretOf());
  });
});

describe("W10.27 an open whose response is lost", () => {
  test("W10.27 is retried with the same hash", async () => {
    const unknown = { status: 503, body: { code: "unavailable", error: "away", next: "wait", outcome: "unknown" } };
    script = ["cut", unknown, OPENED];
    expect(await open()).toMatchObject(session);
    expect(seen).toHaveLength(3);
    expect(new Set(seen.map(({ body }) => body["holderHash"])).size).toBe(1);
  });

  test("W10.31 is reported as unknown if retries fail, and a definite rejection is not retried", async () => {
    script = ["cut", "cut", "cut"];
    expect(await failure(open())).toMatchObject({ code: ErrorCode.Unavailable, outcome: Outcome.Unknown });
    expect(seen).toHaveLength(3);
    seen.length = 0;
    script = [
      { status: 503, body: { code: "unavailable", error: "no primary", next: "wait", outcome: "not-executed" } },
    ];
    expect(await failure(open())).toMatchObject({ code: ErrorCode.Unavailable, outcome: Outcome.NotExecuted });
    expect(seen).toHaveLength(1);
    script = [{ status: 403, body: { code: "permission-denied", error: "moved", next: "x", outcome: "executed" } }];
    expect(await failure(open())).toMatchObject({ code: ErrorCode.PermissionDenied, outcome: Outcome.Executed });
  });

  test("stops when the caller gives up", async () => {
    script = Array.from({ length: 9 }, (): Answer => "cut");
    const stop = new AbortController();
    const opening = failure(open({ signal: stop.signal }));
    await expect.poll(() => seen.length).toBe(1);
    stop.abort();
    expect(await opening).toMatchObject({ code: ErrorCode.Unavailable });
    expect(seen.length).toBeLessThanOrEqual(2);
  });
});

describe("untrusted responses", () => {
  test.each([
    ["another owner", { owner: `u_${"z".repeat(26)}` }],
    ["another actor", { actor: `chat_${"z".repeat(26)}` }],
    ["another lifecycle", { lifecycleUid: "z".repeat(26) }],
  ])("rejects a token or retirement of %s", async (_, over) => {
    script = [
      OPENED,
      { status: 200, body: { ...BEARER.body, ...over } },
      { status: 200, body: { ...RETIRED.body, ...over } },
    ];
    const chat = await open();
    expect(await failure(chat.credentials.fetch(AbortSignal.timeout(5000)))).toMatchObject({
      code: ErrorCode.Internal,
    });
    expect(await failure(chat.retire())).toMatchObject({ code: ErrorCode.Internal });
  });

  test("errors leak no token, secret or access secret, even from the service or token source", async () => {
    script = [OPENED];
    const chat = await open();
    script = [RETIRED];
    await chat.retire();
    const secret = secretOf();
    const all = `${ID_TOKEN} ${secret} ${"c".repeat(43)}`;
    script = [
      { status: 401, body: { code: "unauthenticated", error: `bad ${all}`, next: all, outcome: "not-executed" } },
    ];
    const refused = await failure(chat.retire());
    const failed = await failure(open({ idToken: () => Promise.reject(new Error(`at ${ID_TOKEN}`)) }));
    for (const error of [refused, failed]) {
      const text = `${error.message} ${error.next} ${error.stack} ${String(error.cause)}`;
      for (const hidden of [ID_TOKEN, secret, "c".repeat(43)]) expect(text).not.toContain(hidden);
    }
  });
});
