/** Account resolver behaviour that trust setup and revocation rely on. */
import { AuthorizationError, type NatsConnection } from "@nats-io/transport-node";
import { createAccount, createUser, encodeAccount, encodeUser } from "@nats-io/jwt";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type BareOperator, NO_LIMITS, startBareOperator } from "../support/bare-operator.ts";

let broker: BareOperator;
let system: NatsConnection;

beforeAll(async () => {
  broker = await startBareOperator(() => Promise.resolve({ A: { limits: NO_LIMITS } }), ["A", "LATER"]);
  system = await broker.system();
});
afterAll(() => broker.end());

const lookup = async (account: string): Promise<string> =>
  (await system.request(`$SYS.REQ.ACCOUNT.${account}.CLAIMS.LOOKUP`, "", { timeout: 5000 })).string();

test("a login to an unknown account fails after the resolver timeout", async () => {
  const user = await broker.user("LATER");
  await expect(broker.login(user, { timeout: 5000 })).rejects.toThrow(AuthorizationError);
});

test("pushed claims take effect immediately", async () => {
  expect(await broker.push("LATER", { limits: NO_LIMITS })).toBe(200);
  const nc = await broker.login(await broker.user("LATER"));
  expect(nc.isClosed()).toBe(false);
});

test("a self-signed JWT can overwrite the operator's, so each push must be verified", async () => {
  const key = broker.accounts.get("A");
  const before = await lookup(key?.getPublicKey() ?? "");
  const code = await broker.push("A", { limits: { ...NO_LIMITS, conn: 1 } }, key);
  const after = await lookup(key?.getPublicKey() ?? "");
  expect([code, after === before]).toEqual([200, false]);
  expect(await broker.push("A", { limits: NO_LIMITS })).toBe(200);
});

test("users of a self-signed account are rejected", async () => {
  const account = createAccount();
  const jwt = await encodeAccount("SELF", account, { limits: NO_LIMITS });
  await system.request("$SYS.REQ.CLAIMS.UPDATE", jwt, { timeout: 5000 });
  const key = createUser();
  const user = { key, publicKey: key.getPublicKey(), jwt: await encodeUser("u", key, account) };
  await expect(broker.login(user, { timeout: 5000 })).rejects.toThrow(AuthorizationError);
});

test("an account is not deleted where allow_delete is off", async () => {
  const { encode, Algorithms } = await import("@nats-io/jwt");
  const id = broker.accounts.get("LATER")?.getPublicKey() ?? "";
  const claim = {
    aud: "",
    jti: "x",
    iat: Math.floor(Date.now() / 1000),
    iss: broker.operator.getPublicKey(),
    name: "delete",
    sub: broker.operator.getPublicKey(),
    nats: { accounts: [id], type: "generic", version: 2 },
  };
  const jwt = await encode(Algorithms.v2, claim, broker.operator);
  await system.request("$SYS.REQ.CLAIMS.DELETE", jwt, { timeout: 2000 }).catch(() => undefined);
  expect(await lookup(id)).toMatch(/^eyJ/);
});
