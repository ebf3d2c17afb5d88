/** User-owned services in a space with two signed-in people. */
import { existsSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { SignJWT, decodeJwt, importJWK } from "jose";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { withSecret } from "../../shared/local/signed-in.ts";
import { probeService, stateText } from "../../cli/user-services/commands/service.ts";
import { createCheckpoint, findCheckpoint, settle } from "../../services/provisioner/checkpoints/store.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { canonicalDigest } from "../../shared/core/contract/canonical.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { connectionOf } from "../../shared/sdk/session/connection-of.ts";
import { openConnection } from "../../shared/core/broker/connection/connect.ts";
import { approvalsOf } from "../../shared/checkpoints/client/approvals.ts";
import { type Session, type SessionOptions, connect } from "../../shared/sdk/index.ts";
import { callService } from "../../shared/user-services/client.ts";
import * as sdk from "../../shared/sdk/endpoint/index.ts";
import { DevToken, ExchangePath } from "../../shared/identity/contract/exchange.ts";
import { callBuiltin } from "../../shared/endpoints/client/caller.ts";
import { PROVISIONER_CLUSTER } from "../../shared/spaces/contract/provisioner.ts";
import { RegisterAnswer } from "../../shared/spaces/contract/provisioner-shapes.ts";
import { inboxPrefix } from "../../shared/core/contract/broker-subjects.ts";
import { compileContract } from "../../shared/endpoints/contract/schema/contract.ts";
import type { CommandDeclaration } from "../../shared/endpoints/contract/schema/declare.ts";
import { ServiceStatus } from "../../shared/user-services/contract/commands.ts";
import { loadOrCreateDevIssuer } from "../../shared/identity/keys/dev-issuer.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { type AuthService, startAuthService } from "../support/identity/auth-service.ts";
import { runCommand } from "../support/programs/cli.ts";
import { failure } from "../support/refusal.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";

const DENIED = "permission-denied";
const WAIT = { timeout: 60_000 };
let space: TestSpace;
let auth: AuthService;
let ann: Session;
let ben: Session;

const callAuth = (command: string, args: unknown) =>
  space.call(command, args, { endpoint: "auth", deadlineMs: 45_000 });
const operator = sdk.servicesOf({
  call: async (_, command, args, options) => ({
    data: await space.call(command, args, options),
    instanceId: "",
    epoch: 0,
  }),
});
const codeOf = async (work: Promise<unknown>) => (await failure(work)).code;

function login(person: string, actor: string): SessionOptions {
  const idToken = async (): Promise<string> => {
    const claims = decodeJwt(DevToken.parse((await auth.post(ExchangePath.DevToken, {})).body).idToken);
    const key = await importJWK(loadOrCreateDevIssuer(trustPaths(space.state).auth("main")).jwk, "EdDSA");
    return new SignJWT(claims)
      .setSubject(person)
      .setProtectedHeader({ alg: "EdDSA", kid: "dev", typ: "JWT" })
      .sign(key);
  };
  const credentials = { kind: "user", space: "main", actor, idToken, exchange: () => auth.exchangeFile() } as const;
  return { servers: [space.url], credentials, presence: false };
}

async function open(person: string, actor: string): Promise<Session> {
  const session = await connect(login(person, actor));
  onTestFinished(session.close);
  return session;
}

async function approver(person: string): Promise<Session> {
  const first = await connect(login(person, "first"));
  await first.close();
  await callAuth("actor-grant", { owner: first.me.principal.owner, actor: "cli", capabilities: ["approve", "serve"] });
  return connect(login(person, "cli"));
}

beforeAll(async () => {
  space = await startSpace({ auth: "user" });
  auth = await startAuthService(space);
  await space.delivery.ready();
  [ann, ben] = await Promise.all([approver("ann"), approver("ben")]);
});
afterAll(async () => {
  await Promise.all([ann.close(), ben.close()]);
  await space.stop();
});

const command = (name: string) => ({ name, class: "ephemeral", effect: "read", output: sdk.z.string() }) as const;
const clusterOf = (commands: CommandDeclaration[]) => ({
  urn: "com.example.notes.v1",
  revision: commands.length,
  commands,
});

function contractOf(commands: CommandDeclaration[] = [command("read")]) {
  const { clusterDigests, artifacts } = compileContract([clusterOf(commands)]);
  return { clusterDigests, artifacts: artifacts.map(({ text }) => text) };
}

async function assigned(label: string, { me } = ann): Promise<string> {
  const endpoint = `com.example.${label}`;
  await space.call("endpoint-assign", { endpoint, owner: me.principal.owner });
  return endpoint;
}

async function propose({ call }: Session, endpoint: string, commands?: CommandDeclaration[]) {
  const { services } = await callService(call, { op: "propose", endpoint, name: "default", ...contractOf(commands) });
  const { instanceId, approval = "" } = ServiceStatus.parse(services?.[0]);
  return { instanceId, approval };
}

/** Each command answers with `version`. */
function host(endpoint: string, version: string, ...names: string[]) {
  return hostAs(login("ann", "notes"), endpoint, version, names);
}

function hostAs(options: SessionOptions, endpoint: string, version: string, names = ["read"]) {
  const proposed = Promise.withResolvers<string>();
  const started = sdk.hostEndpoint(options, {
    endpoint,
    clusters: [clusterOf(names.map(command))],
    handlers: Object.fromEntries(names.map((name) => [name, async () => version])),
    service: { onProposal: ({ approval = "" }) => proposed.resolve(approval) },
  });
  const settled = started.catch(() => undefined);
  onTestFinished(async () => (await settled)?.drain());
  return { approval: proposed.promise, started };
}

test("W131S.29 W131S.35 a service is approved once, serves allowed callers, and needs a new approval to change", async () => {
  const endpoint = await assigned("notes");
  const refused = host(endpoint, "v0", "read");
  await approvalsOf(ann).deny(await refused.approval, { note: "not yet" });
  expect((await failure(refused.started)).message).toContain("denied: not yet");

  const first = host(endpoint, "v1", "read", "write");
  const { approval } = await approvalsOf(ann).approve(await first.approval);
  expect(approval).toMatchObject({ prompt: `Let notes serve ${endpoint}?`, details: { commands: ["read", "write"] } });
  const { instanceId, drain } = await first.started;
  const { id } = (await open("ben", "reader")).me;
  await sdk.servicesOf(ann).allow(endpoint, id, ["read"]);
  const reader = await open("ben", "reader");
  const read = () => reader.endpoints.call(endpoint, "read", undefined).then(({ data }) => data, String);
  expect(await read()).toBe("v1");
  await expect(reader.endpoints.resolve(endpoint, "write")).rejects.toThrow("write");
  expect((await failure(reader.call(endpoint, "write", undefined))).message).toContain("this credential may not");
  expect(await codeOf(ben.call(endpoint, "read", undefined))).toBe(DENIED);

  await drain();
  const restarted = await host(endpoint, "v1 again", "read", "write").started;
  expect(restarted).toMatchObject({ instanceId, epoch: 2 });
  const upgrade = host(endpoint, "v2", "read", "write", "erase");
  await upgrade.approval;
  expect(await read()).toBe("v1 again");
  await approvalsOf(ann).approve(await upgrade.approval);
  await upgrade.started;
  expect(await read()).toBe("v2");
  expect((await restarted.closed)?.code).toBe(DENIED);
  expect(await sdk.servicesOf(ann).callers(endpoint)).toEqual([{ id, commands: ["read"], passOn: true }]);

  await sdk.servicesOf(ann).disallow(endpoint, id);
  await expect.poll(read, WAIT).toContain("you may not call");
  await expect
    .poll(async () => (await operator.list()).map(({ state }) => state), WAIT)
    .toEqual(["denied", "revoked", "ready"]);
});

test("W131S.10 W131S.20 W131S.23 a proposal needs its owner's name and only ordinary commands", async () => {
  const [taken, own] = [await assigned("taken"), await assigned("own", ben)];
  expect(await codeOf(assigned("taken", ben))).toBe("already-exists");
  const claim = { endpoint: "com.example.free", owner: ben.me.principal.owner };
  expect(await codeOf(ben.call("provisioner", "endpoint-assign", claim))).toBe(DENIED);
  for (const endpoint of [taken, claim.endpoint, "manager"]) expect(await codeOf(propose(ben, endpoint))).toBe(DENIED);
  for (const unsupported of [
    sdk.defineAction({ name: "run" }),
    { ...command("run"), traits: [sdk.guardedBy(taken)] },
  ]) {
    expect(await codeOf(propose(ben, own, [unsupported]))).toBe("unimplemented");
  }
  expect(await sdk.servicesOf(ben).list()).toEqual([]);
});

test("W132.09 a service checks its targets, and refuses calls while it cannot", async () => {
  const endpoint = await assigned("aimed");
  let runs = 0;
  const troubles: unknown[] = [];
  const host = await sdk.hostEndpoint(login("ann", "aimed"), {
    endpoint,
    clusters: [clusterOf([{ ...command("read"), modes: ["self", "owner"] }])],
    handlers: { read: async () => String((runs += 1)) },
    service: { onProposal: ({ approval = "" }) => void approvalsOf(ann).approve(approval) },
    onTrouble: (error) => troubles.push(error),
  });
  onTestFinished(host.drain);
  await sdk.servicesOf(ann).allow(endpoint, (await open("ben", "aimer")).me.id);
  const caller = await open("ben", "aimer");
  const target = { ...ben.me.principal, lifecycleUid: ben.me.uid };
  const read = (actor = target.actor) =>
    caller.endpoints.call(endpoint, "read", undefined, { target: { mode: "owner", ...target, actor } });
  expect((await read()).data).toBe("1");
  expect(await codeOf(read("nobody"))).toBe("expired");
  for (const other of [ben, await open("ann", "bystander")])
    expect(await codeOf(callBuiltin(other.call, PROVISIONER_CLUSTER, "target-check", { endpoint, target }))).toBe(
      DENIED,
    );

  await space.provisioner.kill();
  const refused = await failure(read());
  await space.provisioner.restart();
  expect(refused).toMatchObject({ code: "unavailable", outcome: "not-executed" });
  expect(refused.message).toContain("cannot check the target");
  expect([runs, troubles.length > 0]).toEqual([1, true]);
  await expect.poll(() => read().then(({ data }) => data, String), WAIT).toBe("2");
});

/** Registers without the SDK's host, so that the test has the instance's key. */
async function registered(session: Session, endpoint: string, owner = ann) {
  const { instanceId, approval } = await propose(session, endpoint);
  await approvalsOf(owner).approve(approval);
  const key = newKey("user");
  const request = { endpoint, instanceId, userKey: key.publicKey, ...contractOf() };
  const renewal = { endpoint, instanceId, userKey: key.publicKey, epoch: 1 };
  const register = async (args: object, { call } = session) =>
    RegisterAnswer.parse((await callService(call, { op: "register", instanceId, request: args })).registration);
  const { jwt = "", inboxNonce = "" } = (await register(request)).credential ?? {};
  const logIn = async () => {
    const connection = await openConnection({
      servers: [space.url],
      name: instanceId,
      inboxPrefix: inboxPrefix(instanceId, inboxNonce),
      authenticator: { jwt: () => jwt, sign: key.sign },
      reconnect: { kind: "single", attempts: 2 },
    });
    onTestFinished(connection.close);
    return connection;
  };
  return { instanceId, request, renewal, register, logIn };
}

test("W131S.07 W131S.22 W131S.25 W131S.27 only the approved actor, contract, key and authority register or renew", async () => {
  const endpoint = await assigned("strict");
  const { request, renewal, register } = await registered(ann, endpoint);
  const { publicKey: userKey } = newKey("user");
  expect(await codeOf(register({ ...request, userKey }, await open("ann", "sibling")))).toBe(DENIED);
  expect(await codeOf(register({ ...request, ...contractOf([command("read"), command("erase")]) }))).toBe(DENIED);
  for (const change of [{ userKey }, { epoch: 2 }])
    expect(await codeOf(register({ ...renewal, ...change }))).toBe("expired");
  for (const args of [{ ...request, userKey }, renewal]) {
    expect((await failure(ann.call("provisioner", "register", args))).message).toContain("another kind of authority");
  }
  expect(await register(renewal)).toMatchObject({ epoch: 1 });
});

test("W131S.19 W131S.30 no other owner can see or change a service, and its host cannot manage it", async () => {
  const [endpoint, worker] = [await assigned("private"), await open("ann", "worker")];
  const { instanceId } = await propose(worker, endpoint);
  expect(await approvalsOf(ben).list()).toEqual([]);
  for (const session of [ben, worker]) {
    expect(await codeOf(approvalsOf(session).approve({ endpoint: "provisioner", token: instanceId }))).toBe(DENIED);
  }
  const { request, renewal, register } = await registered(worker, endpoint);
  const management = [
    { op: "allow", endpoint, actor: ben.me.principal },
    { op: "callers", endpoint },
    { op: "revoke", endpoint },
  ];
  const hosting = [
    { op: "status", instanceId },
    { op: "register", instanceId, request },
    { op: "register", instanceId, request: renewal },
    { op: "view", instanceId, caller: { ...ann.me.principal, uid: ann.me.uid } },
  ];
  for (const args of [...management, ...hosting]) expect(await codeOf(callService(ben.call, args))).toBe("not-found");
  for (const args of management) expect(await codeOf(callService(worker.call, args))).toBe(DENIED);
  expect(await codeOf(ben.call("auth", "service-authority", {}))).toBe(DENIED);
  expect(await register(renewal)).toMatchObject({ epoch: 1 });
});

test("W131S.11 one owner cannot use up a caller's permissions or prevent its login", async () => {
  const names = Array.from({ length: 25 }, (_, index) => `command-${index}`.padEnd(32, "x"));
  const endpoint = await assigned("wide".padEnd(50, "x"));
  await approvalsOf(ann).approve((await propose(ann, endpoint, names.map(command))).approval);
  // About 14 KiB of the 16 KiB that a grant may add.
  const channels = Array.from({ length: 64 }, (_, index) => `channel${index}`.padEnd(72, "x"));
  const busy = { owner: ben.me.principal.owner, actor: "busy" };
  await callAuth("actor-grant", { ...busy, allowSubscribe: channels, allowPublish: channels });
  const { id } = (await open("ben", "busy")).me;
  expect((await failure(sdk.servicesOf(ann).allow(endpoint, id))).message).toContain("24 commands by one owner");
  await sdk.servicesOf(ann).allow(endpoint, id, names.slice(0, 24));
  expect(await codeOf((await open("ben", "busy")).call(endpoint, names[0] ?? "", undefined))).toBe(DENIED);
});

test("W131S.17 W131S.31 concurrent revocations get the same record, and disconnect a service for good", async () => {
  const endpoint = await assigned("revoked");
  const { logIn, register, renewal } = await registered(ann, endpoint);
  const { closed } = await logIn();
  const results = await Promise.all([sdk.servicesOf(ann).revoke(endpoint), operator.revoke(endpoint)]);
  const revocation = results[0][0]?.revocation;
  expect(revocation).toMatchObject({ cause: revocation?.by === ann.me.id ? "owner" : "operator" });
  results.push(await sdk.servicesOf(ann).revoke(endpoint), await operator.revoke(endpoint));
  expect(results.flat()).toMatchObject(Array.from({ length: 4 }, () => ({ state: "revoked", revocation })));
  await closed;
  expect([await codeOf(register(renewal)), await codeOf(logIn())]).toEqual([DENIED, "unauthenticated"]);
});

test("W131S.03 revoking the hosting actor disconnects its service", async () => {
  const session = await open("ann", "leaver");
  const { logIn } = await registered(session, await assigned("abandoned"));
  const { closed } = await logIn();
  await callAuth("actor-revoke", session.me.principal);
  await closed;
  expect(await codeOf(logIn())).toBe("unauthenticated");
});

const cotal = (...args: string[]) => runCommand([...args, "--state", space.state, "--server", space.url]);

test("W131S.24 a denied service with a request id restarts ten times, and its owner is asked once", async () => {
  const owner = await approver("gail");
  onTestFinished(owner.close);
  const endpoint = await assigned("insistent", owner);
  let questions = 0;
  const start = async (requestId?: string) => {
    const onProposal = ({ approval = "" }) =>
      void approvalsOf(owner).deny(approval, { note: `no ${(questions += 1)}` });
    const hosted = { endpoint, clusters: [clusterOf([command("read")])], handlers: { read: async () => "read" } };
    return failure(sdk.hostEndpoint(login("gail", "notes"), { ...hosted, service: { requestId, onProposal } }));
  };
  const denial = { code: DENIED, message: expect.stringContaining("denied: no 1") };
  for (let restart = 0; restart < 10; restart += 1) expect(await start("v1")).toMatchObject(denial);

  // Retention removes a later checkpoint that no proposal needs, but not the denial.
  const store = await space.store();
  const state = { space: "main", names: spaceNames("main"), store, writer: createWriter({ nc: store }), now: Date.now };
  const ref = { endpoint: "provisioner", token: "unlisted" };
  const approval = { prompt: "?", owner: owner.me.principal.owner };
  const spec = { v: 1, ...ref, instanceId: owner.me.uid, epoch: 1, createdAt: 1, deadline: Date.now(), approval };
  await settle(state, await createCheckpoint(state, spec), { outcome: "cancelled" });
  expect(await cotal("limits", "set", "work", "--age", "1s")).toMatchObject({ code: 0 });
  await expect.poll(() => findCheckpoint(state, ref), WAIT).toBeUndefined();
  expect(await cotal("limits", "set", "work", "--age", "none")).toMatchObject({ code: 0 });
  expect(await start("v1")).toMatchObject(denial);

  for (const requestId of ["v2", undefined, undefined]) await start(requestId);
  expect(questions).toBe(4);
});

test("W131S.11 allow, disallow and allow give two grants, and the history says how each ended", async () => {
  const [endpoint, services] = [await assigned("reviewed"), sdk.servicesOf(ann)];
  await approvalsOf(ann).approve((await propose(ann, endpoint)).approval);
  const [{ id }, leaver] = [(await open("ben", "audited")).me, (await open("ben", "gone")).me];
  const by = { by: ann.me.id, at: expect.any(Number) };
  await services.allow(endpoint, id);
  await services.disallow(endpoint, id);
  await Promise.all([services.allow(endpoint, id), services.allow(endpoint, id)]);
  expect(await services.history(endpoint)).toMatchObject([
    { id, number: 1, commands: ["read"], state: "ended", cause: "removed", granted: by, ended: by },
    { id, number: 2, commands: ["read"], state: "active", granted: by },
  ]);
  expect(await codeOf(sdk.servicesOf(ben).history(endpoint))).toBe("not-found");
  expect(await codeOf(sdk.servicesOf(await open("ann", "notes")).history(endpoint))).toBe(DENIED);

  await services.setPassOn(endpoint, false, id);
  await services.allow(endpoint, leaver.id);
  await callAuth("actor-revoke", leaver.principal);
  expect((await services.history(endpoint)).at(-1)).toMatchObject({ id: leaver.id, cause: "caller-retired" });
  expect((await cotal("service", "revoke", endpoint, "--operator")).err).toContain("was revoked by the operator");
  const { out } = await cotal("service", "callers", endpoint, "--history", "--operator");
  expect(out.split("\n").filter((row) => row.includes(id))).toEqual([
    expect.stringMatching(/ 1 +read +on .* removed /),
    expect.stringMatching(/ 2 +read +on .* replaced /),
    expect.stringMatching(/ 3 +read +off .* service-revoked .* by \S+operator/),
  ]);
});

test("W131S.20 the operator's claim reference is listed, and cannot be changed", async () => {
  const [endpoint, { owner }] = ["com.example.claimed", ann.me.principal];
  const assign = (...flags: string[]) => cotal("endpoint", "assign", endpoint, "--owner", owner, "--json", ...flags);
  const claimReference = "DNS record, ticket 4711";
  for (const flags of [["--claim-reference", claimReference], ["--claim-reference", claimReference], []])
    expect(JSON.parse((await assign(...flags)).out)).toMatchObject({ endpoint, claimReference });
  expect(await codeOf(space.call("endpoint-assign", { endpoint, owner, claimReference: "other" }))).toBe("conflict");
  await propose(ann, endpoint);
  expect(await sdk.servicesOf(ann).list()).toContainEqual(expect.objectContaining({ endpoint, claimReference }));
  expect((await cotal("service", "list", "--operator")).out).toContain(claimReference);
  expect(await space.call("endpoint-assign", { endpoint: "com.example.unclaimed", owner })).toMatchObject({
    claimReference: expect.stringMatching(/\.operator$/),
  });
});

test("W131S.34 a describe callback gets the whole request's fingerprint, and can only hide commands", async () => {
  const endpoint = await assigned("filtered");
  const names = ["shown", "hidden", "ungranted"];
  const requests: sdk.DescribeRequest[] = [];
  let answer: () => unknown = () => ["shown", "ungranted", "unknown"];
  const host = await sdk.hostEndpoint(login("ann", "filtered"), {
    endpoint,
    clusters: [clusterOf(names.map(command))],
    handlers: Object.fromEntries(names.map((name) => [name, async () => name])),
    service: { onProposal: ({ approval = "" }) => void approvalsOf(ann).approve(approval) },
    describe: (request) => (requests.push(request), answer()),
    onTrouble: () => undefined,
  });
  onTestFinished(host.drain);
  await sdk.servicesOf(ann).allow(endpoint, (await open("ben", "viewer")).me.id, ["shown", "hidden"]);
  const viewer = await open("ben", "viewer");
  const { id, uid } = viewer.me;
  const subject = `cotal.main.ep.one.com_example_filtered.describe.${id}.${uid}.${"n".repeat(22)}`;
  const op = { endpoint, command: "describe" };
  const from = { id, name: "viewer" };
  const envelope = { v: 1, id: "first", op, class: "ephemeral", replyExpected: true, deadlineMs: 20_000, from };
  const describe = async (more = {}) => {
    const replies = connectionOf(viewer).subscribe(`cotal.main.ep.reply.*.*.*.${id}.${uid}.*`, { max: 1 });
    connectionOf(viewer).publish(subject, JSON.stringify({ ...envelope, ...more }, undefined, 2));
    return (await Array.fromAsync(replies))[0].json();
  };

  const sentAt = performance.now();
  expect((await describe()).data.commands).toMatchObject([{ name: "shown" }]);
  await describe({ unknownField: 1 });
  expect(requests).toMatchObject([
    { from: id, caller: { uid }, subject, deadlineMs: 20_000, fingerprint: canonicalDigest({ subject, envelope }) },
    { fingerprint: canonicalDigest({ subject, envelope: { ...envelope, unknownField: 1 } }) },
  ]);
  expect(requests[0].commands.toSorted()).toEqual(["hidden", "shown"]);
  expect(requests[0].receivedAt).toSatisfy((at) => at > sentAt && at < performance.now());
  expect(await describe({ inquiry: { command: "shown", id: "lost" } })).toMatchObject({ ok: true });
  expect(requests).toHaveLength(2);

  for (answer of [() => undefined, () => Promise.reject(new Error("a secret"))]) {
    const reply = await describe();
    expect(reply).toMatchObject({ ok: false, error: { code: "internal" } });
    expect(JSON.stringify(reply)).not.toContain("a secret");
  }
  answer = () => Promise.withResolvers().promise;
  expect(await describe({ deadlineMs: 300 })).toMatchObject({ error: { code: "deadline-exceeded" } });
});

/** Returns the login of a program that has only the secret. It never asks for an ID token. */
async function issueSecret({ me }: Session, actor: string, name: string, ...flags: string[]): Promise<SessionOptions> {
  const file = join(space.state, name);
  const { code, out, err } = await cotal("actor", "secret", `${me.principal.owner}.${actor}`, "--out", file, ...flags);
  expect({ code, err }).toMatchObject({ code: 0 });
  expect(statSync(file).mode & 0o777).toBe(0o600);
  const { secret } = JSON.parse(readFileSync(file, "utf8")) as { secret: string };
  onTestFinished(() => expect(`${out}${err}${auth.log()}`).not.toContain(secret));
  return {
    servers: [space.url],
    presence: false,
    credentials: withSecret(file, { exchange: auth.exchangeFile().url }),
  };
}

test("W131S.32 a service with a secret needs no sign-in, and ends when the secret is replaced or revoked", async () => {
  const owner = await approver("cleo");
  const endpoint = await assigned("unattended", owner);
  const first = await issueSecret(owner, "notes", "first.secret");
  const proposed = hostAs(first, endpoint, "v1");
  await approvalsOf(owner).approve(await proposed.approval);
  const { session, drain } = await proposed.started;
  await sdk.servicesOf(owner).allow(endpoint, (await open("ben", "patron")).me.id);
  await owner.close();
  const patron = await open("ben", "patron");
  const read = async () => (await patron.endpoints.call(endpoint, "read", undefined)).data;
  expect(await read()).toBe("v1");
  expect(await codeOf(sdk.servicesOf(session).callers(endpoint))).toBe(DENIED);
  expect(await codeOf(session.send("general", "hello"))).toBe(DENIED);

  await drain();
  const restarted = await hostAs(first, endpoint, "v2").started;
  expect(await read()).toBe("v2");

  const second = await issueSecret(owner, "notes", "second.secret");
  expect(await codeOf(connect(first))).toBe("unauthenticated");
  expect(await restarted.closed).toBeDefined();
  const replaced = await hostAs(second, endpoint, "v3").started;
  expect(await read()).toBe("v3");
  const listed = async () =>
    (await cotal("service", "list", "--operator")).out.split("\n").find((row) => row.includes(endpoint));
  expect(await listed()).toContain(" ready ");

  await callAuth("actor-revoke", session.me.principal);
  expect(await replaced.closed).toBeDefined();
  await expect(connect(second)).rejects.toThrow(/revoked|secret/);
  await expect(read()).rejects.toMatchObject({ code: "unavailable" });
  await expect.poll(listed).toContain(" not answering ");
});

test("W131S.32 a service stops when its secret expires, and a new secret needs no new approval", async () => {
  const owner = await approver("finn");
  onTestFinished(owner.close);
  const endpoint = await assigned("expiring", owner);
  const { owner: token } = owner.me.principal;
  const listed = async () => (await cotal("actor", "list", "--owner", token)).out;
  const lasting = await issueSecret(owner, "notes", "lasting.secret", "--expires-in", "90d");
  const proposed = hostAs(lasting, endpoint, "v1");
  await approvalsOf(owner).approve(await proposed.approval);
  await (await proposed.started).drain();
  await callAuth("actor-grant", { owner: token, actor: "notes", allowSubscribe: [], add: true });
  expect(await listed()).toContain("active (secret expires ");

  const brief = await issueSecret(owner, "notes", "brief.secret", "--expires-in", "12s");
  const { closed } = await hostAs(brief, endpoint, "v2").started;
  expect((await closed)?.message).toContain("expired at");
  expect(await failure(connect(brief))).toMatchObject({ code: "unauthenticated" });
  expect(await listed()).toContain("active (secret expired ");

  await hostAs(await issueSecret(owner, "notes", "endless.secret"), endpoint, "v3").started;
  expect(await listed()).not.toContain("secret");
  expect(await codeOf(callAuth("actor-grant", { owner: token, actor: "notes", secretLifetimeMs: 5000 }))).toBe(
    "bad-request",
  );
});

test("W131S.32 revoking a person disconnects the service that has a secret of theirs", async () => {
  const owner = await approver("dora");
  onTestFinished(owner.close);
  const options = await issueSecret(owner, "notes", "dora.secret");
  const session = await connect(options);
  onTestFinished(session.close);
  const { logIn } = await registered(session, await assigned("offboarded", owner), owner);
  const { closed } = await logIn();
  await callAuth("actor-revoke", owner.me.principal);
  await Promise.all([closed, session.closed]);
  expect([await codeOf(logIn()), await codeOf(connect(options))]).toEqual(["unauthenticated", DENIED]);
});

test("a host says that its owner was revoked, and the list no longer shows its service as ready", async () => {
  const owner = await approver("emil");
  onTestFinished(owner.close);
  const endpoint = await assigned("orphaned", owner);
  const troubles: string[] = [];
  const host = await sdk.hostEndpoint(await issueSecret(owner, "notes", "emil.secret"), {
    endpoint,
    clusters: [clusterOf([command("read")])],
    handlers: { read: async () => "read" },
    service: { onProposal: ({ approval = "" }) => void approvalsOf(owner).approve(approval) },
    onTrouble: ({ message }) => troubles.push(message),
  });
  onTestFinished(host.drain);
  await callAuth("actor-revoke", owner.me.principal);
  expect((await host.closed)?.code).toBe(DENIED);
  expect(troubles).toContainEqual(expect.stringContaining(`the service ${endpoint} cannot sign in: `));
  const { out, err } = await cotal("service", "list", "--operator");
  expect(out.split("\n").find((row) => row.includes(endpoint))).toContain(" not answering ");
  expect(err).toContain("was revoked");
});

test("a refused probe shows its error instead of the state ready", async () => {
  const shown = async (call: Session["call"]) =>
    stateText({ state: "ready", ...(await probeService(call, "delivery")) });
  expect(await shown(ann.call)).toBe("ready");
  // The broker refuses this command to a member.
  const refused = await shown((_endpoint, _command, args) => ann.call("auth", "service-authority", args ?? {}));
  expect(refused).toMatch(/^unknown \(permission-denied: /);
});

test("a person's own actor gets no secret, and no file is overwritten", async () => {
  const [file, { owner }] = [join(space.state, "refused.secret"), ann.me.principal];
  expect((await cotal("actor", "secret", `${owner}.cli`, "--out", file)).err).toContain("a person's own actor");
  expect(existsSync(file)).toBe(false);
  expect(() => withSecret(file)).toThrow(/cannot read a secret .* missing/);
  await issueSecret(ann, "spare", "refused.secret");
  expect((await cotal("actor", "secret", `${owner}.spare`, "--out", file)).err).toContain("already exists");
});
