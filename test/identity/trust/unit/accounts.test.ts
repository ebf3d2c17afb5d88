/** Decoded JWTs of the operator and a space's three accounts. */
import { type Account, type Activation, type Operator, decode } from "@nats-io/jwt";
import { describe, expect, test } from "vitest";
import { SYSTEM_EXPORT, storeExports } from "../../../../shared/core/contract/exports.ts";
import { type CalloutAccount, operatorJwt, spaceAccounts, systemJwt } from "../../../../services/trust/account-jwts.ts";
import { newKey } from "../../../../shared/core/keys/keys.ts";
import { newCurveKey } from "../../../../shared/core/keys/xkey.ts";
import { failure } from "../../../support/refusal.ts";

const operator = newKey("operator");
const keys = {
  front: newKey("account"),
  store: newKey("account"),
  auth: newKey("account"),
  frontSigner: newKey("account"),
  storeSigner: newKey("account"),
};
const gone = newKey("user").publicKey;
const system = newKey("account").publicKey;
const inboxes = ["*.*", "*.*.*"];
const NAMES = "$JS.API.STREAM.NAMES";
const subjects = [NAMES, ...storeExports("main").map(({ subject }) => subject), "cotal.main.jsapi.>", ...inboxes];

const made = async () => {
  const { front, store, auth } = await spaceAccounts(operator, "main", keys, {
    diskBytes: 1000,
    connections: 50,
    system,
    revoked: [gone],
  });
  return { front: decode<Account>(front), store: decode<Account>(store), auth: decode<Account>(auth) };
};

describe("callout configuration of the auth account", () => {
  const [one, two, signer] = [newKey("user").publicKey, newKey("user").publicKey, newKey("account").publicKey];
  const xkey = newCurveKey().publicKey;
  const withCallout = (callout: CalloutAccount) =>
    spaceAccounts(operator, "main", keys, { diskBytes: 1000, connections: 50, system, revoked: [gone], callout });

  test("its claims name the users, the one front account, the curve key and the signing keys", async () => {
    const claims = decode<Account>((await withCallout({ users: [one, two], xkey, signers: [signer] })).auth);
    expect(claims.nats.authorization).toEqual({
      auth_users: [one, two],
      allowed_accounts: [keys.front.publicKey],
      xkey,
    });
    expect(claims.nats.signing_keys).toEqual([signer]);
  });

  test("is absent without a callout and does not affect front or store", async () => {
    const plain = await made();
    const { front, store } = await withCallout({ users: [one], xkey });
    expect(plain.auth.nats).not.toHaveProperty("authorization");
    const told = [decode<Account>(front).nats, decode<Account>(store).nats].map(withoutTokens);
    expect(told).toEqual([plain.front.nats, plain.store.nats].map(withoutTokens));
  });

  test.each([
    ["no user", { users: [], xkey }],
    ["an invalid user key", { users: [one, keys.front.publicKey], xkey }],
    ["an invalid signing key", { users: [one], xkey, signers: [one] }],
    ["no curve key", { users: [one], xkey: "" }],
    ["another kind of key as curve key", { users: [one], xkey: one }],
    ["a curve key with a wrong checksum", { users: [one], xkey: `X${"A".repeat(55)}` }],
  ])("rejects %s, which would leave the callout unanswered or unencrypted", async (_, callout) => {
    expect((await failure(withCallout(callout))).code).toBe("bad-request");
  });
});

/** Activation tokens carry a time. */
function withoutTokens(account: Partial<Account>): unknown {
  return { ...account, imports: account.imports?.map((one) => ({ ...one, token: "" })) };
}

describe("W2.01 the three accounts of a space", () => {
  test("each is signed by the operator and has its own key as subject", async () => {
    const accounts = await made();
    for (const name of ["front", "store", "auth"] as const) {
      expect(accounts[name].sub).toBe(keys[name].publicKey);
      expect(accounts[name].iss).toBe(operator.publicKey);
      expect(accounts[name].name).toBe(`main.${name}`);
    }
  });

  test("W9.19 the store has exactly the listed exports, each private", async () => {
    const { store } = await made();
    expect(store.nats.exports?.map(({ subject }) => subject).toSorted()).toEqual(subjects.toSorted());
    for (const one of store.nats.exports ?? []) {
      const isBatched = /^\$JS\.API\.CONSUMER\.MSG\.NEXT\.(?:DM|DLV|TASK)_main\.\*$/.test(one.subject);
      const service = { type: "service", response_type: isBatched ? "Stream" : "Singleton" };
      expect(one).toMatchObject({ token_req: true, ...(inboxes.includes(one.subject) ? { type: "stream" } : service) });
    }
    // The only import is the system account's single export.
    const { name, subject } = SYSTEM_EXPORT;
    expect(store.nats.imports).toEqual([{ name, subject, local_subject: subject, type: "service", account: system }]);
  });

  test("W9.19 the front imports the same subjects from that store, each under its own activation", async () => {
    const { front } = await made();
    expect(front.nats.exports ?? []).toEqual([]);
    const imports = front.nats.imports ?? [];
    expect(imports.filter(({ account }) => account === system)).toMatchObject([SYSTEM_EXPORT]);
    const fromStore = imports.filter(({ account }) => account !== system);
    expect(fromStore.map(({ subject }) => subject).toSorted()).toEqual(subjects.toSorted());
    for (const one of fromStore) {
      const type = inboxes.includes(one.subject) ? "stream" : "service";
      expect(one).toMatchObject({ type, account: keys.store.publicKey });
      expect(one.local_subject ?? one.subject).toBe(one.subject === NAMES ? "_STORE.main.stream.names" : one.subject);
      const activation = decode<Activation>(one.token ?? "");
      expect(activation.sub).toBe(keys.front.publicKey);
      expect(activation.iss).toBe(keys.storeSigner.publicKey);
      expect(activation.nats).toMatchObject({
        subject: one.subject,
        kind: type,
        issuer_account: keys.store.publicKey,
      });
    }
  });

  test("only the store has JetStream", async () => {
    const { front, store, auth } = await made();
    const none = { mem_storage: 0, disk_storage: 0, streams: 0, consumer: 0 };
    expect(front.nats.limits).toMatchObject(none);
    expect(auth.nats.limits).toMatchObject(none);
    expect(store.nats.limits).toMatchObject({ mem_storage: 0, disk_storage: 1000, streams: -1, consumer: 1_000_000 });
  });

  test("connections are limited and leaf nodes are forbidden", async () => {
    const { front, store, auth } = await made();
    expect(front.nats.limits).toMatchObject({ conn: 50, leaf: 0 });
    for (const { nats } of [store, auth]) expect(nats.limits).toMatchObject({ leaf: 0 });
  });

  test("a revocation applies in front and store regardless of the JWT's issue time", async () => {
    const { front, store } = await made();
    const never = Date.UTC(9999, 0) / 1000;
    for (const { nats } of [front, store]) expect(nats.revocations?.[gone]).toBeGreaterThan(never);
  });

  test("users are signed by signing keys that the identity keys name", async () => {
    const { front, store, auth } = await made();
    expect(front.nats.signing_keys).toEqual([keys.frontSigner.publicKey]);
    expect(store.nats.signing_keys).toEqual([keys.storeSigner.publicKey]);
    expect(auth.nats.signing_keys ?? []).toEqual([]);
  });
});

test("W9.02 the operator names the system account, and that one has no JetStream and one export", async () => {
  const account = newKey("account");
  const signer = newKey("account");
  expect(decode<Operator>(await operatorJwt(operator, account.publicKey)).nats.system_account).toBe(account.publicKey);
  const claims = decode<Account>(await systemJwt(operator, account, signer));
  expect([claims.sub, claims.iss]).toEqual([account.publicKey, operator.publicKey]);
  expect(claims.nats).toMatchObject({ signing_keys: [signer.publicKey], limits: { disk_storage: 0, mem_storage: 0 } });
  // It exposes the server count but no account data.
  expect(claims.nats.exports).toEqual([
    { name: "servers", subject: "$SYS.REQ.SERVER.PING.STATSZ", type: "service", response_type: "Stream" },
  ]);
});
