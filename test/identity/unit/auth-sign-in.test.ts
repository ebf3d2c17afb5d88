/** The sign-in metadata that the exchange publishes. */
import { expect, test } from "vitest";
import { signInRoute } from "../../../services/auth/edge/sign-in.ts";
import { SignInAnswer } from "../../../shared/identity/contract/exchange.ts";
import { ListenerKind } from "../../../shared/endpoints/contract/wire/views.ts";

const peer = { listener: ListenerKind.Public, address: "192.0.2.1" } as const;

test("publishes the issuer, client id and scopes without authentication", async () => {
  const idp = { issuer: "https://login.example.com", audience: "cotal", scopes: ["openid"] };
  const route = signInRoute(idp);
  expect(route).toMatchObject({ method: "GET", path: "/sign-in", guarded: false });
  const { status, body } = await route.handle(undefined, peer);
  expect([status, body]).toEqual([200, { issuer: idp.issuer, clientId: "cotal", scopes: ["openid"] }]);
  expect(SignInAnswer.parse(body)).toEqual(body);
});

test("reveals nothing when no provider is configured", async () => {
  const { status, body } = await signInRoute(undefined).handle(undefined, peer);
  expect([status, body]).toEqual([200, {}]);
});
