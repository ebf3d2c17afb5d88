/** Requests, responses and errors of the token exchange client. */
import { type RequestListener, type Server, createServer } from "node:http";
import * as fc from "fast-check";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { registerAsPerson } from "../../../cli/agents/manager/registration.ts";
import { createBearerSource } from "../../../shared/identity/client/bearer-source.ts";
import { hasAuthorityEnded } from "../../../shared/identity/rows/authorities.ts";
import {
  type ExchangeAt,
  requestBearer,
  exchangeResponseError,
  isExchangeError,
  retryAfterMs,
} from "../../../shared/identity/client/exchange.ts";
import { ErrorCode } from "../../../shared/core/contract/errors.ts";
import { failure } from "../../support/refusal.ts";

const SECRET = "c2VjcmV0.dG9rZW4.eA";
const ACCESS_SECRET = "capability-of-this-start";
const request = { space: "main", idToken: SECRET, actor: "alice" };
const good = {
  bearer: "h.b.s",
  expiresAt: 2_000_000_000,
  owner: `u_${"a".repeat(26)}`,
  actor: "alice",
  lifecycleUid: "b".repeat(26),
  sentinel: "h.s.s",
};

let server: Server;
let at: ExchangeAt;
let handle: RequestListener;
beforeAll(async () => {
  server = createServer((incoming, outgoing) => handle(incoming, outgoing));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const address = server.address();
  const port = typeof address === "object" && address !== null ? address.port : 0;
  at = { url: `http://127.0.0.1:${port}`, capability: ACCESS_SECRET };
});
afterAll(() => {
  server.closeAllConnections();
  server.close();
});

const answering = (status: number, body: unknown, headers: Readonly<Record<string, string>> = {}): void => {
  handle = (incoming, outgoing) => {
    incoming.resume();
    outgoing.writeHead(status, headers).end(typeof body === "string" ? body : JSON.stringify(body));
  };
};
const ask = () => requestBearer(at, request);

/** Accepts one request and returns its body. */
function answeringWithWhatWasAsked(): Promise<string> {
  return new Promise((resolve) => {
    handle = (incoming, outgoing) => {
      let body = "";
      incoming.on("data", (chunk: Buffer) => (body += chunk.toString()));
      incoming.on("end", () => {
        outgoing.end(JSON.stringify(good));
        resolve(body);
      });
    };
  });
}

describe("the request", () => {
  test("posts JSON to /exchange with the access secret in a header and the token in the body, not the URL", async () => {
    let seen: { readonly url: string; readonly body: string; readonly headers: object } | undefined;
    handle = (incoming, outgoing) => {
      let body = "";
      incoming.on("data", (chunk: Buffer) => (body += chunk.toString()));
      incoming.on("end", () => {
        seen = { url: incoming.url ?? "", body, headers: incoming.headers };
        outgoing.end(JSON.stringify(good));
      });
    };
    await requestBearer({ ...at, url: `${at.url}/base/` }, { ...request, view: "admin" });
    expect(seen?.url).toBe("/base/exchange");
    expect(JSON.parse(seen?.body ?? "")).toEqual({ ...request, view: "admin" });
    expect(seen?.headers).toMatchObject({ "content-type": "application/json", "x-cotal-capability": ACCESS_SECRET });
    expect(seen?.headers).not.toHaveProperty("origin");
  });

  const PARTS = [
    { view: "manager-caller" },
    { view: "manager-caller", managerInstanceId: "m".repeat(26) },
    { view: "session-caller", sessionGrant: { endpoint: "manager", sessionId: "s", epoch: 1, sig: "x", more: 1 } },
    { view: "transfer-writer", transferWriter: { instanceId: "m".repeat(26), hex: "ab".repeat(32) } },
    { view: "dm-reader" },
  ] as const;

  test.each(PARTS)("includes view-specific fields: $view", async (part) => {
    const body = answeringWithWhatWasAsked();
    await requestBearer(at, { ...request, ...part });
    expect(JSON.parse(await body)).toEqual({ ...request, ...part });
  });

  test("W10.33 sends an agent's owner and secret instead of a token", async () => {
    const body = answeringWithWhatWasAsked();
    const agent = { space: "main", actor: "alice", owner: good.owner, secret: "an.agent's secret" };
    await requestBearer(at, { ...agent, view: "manager-caller" });
    expect(JSON.parse(await body)).toEqual({ ...agent, view: "manager-caller" });
  });

  test("W10.33 rejects a response for another owner without leaking the secret", async () => {
    const secret = "an-agents-secret";
    const agent = { space: "main", actor: "alice", owner: `u_${"b".repeat(26)}`, secret };
    answering(200, good);
    expect(await failure(requestBearer(at, agent))).toMatchObject({ code: ErrorCode.Internal });
    answering(401, { code: "unauthenticated", error: `no ${secret}`, next: `not ${secret}` });
    const error = await failure(requestBearer(at, agent));
    expect(error).toMatchObject({ code: ErrorCode.Unauthenticated });
    expect(`${error.message} ${error.next} ${error.stack}`).not.toContain(secret);
  });

  test.each([
    ["invalid URL syntax", "127.0.0.1:1", ErrorCode.BadRequest],
    ["another scheme", "ftp://127.0.0.1", ErrorCode.BadRequest],
    ["a secret in it", "https://user:pass@auth.example", ErrorCode.BadRequest],
    ["a query", "https://auth.example/?token=x", ErrorCode.BadRequest],
    ["plain HTTP to a remote host", "http://auth.example", ErrorCode.FailedPrecondition],
    ["plain HTTP to a loopback lookalike", "http://127.0.0.1.example", ErrorCode.FailedPrecondition],
  ])("an address with %s is refused before anything is sent", async (_, url, code) => {
    const error = await failure(requestBearer({ url }, request));
    expect(error).toMatchObject({ code, outcome: "not-executed" });
    expect(error.message).not.toContain("pass");
  });
});

describe("a response", () => {
  test("gives a conservative lifetime based on the server's clock", async () => {
    const served = new Date(Date.UTC(2001, 0, 1));
    answering(200, { ...good, expiresAt: served.getTime() / 1000 + 60 }, { date: served.toUTCString() });
    expect((await ask()).lifeMs).toBe(59_000);
  });

  test("may have unknown fields", async () => {
    answering(200, { ...good, servers: ["nats://a:4222"], later: true });
    expect(await ask()).toMatchObject({ bearer: "h.b.s", servers: ["nats://a:4222"] });
  });

  test.each([
    ["invalid JSON", "<html>"],
    ["an invalid bearer token", { ...good, bearer: "x" }],
    ["an invalid owner", { ...good, owner: "local" }],
    ["an invalid uid", { ...good, lifecycleUid: "../x" }],
    ["no expiry", { ...good, expiresAt: undefined }],
    ["an oversized body", { ...good, more: "x".repeat(200_000) }],
  ])("with %s is treated as another server's, not as a denial", async (_, body) => {
    answering(200, body);
    expect(await failure(ask())).toMatchObject({ code: ErrorCode.Unavailable });
  });

  test("for another actor is invalid", async () => {
    answering(200, { ...good, actor: "mallory" });
    expect(await failure(ask())).toMatchObject({ code: ErrorCode.Internal });
  });

  test("a redirect is not followed, because it would leak the token", async () => {
    let followed = false;
    handle = (incoming, outgoing) => {
      followed ||= incoming.url === "/elsewhere";
      incoming.resume();
      outgoing.writeHead(307, { location: "/elsewhere" }).end();
    };
    expect(await failure(ask())).toMatchObject({ code: ErrorCode.Unavailable });
    expect(followed).toBe(false);
  });
});

describe("a rejection", () => {
  test("keeps its code, message and next step, with secrets redacted", async () => {
    answering(403, { code: "permission-denied", error: `no ${SECRET}\n${ACCESS_SECRET}`, next: `ask for ${SECRET}` });
    const error = await failure(ask());
    expect(error).toMatchObject({ code: ErrorCode.PermissionDenied, next: "ask for ..." });
    expect(error.message).toBe("the exchange rejected the request: no ... ...");
  });

  const FOREIGN_BODIES = ["<html>", "", { error: "Forbidden" }, { code: "unauthenticated", message: "no" }];

  test.each([400, 401, 403, 404, 410, 418, 500, 503])("of a proxy, with status %i, is temporary", async (status) => {
    for (const body of FOREIGN_BODIES) {
      answering(status, body);
      const error = await failure(ask());
      expect(error).toMatchObject({
        code: ErrorCode.Unavailable,
        message: expect.stringContaining(`status ${status}`),
      });
      expect(isExchangeError(error)).toBe(true);
    }
  });

  test("ends a session's renewals only if it is the auth service's own", async () => {
    const source = createBearerSource({ fetch: (signal) => requestBearer(at, request, signal) });
    onTestFinished(source.close);
    answering(403, "<html>");
    await failure(source.ready());
    expect(source.ended()).toBeUndefined();
    answering(403, { code: "permission-denied", error: "revoked" });
    await failure(source.ready());
    expect(source.ended()).toMatchObject({ code: ErrorCode.PermissionDenied });
  });

  test("ends a remote manager only if it is the auth service's own", async () => {
    const user = { space: "main", actor: "cli", idToken: async () => SECRET };
    const register = registerAsPerson(user, () => at, { name: "laptop", installation: "i" });
    answering(410, "<html>");
    expect(hasAuthorityEnded(await failure(register({ kind: "renew" })))).toBe(false);
    answering(410, { code: "expired", error: "removed" });
    expect(hasAuthorityEnded(await failure(register({ kind: "renew" })))).toBe(true);
  });

  test("W10.24: a 429 takes its delay from the body, then the header, then defaults to a second", async () => {
    answering(429, { code: "RATE_LIMITED", retryAfterSeconds: 7, limit: "owner", error: "x" }, { "retry-after": "9" });
    expect(retryAfterMs(await failure(ask()))).toBe(7000);
    answering(429, { code: "resource-exhausted", error: "x" }, { "retry-after": "9" });
    expect(retryAfterMs(await failure(ask()))).toBe(9000);
    answering(429, "", { "retry-after": "tomorrow" });
    expect(retryAfterMs(await failure(ask()))).toBe(1000);
  });

  test("a 429 counts as an exchange error, so the CLI reports it while retrying", async () => {
    answering(429, "", { "retry-after": "9" });
    expect(isExchangeError(await failure(ask()))).toBe(true);
  });

  test("an unreachable exchange is unavailable, with the address and no secret", async () => {
    const error = await failure(requestBearer({ url: "http://127.0.0.1:1", capability: ACCESS_SECRET }, request));
    expect(error).toMatchObject({ code: ErrorCode.Unavailable });
    expect(error.message).toContain("127.0.0.1:1");
    const { message, next, stack } = error;
    expect(`${message} ${next} ${stack} ${JSON.stringify(error)}`).not.toMatch(/c2VjcmV0|capability-of/);
  });

  test("any response body yields a Cotal error without secrets", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 100, max: 599 }), fc.jsonValue(), fc.string(), (status, body, text) => {
        const bodies = [body, { code: "bad-request", error: `${text}${SECRET}${text}`, next: SECRET }];
        for (const one of bodies) {
          const error = exchangeResponseError(status, text, one, [SECRET]);
          expect(Object.values(ErrorCode)).toContain(error.code);
          expect(`${error.message} ${error.next}`).not.toContain(SECRET);
        }
      }),
    );
  });
});
