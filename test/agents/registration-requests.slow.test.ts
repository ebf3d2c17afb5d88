/** The registration requests that a manager of another author may send, with plain HTTP and unmodified nats.js. */
import { hash, randomBytes, randomUUID } from "node:crypto";
import { connect, jwtAuthenticator, nkeys, tokenAuthenticator } from "@nats-io/transport-node";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { builtinDigests, addBuiltinEndpoint } from "../../shared/endpoints/client/builtin-digests.ts";
import { AUTHORITY_CLUSTER } from "../../shared/identity/contract/authorities.ts";
import { BOOTSTRAP_INBOX } from "../../shared/identity/contract/bootstrap-login.ts";
import { bearerLogin, stockClient } from "../conformance/support/stock-client.ts";
import { createProber } from "../support/broker/probe.ts";
import { startAuthService } from "../support/identity/auth-service.ts";
import { startSpace } from "../support/spaces/space.ts";

addBuiltinEndpoint("auth", AUTHORITY_CLUSTER);

let space, auth, owner, store;
const callAuth = (command, args) => space.call(command, args, { endpoint: "auth", deadlineMs: 45_000 });
const grant = (actor, capabilities) => callAuth("actor-grant", { owner, actor, capabilities });
const idToken = async () => (await auth.post("/dev/token", {})).body.idToken;
const refused = (status, code) => ({ status, body: { code } });

beforeAll(async () => {
  space = await startSpace({ auth: "user" });
  auth = await startAuthService(space, { env: { COTAL_AUTH_CONNECTS_PER_ACTOR: "600" } });
  await space.delivery.ready();
  ({ owner } = await auth.signIn("first"));
  await grant("boss", ["supervise"]);
  store = { store: await space.store(), space: "main" };
});
afterAll(() => space.stop());

function newProcess() {
  const pair = nkeys.createUser();
  return { userKey: pair.getPublicKey(), seed: pair.getSeed() };
}

/** Returns a function that sends the requests of a new installation. */
function newManager() {
  const fields = { space: "main", actor: "boss", name: "laptop", installation: randomUUID().replaceAll("-", "") };
  return async (request) => auth.post("/manager-service-authority", { ...fields, idToken: await idToken(), request });
}

async function connected({ userKey, seed }, { instanceId, sentinel }) {
  const options = { name: instanceId, inboxPrefix: `_INBOX_${instanceId}_${userKey}`, reconnect: false };
  const nc = await connect({ servers: space.url, authenticator: jwtAuthenticator(sentinel, seed), ...options });
  onTestFinished(() => nc.close());
  return nc;
}

async function running(send) {
  const process = newProcess();
  const { userKey } = process;
  const { epoch } = (await send({ kind: "prepare", userKey })).body;
  const { body } = await send({ kind: "activate", userKey, epoch });
  return { ...body, userKey, holder: `${owner}.svc_${body.instanceId}`, nc: await connected(process, body) };
}

test("W136R.01 W136R.02 a repeated operation gets its recorded answer, and another request under its id a conflict", async () => {
  const send = newManager();
  const { userKey } = newProcess();
  const prepare = { kind: "prepare", userKey, operationId: "one" };
  const prepared = await send(prepare);
  const { instanceId, epoch } = prepared.body;
  expect(await send({ ...prepare, userKey: newProcess().userKey })).toMatchObject(refused(409, "conflict"));
  const early = await send({ kind: "renew", userKey, epoch });
  expect(early).toMatchObject({ status: 409, body: { error: "this registration has not been activated" } });

  const activate = { kind: "activate", userKey, epoch, operationId: "two" };
  const activated = await send(activate);
  const ledger = bucketOf(store, "auth");
  const revisions = async () => (await ledger.get(`epgate.manager.${instanceId}`)).revision;
  const before = await revisions();
  expect([await send(prepare), await send(activate), await revisions()]).toEqual([prepared, activated, before]);
  expect(await send({ ...activate, kind: "renew" })).toMatchObject(refused(409, "conflict"));
  const { staged } = (await ledger.get(`stage.${instanceId}.requests`)).value;
  const { clusterDigests } = (await bucketOf(store, "records").get(`svc.manager.${instanceId}.spec`)).value;
  expect(staged.clusterDigests.toSorted()).toEqual(clusterDigests);

  await callAuth("authority-revoke", { instanceId });
  expect(await send(activate)).toMatchObject({ status: 410 });
});

test("W131M.02 a manager evicts the holders of its own credentials, and one foreign name evicts nobody", async () => {
  const send = newManager();
  const [own, other] = [await running(send), await running(newManager())];
  const evict = (principals, more) => send({ kind: "evict-family-principal", principals, ...more });
  for (const principals of [[own.holder, other.holder], [`${owner}.boss`]])
    expect(await evict(principals)).toMatchObject(refused(403, "permission-denied"));
  expect(await evict([other.holder], { targetInstanceId: other.instanceId })).toMatchObject(
    refused(403, "permission-denied"),
  );
  const tooMany = Array.from({ length: 257 }, (_, index) => `${owner}.a${index}`);
  for (const principals of [undefined, [], [own.holder, own.holder], tooMany])
    expect(await evict(principals)).toMatchObject(refused(400, "bad-request"));
  await Promise.all([own.nc.flush(), other.nc.flush()]);

  expect((await evict([own.holder])).body.evictions).toEqual([{ principal: own.holder, state: "gone" }]);
  await expect.poll(() => own.nc.isClosed()).toBe(true);
  await other.nc.flush();
});

test("W131M.03 reconcile-registration repairs the gate of a holder that is gone, and refuses a live one's", async () => {
  const send = newManager();
  const { instanceId, nc } = await running(send);
  const reconcile = () => send({ kind: "reconcile-registration" });
  expect(await reconcile()).toMatchObject({
    status: 409,
    body: { error: "this instance has no unfinished registration" },
  });
  // The state in which an auth service leaves the gate if it crashes right after it has begun a takeover.
  const [ledger, key] = [bucketOf(store, "auth"), `epgate.manager.${instanceId}`];
  await ledger.update(key, (gate) => ({
    ...gate,
    state: "frozen",
    op: { opId: `take-${newProcess().userKey}`, kind: "takeover" },
  }));

  expect(await reconcile()).toMatchObject({
    status: 409,
    body: { error: expect.stringContaining("is still connected") },
  });
  await nc.flush();
  await nc.close();
  expect(await reconcile()).toMatchObject({ status: 200, body: { instanceId, epoch: 2 } });
  expect((await ledger.get(key)).value).toMatchObject({ state: "open", processEpoch: 2 });
  expect(await running(send)).toMatchObject({ instanceId, epoch: 3 });
});

test("W131M.01 W10.10 the view manager-service needs supervise at each login, and registers only its own instance", async () => {
  const exchange = async (actor) =>
    auth.post("/exchange", { space: "main", actor, idToken: await idToken(), view: "manager-service" });
  const login = ({ body }) => stockClient(space.url, { ...bearerLogin(body), checkAPI: false });
  await grant("viewer", ["spawn", "admin"]);
  expect(await exchange("viewer")).toMatchObject(refused(403, "permission-denied"));
  await grant("viewer", ["supervise"]);
  const token = await exchange("viewer");
  const view = await login(token);
  onTestFinished(() => view.nc.close());
  const send = (request, more) => view.call("auth", "manager-register-view", { name: "viewed", request, ...more });

  const process = newProcess();
  const { userKey } = process;
  const { epoch, instanceId } = (await send({ kind: "prepare", userKey })).data;
  await connected(process, (await send({ kind: "activate", userKey, epoch })).data);
  expect((await send({ kind: "prepare", userKey: newProcess().userKey })).data).toMatchObject({ instanceId, epoch: 2 });
  expect(await send({ kind: "prepare", userKey }, { installation: "i".repeat(26) })).toMatchObject({
    error: { code: "bad-request" },
  });
  expect(await send({ kind: "retire" })).toMatchObject({ error: { code: "unimplemented" } });

  const agent = await stockClient(space.url, bearerLogin(await auth.signIn("viewer")));
  onTestFinished(() => agent.nc.close());
  const isRefused = (client, subject) =>
    createProber(client.nc).isRefused({ op: "pub", subject: `cotal.main.${subject}` });
  const call = (command) => `ep.one.auth.${command}.${view.caller}.${"n".repeat(26)}`;
  expect([
    await isRefused(agent, call("manager-register-view")),
    await isRefused(agent, call("manager-register-own")),
  ]).toEqual([true, false]);
  expect([
    await isRefused(view, call("manager-register-own")),
    await isRefused(view, `chat.${view.id}.general`),
  ]).toEqual([true, true]);

  await grant("viewer", ["spawn"]);
  await expect(login(token)).rejects.toThrow(/Authorization/i);
});

test("W136R.09 bootstrap-status returns a lost answer of prepare, and issues nothing", async () => {
  const [bootstrapSecret, secret, otherSecret] = [1, 2, 3].map(() => randomBytes(32).toString("base64url"));
  const environment = { owner, environmentId: "box" };
  const agent = { actor: "boxed", allowSubscribe: [], allowPublish: [], capabilities: [] };
  const terms = {
    agent,
    expires: Math.floor(Date.now() / 1000) + 3600,
    bootstrapDigest: hash("sha256", bootstrapSecret),
  };
  const { instanceId, sentinel } = await callAuth("environment-admit", { ...environment, ...terms });
  const send = (request, more) =>
    auth.post("/environment-manager-authority", {
      space: "main",
      ...environment,
      bootstrapSecret,
      secret,
      request,
      ...more,
    });
  const status = (more) => send({ kind: "bootstrap-status" }, more);
  expect(await status({ secret: otherSecret })).toEqual({ status: 200, body: { state: "pending" } });

  const { userKey } = newProcess();
  const prepared = { state: "prepared", ...(await send({ kind: "prepare", userKey })).body, userKey };
  const gate = () => bucketOf(store, "auth").get(`epgate.manager.${instanceId}`);
  const before = await gate();
  expect(await status()).toEqual({ status: 200, body: prepared });
  expect(await status({ secret: otherSecret })).toMatchObject(refused(409, "conflict"));
  expect(await status({ bootstrapSecret: otherSecret })).toMatchObject(refused(401, "unauthenticated"));

  const authenticator = [jwtAuthenticator(sentinel), tokenAuthenticator(`${bootstrapSecret}:${secret}`)];
  const name = `${instanceId}_${BOOTSTRAP_INBOX}`;
  const options = { authenticator, name, inboxPrefix: `_INBOX_${name}` };
  const overNats = await stockClient(space.url, {
    id: `${owner}.manager_bootstrap_${instanceId}`,
    uid: instanceId,
    options,
    checkAPI: false,
  });
  onTestFinished(() => overNats.nc.close());
  const op = { endpoint: "auth", command: "bootstrap-status", ...builtinDigests("auth", "bootstrap-status") };
  expect((await overNats.invoke(op, { environmentId: "box" })).data).toEqual(prepared);
  expect((await overNats.invoke(op, { environmentId: "other" })).error.code).toBe("permission-denied");
  expect([await gate(), await bucketOf(store, "auth").get(`epcred.manager.${instanceId}.${userKey}`)]).toEqual([
    before,
    undefined,
  ]);

  expect(await send({ kind: "activate", userKey, epoch: prepared.epoch })).toMatchObject({ status: 200 });
  expect(await status()).toMatchObject(refused(409, "failed-precondition"));
});

test.each([
  "retire",
  "transferReader",
  "renewStandingBundle",
  "manager-managed-agent-enrollment",
  "manager-managed-agent-prepare-retirement",
])("the request %s answers unimplemented on both routes, and an unknown one is malformed", async (kind) => {
  const send = newManager();
  const unimplemented = { status: 501, body: { code: "unimplemented", error: `${kind} is not implemented` } };
  expect(await send({ kind })).toMatchObject(unimplemented);
  expect(await auth.post("/environment-manager-authority", { space: "main", request: { kind } })).toMatchObject(
    unimplemented,
  );
  expect(await send({ kind: `${kind}s` })).toMatchObject(refused(400, "bad-request"));
});
