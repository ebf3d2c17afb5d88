/** The two HTTP routes of unattended services, with plain HTTP and unmodified nats.js, on both listeners. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Ajv2020 } from "ajv/dist/2020.js";
import { SignJWT, createLocalJWKSet, decodeJwt, decodeProtectedHeader, importJWK, jwtVerify } from "jose";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { bucketOf } from "../../shared/core/broker/storage/bucket.ts";
import { trustPaths } from "../../shared/identity/keys/folder.ts";
import { bearerLogin, stockClient } from "../conformance/support/stock-client.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { createProber } from "../support/broker/probe.ts";
import { startAuthService } from "../support/identity/auth-service.ts";
import { startTokenIssuer } from "../support/identity/token-issuer.ts";
import { startSpace } from "../support/spaces/space.ts";
import { AUTHORITY, HOST, connectService, contractOf, digestOf, newId, postJson } from "./support/stock-service.ts";

const OPEN_API = JSON.parse(
  readFileSync(join(import.meta.dirname, "../../docs/reference/exchange-openapi.json"), "utf8"),
);
const ajv = new Ajv2020({ strict: false });
const validators = new Map();

let space, auth, issuer, publicUrl, info, records, ann, ben;
let services = 0;

const callAuth = (command, args) => space.call(command, args, { endpoint: "auth", deadlineMs: 45_000 });

async function person(sub, capabilities = ["approve"]) {
  const idToken = await issuer.sign({ sub, aud: "cotal", exp: Math.floor(Date.now() / 1000) + 3000 });
  const signIn = async (actor) => (await auth.post("/exchange", { space: "main", actor, idToken })).body;
  const { owner } = await signIn("first");
  if (capabilities !== null) await callAuth("actor-grant", { owner, actor: "cli", capabilities });
  return { owner, idToken, signIn, proof: { kind: "idp", token: idToken } };
}

beforeAll(async () => {
  [space, issuer] = await Promise.all([startSpace({ auth: "user" }), startTokenIssuer()]);
  space.defer(issuer.stop);
  const port = await freePort();
  publicUrl = `http://127.0.0.1:${port}`;
  auth = await startAuthService(space, {
    env: {
      COTAL_AUTH_SERVICE_ENDPOINTS: "true",
      COTAL_IDP_ISSUER: issuer.issuer,
      COTAL_IDP_JWKS: issuer.jwks,
      COTAL_IDP_AUDIENCE: "cotal",
      COTAL_AUTH_PUBLIC: `main=127.0.0.1:${port}`,
      COTAL_AUTH_PUBLIC_PLAIN: "true",
      COTAL_AUTH_PROBES: "40",
    },
  });
  await space.delivery.ready();
  info = await (await fetch(publicUrl + AUTHORITY)).json();
  records = bucketOf({ store: await space.store(), space: "main" }, "records");
  [ann, ben] = [await person("ann"), await person("ben")];
});
afterAll(() => space.stop());

/** Posts, and checks the response against the OpenAPI document. Returns its body, with its status as `http`. */
async function post(base, path, body, headers) {
  const { status, body: answer } = await postJson(base + path, body, headers);
  const { responses } = OPEN_API.paths[path].post;
  const { schema } = (responses[status] ?? responses.default).content["application/json"];
  const key = JSON.stringify(schema);
  if (!validators.has(key)) validators.set(key, ajv.compile({ ...schema, components: OPEN_API.components }));
  expect([status, answer, validators.get(key)(answer)]).toEqual([status, answer, true]);
  return { http: status, ...answer };
}

const host = ({ idToken }, request, base = publicUrl, headers = {}) =>
  post(base, HOST, { idpToken: idToken, request }, headers);
const asOperator = (who, request) => {
  const { url, capability } = auth.exchangeFile();
  return host(who, request, url, { "x-cotal-capability": capability });
};
const denied = (http, reason) => ({ http, state: "denied", reason });
const renewal = ({ renewalProof }) => ({ kind: "renewal", token: renewalProof });
const access = ({ accessToken }) => ({ kind: "access", token: accessToken });
const INSTANCE = { target: { kind: "instance" } };
const ofOperation = (operation, requestId) => ({ target: { kind: "operation", operation, requestId } });

/** A new name that is assigned to `owner`, and the steps of a service under it. */
async function newService(owner = ann) {
  const endpoint = `com.example.notes${(services += 1)}`;
  await space.call("endpoint-assign", { endpoint, owner: owner.owner });
  const common = {
    space: "main",
    accountPublicKey: info.accountPublicKey,
    endpoint,
    name: "default",
    requestId: "first",
  };
  const ask = (proof, operation, fields, base = publicUrl) =>
    post(base, AUTHORITY, { v: 1, proof, request: { ...common, operation, ...fields } });
  const register = (more) =>
    ask(owner.proof, "register", { expected: { state: "unregistered" }, ...contractOf(), ...more });
  const decide = ({ proposalId, proposalDigest }, decision = "approve", requestId = newId()) =>
    host(owner, { operation: "decide", requestId, proposalId, proposalDigest, decision });
  const registered = async () => (await decide(await register()), (await register()).witness);
  const activated = async () => ask(owner.proof, "activate", { witness: await registered() });
  const status = async (fields = INSTANCE, proof = owner.proof) => (await ask(proof, "status", fields)).status;
  const revoke = () => host(owner, { operation: "revoke", requestId: newId(), endpoint, cause: "owner-request" });
  return { endpoint, ask, register, decide, registered, activated, status, revoke };
}

async function connected(credential) {
  const nc = await connectService(space.url, credential);
  onTestFinished(() => nc.close());
  return nc;
}

const expectNoLogin = (credential, name) =>
  expect(connectService(space.url, credential, name)).rejects.toThrow(/Authorization/i);

/** Signs changed claims with the space's own key. */
async function resigned(token, change) {
  const jwk = JSON.parse(readFileSync(join(trustPaths(space.state).auth("main"), "bearer.jwk"), "utf8"));
  const claims = decodeJwt(token);
  return new SignJWT({ ...claims, ...change(claims) })
    .setProtectedHeader(decodeProtectedHeader(token))
    .sign(await importJWK(jwk, "EdDSA"));
}

const operationIdOf = (requestId) => hashed(`cotal-service-host-op\0main\0${requestId}`);
const hashed = (text) => createHash("sha256").update(text).digest("hex").slice(0, 32);
const countOperations = async () =>
  (await Array.fromAsync(records.rows({ filter: "svcop.*", limit: 100, via: "leader" }))).length;

describe("the host route", () => {
  test("W131S.19 an owner decides, chooses callers, reads and revokes, on either listener", async () => {
    const { endpoint, register, decide } = await newService();
    const proposal = await register();
    const read = { operation: "proposal-read", proposalId: proposal.proposalId };
    const binding = { endpoint, owner: ann.owner };
    for (const base of [publicUrl, auth.exchangeFile().url]) {
      const { proposalDigest } = proposal;
      expect(await host(ann, read, base)).toMatchObject({ services: [{ state: "proposed" }], proposalDigest, binding });
    }
    expect(await host(ann, { operation: "name-read", endpoint })).toMatchObject({ http: 200, binding });
    expect(await decide({ ...proposal, proposalDigest: digestOf("other") })).toMatchObject(denied(409, "conflict"));
    expect(await decide(proposal)).toMatchObject({ http: 200, services: [{ state: "approved" }] });
    expect(await decide(proposal, "deny")).toMatchObject(denied(409, "conflict"));

    const grantee = { owner: ben.owner, actor: "first" };
    const callers = [{ id: `${ben.owner}.first`, commands: ["read"], passOn: false }];
    const grant = { operation: "caller-grant", requestId: newId(), endpoint, grantee, passOn: false };
    expect(await host(ann, grant)).toMatchObject({ callers });
    expect(await host(ann, { operation: "caller-policy-list", endpoint })).toMatchObject({ callers });
    const policyOf = async (who) =>
      (await host(ann, { operation: "caller-policy-read", endpoint, grantee: who })).callers;
    expect([await policyOf(grantee), await policyOf({ ...grantee, actor: "cli" })]).toMatchObject([callers, []]);
    await host(ann, { operation: "caller-revoke", requestId: newId(), endpoint, grantee });
    expect(await policyOf(grantee)).toEqual([]);

    const revoke = { operation: "revoke", requestId: newId(), endpoint, cause: "owner-request" };
    const { proposalId, proposalDigest } = proposal;
    const approve = { operation: "decide", requestId: newId(), proposalId, proposalDigest, decision: "approve" };
    for (const request of [
      read,
      approve,
      revoke,
      { ...grant, requestId: newId() },
      { operation: "name-read", endpoint },
    ])
      expect(await host(ben, request)).toMatchObject(denied(404, "not-found"));
    const revocation = { cause: "owner", by: `${ann.owner}.cli` };
    expect(await host(ann, revoke)).toMatchObject({ http: 200, services: [{ state: "revoked", revocation }] });
  });

  test("W131S.19 an owner needs a valid ID token, an actor cli and the capability approve", async () => {
    const [cat, dan] = [await person("cat", []), await person("dan", null)];
    const { register, decide, revoke } = await newService(cat);
    const proposal = await register();
    expect(await decide(proposal)).toMatchObject(denied(403, "permission-denied"));
    expect(await (await newService(dan)).register()).toMatchObject(denied(403, "permission-denied"));
    const read = { operation: "proposal-read", proposalId: proposal.proposalId };
    expect(await host({ idToken: await issuer.sign({ sub: "cat", aud: "other" }) }, read)).toMatchObject({ http: 401 });
    const withGranter = { idpToken: cat.idToken, granter: { kind: "operator" }, request: read };
    expect(await post(publicUrl, HOST, withGranter)).toMatchObject({
      http: 400,
      error: "the body has an unknown field",
    });
    await callAuth("actor-grant", { owner: cat.owner, actor: "cli", capabilities: ["approve"] });
    expect(await decide(proposal)).toMatchObject({ http: 403, next: expect.stringContaining("connects again") });
    await auth.connect(await cat.signIn("cli"));
    expect(await decide(proposal)).toMatchObject({ http: 200 });
    await callAuth("actor-narrow", { owner: cat.owner, actor: "cli", capabilities: [] });
    expect(await revoke()).toMatchObject(denied(403, "permission-denied"));
  });

  test("W131S.19 W131S.20 the operator's operations need the loopback listener and its access secret", async () => {
    const { endpoint, registered } = await newService();
    await registered();
    const binding = { endpoint: "com.example.bound", owner: ann.owner, claimReference: "ticket 7" };
    const bind = { operation: "name-bind", requestId: newId(), ...binding, expectedRevision: 0 };
    const revoke = { operation: "revoke", requestId: newId(), endpoint, cause: "operator-request" };
    const admission = { operation: "admission-close" };
    const { url, capability } = auth.exchangeFile();
    for (const request of [bind, revoke, admission]) {
      for (const [base, secret] of [
        [publicUrl, capability],
        [url, "wrong"],
      ])
        expect(await host(ben, request, base, { "x-cotal-capability": secret })).toMatchObject(
          denied(403, "permission-denied"),
        );
    }
    expect(await asOperator(ben, admission)).toMatchObject(denied(403, "unsupported"));
    expect(await asOperator(ben, { ...bind, expectedRevision: 1 })).toMatchObject(denied(403, "unsupported"));
    expect(await asOperator(ben, { ...bind, endpoint: "manager" })).toMatchObject(denied(403, "permission-denied"));
    expect([await asOperator(ben, bind), await asOperator(ben, bind)]).toMatchObject(
      Array(2).fill({ http: 200, binding }),
    );
    expect(await asOperator(ben, { ...bind, owner: ben.owner })).toMatchObject(denied(409, "conflict"));
    expect(await asOperator(ben, { ...bind, requestId: newId() })).toMatchObject(denied(409, "name-bound"));
    const revocation = { cause: "operator", by: expect.stringContaining(`.${ben.owner}`) };
    expect(await asOperator(ben, revoke)).toMatchObject({ services: [{ state: "revoked", revocation }] });
  });

  test("W131S.12 a request id keeps its body and its answer, and a repeat changes nothing", async () => {
    const { endpoint, register, decide } = await newService();
    await decide(await register());
    const grantee = { owner: ben.owner, actor: "first" };
    const grant = { operation: "caller-grant", requestId: newId(), endpoint, grantee };
    const read = { operation: "operation-read", requestId: grant.requestId };
    expect(await host(ann, read)).toMatchObject(denied(404, "not-found"));
    const first = await host(ann, grant);
    await host(ann, { operation: "caller-revoke", requestId: newId(), endpoint, grantee });

    expect([await host(ann, grant), await host(ann, read)]).toEqual([first, first]);
    expect((await host(ann, { operation: "caller-policy-list", endpoint })).callers).toEqual([]);
    expect(await host(ann, { ...grant, passOn: true })).toMatchObject(denied(409, "conflict"));
    expect([await host(ben, grant), await host(ben, read)]).toMatchObject([
      denied(409, "conflict"),
      denied(404, "not-found"),
    ]);

    const key = `svcop.${operationIdOf(grant.requestId)}`;
    const { value, revision } = await records.get(key);
    expect(value).toMatchObject({ owner: ann.owner, digest: digestOf(grant), answer: { state: "done" } });
    await records.delete(key, { ifRevision: revision });
    expect(await host(ann, grant)).toMatchObject({ http: 503 });
    expect((await host(ann, { operation: "caller-policy-list", endpoint })).callers).toEqual([]);
  });

  test("W131S.12 a denial after the binding is recorded, and a repeat does not take effect later", async () => {
    const { endpoint, register, decide } = await newService();
    const proposal = await register();
    const grantee = { owner: ben.owner, actor: "first" };
    const grant = { operation: "caller-grant", requestId: newId(), endpoint, grantee };
    const early = await host(ann, grant);
    expect(early).toMatchObject(denied(409, "conflict"));
    await decide(proposal);

    const read = { operation: "operation-read", requestId: grant.requestId };
    expect([await host(ann, read), await host(ann, grant)]).toEqual([early, early]);
    expect((await host(ann, { operation: "caller-policy-list", endpoint })).callers).toEqual([]);
    expect(await host(ann, { ...grant, requestId: newId() })).toMatchObject({ http: 200, callers: [{}] });
  });
});

describe("the authority route", () => {
  test("W131S.21 both listeners publish the space's identity, and the keys of /jwks", async () => {
    const { keys } = await (await fetch(`${publicUrl}/jwks`)).json();
    for (const base of [publicUrl, auth.exchangeFile().url]) {
      const response = await fetch(base + AUTHORITY);
      expect(response.headers.get("cache-control")).toBe("no-store");
      expect(await response.json()).toEqual({
        v: 1,
        kind: "service-endpoint-authority-info",
        space: "main",
        accountPublicKey: expect.stringMatching(/^A[A-Z2-7]{55}$/),
        issuer: decodeJwt((await ann.signIn("first")).bearer).iss,
        keys: keys.map(({ kty, crv, kid, x }) => ({ kty, crv, kid, x })),
      });
    }
  });

  test("W131S.22 each operation takes only its kinds of proof, and a refused proof uses up the budget", async () => {
    const { ask, activated } = await newService();
    const credential = await activated();
    const { witness } = credential;
    const loopback = auth.exchangeFile().url;
    const fields = { register: { expected: { state: "unregistered" }, ...contractOf() }, status: INSTANCE };
    const statuses = {};
    for (const operation of ["register", "activate", "renew", "ready", "status"]) {
      statuses[operation] = [];
      for (const proof of [ann.proof, renewal(credential), access(credential)])
        statuses[operation].push((await ask(proof, operation, fields[operation] ?? { witness }, loopback)).http);
    }
    expect(statuses).toEqual({
      register: [200, 400, 400],
      activate: [200, 200, 400],
      renew: [400, 200, 400],
      ready: [400, 400, 200],
      status: [200, 200, 200],
    });
    const forged = { kind: "renewal", token: `${credential.renewalProof.slice(0, -8)}AAAAAAAA` };
    for (const other of [{ space: "lab" }, { accountPublicKey: "AOTHER" }])
      expect(await ask(forged, "renew", { witness, ...other }, loopback)).toMatchObject({
        http: 400,
        reason: "other-space",
      });
    const otherWitness = { witness: { ...witness, processEpoch: 2 } };
    expect(await ask(renewal(credential), "renew", otherWitness)).toMatchObject(denied(403, "permission-denied"));

    const seen = new Set();
    while (!seen.has(429)) seen.add((await ask(forged, "renew", { witness }, loopback)).http);
    expect([...seen]).toEqual([401, 429]);
    expect(await ask(renewal(credential), "renew", { witness }, loopback)).toMatchObject({
      http: 200,
      state: "credential",
    });
  });

  test("W131S.22 a body may have 2 MiB, but a contract must fit in one message of the broker", async () => {
    const { register } = await newService();
    const padded = (bytes) => ({ artifacts: [...contractOf().artifacts, JSON.stringify("x".repeat(bytes))] });
    expect(await register(padded(2 * 1024 * 1024))).toMatchObject({
      http: 413,
      error: expect.stringContaining("2097152"),
    });
    const tooLarge = { ...denied(422, "contract-invalid"), next: expect.stringContaining("max_payload") };
    expect(await register(padded(1_500_000))).toMatchObject(tooLarge);
    const many = Array.from({ length: 60 }, (_, index) => ({ name: `read${index}`, description: "x".repeat(1000) }));
    expect(JSON.stringify(contractOf(many)).length).toBeGreaterThan(64 * 1024);
    expect(await register(contractOf(many))).toMatchObject({ http: 202 });
  });

  test("W131S.23 a proposal is compiled first, and one that is refused is not recorded", async () => {
    const { endpoint, register } = await newService();
    const before = await countOperations();
    const valid = contractOf([{ name: "unpublished" }]);
    const journal = {
      name: "ship",
      class: "journal",
      effect: "write",
      admissionCeiling: { maxBytes: 9000, maxDepth: 8, maxItems: 99 },
    };
    const governed = (urn) => ({ name: "read", traits: [{ urn, value: {} }] });
    for (const command of [journal, governed("ai.cotal.guarded"), governed("ai.cotal.priced")])
      expect(await register(contractOf([command]))).toMatchObject(denied(422, "unsupported-runtime"));
    for (const artifacts of [valid.artifacts.slice(0, -1), [...valid.artifacts, '{"stray":true}']])
      expect(await register({ ...valid, artifacts })).toMatchObject(denied(422, "contract-invalid"));
    for (const other of ["auth", "delivery", "manager", "com.example.unassigned"])
      expect(await register({ endpoint: other })).toMatchObject(denied(403, "permission-denied"));
    expect(await countOperations()).toBe(before);

    expect(await register()).toMatchObject({ http: 202, state: "approval-required", service: { commands: ["read"] } });
    const tuple = [
      "cotal-service-endpoint-authority",
      1,
      info.accountPublicKey,
      "main",
      ann.owner,
      endpoint,
      "default",
      "register",
      "first",
    ];
    expect(await records.get(`svcop.${operationIdOf(hashed(JSON.stringify(tuple)))}`)).toBeDefined();
    expect(await register(contractOf([{ name: "other" }]))).toMatchObject(denied(409, "conflict"));
  });

  test("W131S.24 W131S.30 a repeated proposal keeps its answer, and another owner's is not found", async () => {
    const { ask, register, decide, status } = await newService();
    const proposal = await register();
    const { proposalId, proposalDigest } = proposal;
    const first = ofOperation("register", "first");
    expect(await register()).toEqual(proposal);
    expect([await status(first), await status()]).toEqual([
      { state: "proposed", proposalId, proposalDigest },
      { state: "not-found" },
    ]);
    expect(await status(first, ben.proof)).toEqual({ state: "not-found" });
    await decide(proposal, "deny");
    expect(await register()).toMatchObject(denied(409, "proposal-refused"));

    const second = await register({ requestId: "second" });
    await decide(second);
    const approved = { state: "approved-unregistered", proposalDigest: second.proposalDigest };
    expect([await status(), await status(ofOperation("register", "second"))]).toEqual([approved, approved]);
    expect(await register()).toMatchObject(denied(409, "proposal-refused"));
    expect(await status(first)).toEqual({ state: "refused", reason: "proposal-refused" });
    await register({ requestId: "third" });
    expect(await status(ofOperation("register", "second"))).toEqual({
      state: "superseded",
      requestId: "second",
      currentRequestId: "third",
    });
    expect([await status(INSTANCE, ben.proof), await status(ofOperation("renew", "never"))]).toEqual(
      Array(2).fill({ state: "not-found" }),
    );
    expect(await ask(ann.proof, "status", ofOperation("revoke", "first"))).toMatchObject(denied(403, "unsupported"));
  });

  test("W131S.25 W131S.26 W131S.33 a registration is repeated at its epoch, and replaced only before it is activated", async () => {
    const { ask, register, registered, status } = await newService();
    const witness = await registered();
    expect(witness).toMatchObject({
      owner: ann.owner,
      actor: `svc_${witness.instanceId}`,
      processEpoch: 1,
      requestId: "first",
    });
    expect(await register()).toMatchObject({ http: 200, state: "registered", witness });
    expect(await status()).toEqual({ state: "registered", witness });

    const again = { requestId: "second", expected: { state: "registered", witness } };
    const changed = contractOf([{ name: "read" }, { name: "list" }], 2);
    expect(await register({ ...again, ...changed })).toMatchObject(denied(403, "approval-mismatch"));
    expect(await register({ requestId: "second" })).toMatchObject(denied(409, "conflict"));
    const { witness: next } = await register(again);
    expect(next).toMatchObject({ instanceId: witness.instanceId, processEpoch: 2 });
    expect(await register()).toMatchObject(denied(409, "conflict"));
    expect(await status(ofOperation("register", "first"))).toEqual({
      state: "superseded",
      requestId: "first",
      currentRequestId: "second",
    });
    expect(await ask(ann.proof, "activate", { witness })).toMatchObject(denied(409, "stale-witness"));
    expect(await ask(ben.proof, "activate", { witness: next })).toMatchObject(denied(403, "permission-denied"));

    const credential = await ask(ann.proof, "activate", { witness: next });
    const third = { requestId: "third", expected: { state: "registered", witness: next } };
    expect(await register(third)).toMatchObject(denied(409, "registration-active"));
    expect(await register(again)).toMatchObject({ state: "registered", witness: next });
    expect(await ask(ann.proof, "activate", { witness: { ...next, nameRevision: 1 } })).toMatchObject(
      denied(409, "conflict"),
    );
    expect(await status(ofOperation("activate", "first"), renewal(credential))).toEqual({
      state: "registered",
      witness: next,
    });
    expect(await status(ofOperation("register", "second"), renewal(credential))).toEqual({ state: "not-found" });
    expect(await status({ ...INSTANCE, name: "other" }, access(credential))).toEqual({ state: "not-found" });
  });

  test("W131S.25 a witness of another instance is denied, and an earlier one of this instance is stale", async () => {
    const { ask, registered } = await newService();
    const witness = await registered();
    const activate = (change) => ask(ann.proof, "activate", { witness: { ...witness, ...change } });
    for (const change of [{ lifecycleUid: "a".repeat(26) }, { actor: "other" }, { name: "other" }])
      expect(await activate(change)).toMatchObject(denied(403, "permission-denied"));
    expect(await activate({ processEpoch: 7 })).toMatchObject(denied(409, "stale-witness"));
    expect(await activate({})).toMatchObject({ http: 200, state: "credential" });
  });

  test("W131S.25 the 65th request id of an instance is refused, and earlier ones keep working", async () => {
    const { ask, activated, status } = await newService();
    const credential = await activated();
    const ready = (requestId) => ask(access(credential), "ready", { witness: credential.witness, requestId });
    for (let count = 3; count <= 64; count += 1) expect(await ready(`id${count}`)).toMatchObject({ http: 200 });
    expect(await ready("id65")).toMatchObject(denied(429, "resource-exhausted"));
    expect(await status(ofOperation("ready", "id65"))).toEqual({ state: "not-found" });
    expect(await ready("id3")).toMatchObject({ http: 200, state: "ready" });
  });

  test("W131S.27 W131S.31 W131S.32 activate and renew issue both tokens, and ready writes the status", async () => {
    const { endpoint, ask, activated, status } = await newService();
    const first = await activated();
    const { witness } = first;
    const keys = createLocalJWKSet({ keys: info.keys });
    const renewed = await ask(renewal(first), "renew", { witness });
    for (const { accessToken, renewalProof, accessExpiresAt, renewalExpiresAt } of [first, renewed]) {
      const [token, proof] = [await jwtVerify(accessToken, keys), await jwtVerify(renewalProof, keys)];
      const { iat, aud } = token.payload;
      const common = { iss: info.issuer, aud, sub: ann.owner, iat, nbf: iat, ver: 1 };
      const { owner, actor, lifecycleUid, credentialId } = witness;
      const act = {
        owner,
        actor,
        lifecycleUid,
        credentialId,
        scope: [],
        view: "service-endpoint",
        service: { duty: "serve", witness },
      };
      expect([accessExpiresAt, renewalExpiresAt]).toEqual([iat + 60, iat + 86_400]);
      expect(token.protectedHeader).toEqual({ alg: "EdDSA", kid: info.keys[0].kid });
      expect(token.payload).toEqual({ ...common, exp: accessExpiresAt, scope: [], act });
      expect(proof.protectedHeader).toEqual({ ...token.protectedHeader, typ: "cotal-service-renewal+jwt" });
      expect(proof.payload).toEqual({
        ...common,
        exp: renewalExpiresAt,
        kind: "service-renewal",
        witness,
        witnessDigest: digestOf(witness),
      });
    }

    expect(await ask(access(renewed), "ready", { witness })).toMatchObject({ http: 200, state: "ready" });
    expect((await records.get(`svc.${endpoint.replaceAll(".", "_")}.${witness.instanceId}.status`)).value).toEqual({
      state: "ready",
      epoch: 1,
      observedSpecRevision: witness.registrationRevision,
      reportedAt: expect.closeTo(Date.now() / 1000, -3),
    });
    expect(await status(INSTANCE, access(first))).toEqual({ state: "ready", witness });
  });

  test("W131S.31 W131S.32 neither token is accepted in another's place, with other claims, or after its expiry", async () => {
    const { ask, activated } = await newService();
    const credential = await activated();
    const { witness, accessToken, renewalProof } = credential;
    const { bearer } = await ann.signIn("first");
    const ended = ({ iat }) => ({ iat: iat - 30, nbf: iat - 30, exp: iat });
    const changes = [ended, ({ exp }) => ({ exp: exp + 1 }), () => ({ scope: ["admin"] }), () => ({ sub: ben.owner })];
    const invalid = (token) => Promise.all(changes.map((change) => resigned(token, change)));

    for (const token of [accessToken, bearer, ...(await invalid(renewalProof))])
      expect(await ask({ kind: "renewal", token }, "renew", { witness })).toMatchObject({ http: 401 });
    for (const token of [renewalProof, bearer, ...(await invalid(accessToken))]) {
      expect(await ask({ kind: "access", token }, "ready", { witness })).toMatchObject({ http: 401 });
      await expectNoLogin({ ...credential, accessToken: token });
    }
    for (const token of [accessToken, renewalProof]) {
      const exchange = await postJson(`${publicUrl}/exchange`, { space: "main", actor: "cli", idToken: token });
      const close = await postJson(`${publicUrl}/session-close`, { space: "main", sessionId: newId(), bearer: token });
      expect([
        exchange.status,
        close.status,
        (await host({ idToken: token }, { operation: "name-read", endpoint: "a.b" })).http,
      ]).toEqual([401, 401, 401]);
    }
    const view = { space: "main", actor: "cli", idToken: ann.idToken, view: "service-endpoint" };
    expect(await postJson(`${publicUrl}/exchange`, view)).toMatchObject({
      status: 400,
      body: { reason: "view-unknown" },
    });
    await expectNoLogin(credential, `${(await ann.signIn("first")).lifecycleUid}_${newId()}`);

    const unchanged = await resigned(renewalProof, () => ({}));
    expect(await ask({ kind: "renewal", token: unchanged }, "renew", { witness })).toMatchObject({ http: 200 });
    const short = await resigned(accessToken, () => ({ exp: Math.floor(Date.now() / 1000) + 6 }));
    expect(String(await (await connected({ ...credential, accessToken: short })).closed())).toMatch(/expired/i);
  });

  test("W131S.31 the connection serves its own commands, and may ask only about its own callers", async () => {
    const { endpoint, activated } = await newService();
    const [credential, other] = [await activated(), await (await newService()).activated()];
    const { owner, actor, instanceId } = credential.witness;
    const login = bearerLogin(
      { ...credential.witness, bearer: credential.accessToken, sentinel: credential.sentinel },
      `${instanceId}_${newId()}`,
    );
    const instance = await stockClient(space.url, { ...login, checkAPI: false });
    onTestFinished(() => instance.nc.close());
    const caller = { owner: ben.owner, actor: "first", uid: (await ben.signIn("first")).lifecycleUid };
    await host(ann, {
      operation: "caller-grant",
      requestId: newId(),
      endpoint,
      grantee: { owner: ben.owner, actor: "first" },
    });
    const ask = (args) => instance.call("provisioner", "service", args);

    expect(await ask({ op: "view", instanceId, caller })).toMatchObject({ data: { view: { commands: ["read"] } } });
    const others = [
      { op: "view", instanceId: other.witness.instanceId, caller },
      { op: "list" },
      { op: "status", instanceId },
      { op: "propose", endpoint, name: "more", ...contractOf() },
    ];
    for (const args of others) expect(await ask(args)).toMatchObject({ error: { code: "permission-denied" } });
    const target = { owner: ben.owner, actor: "first", lifecycleUid: caller.uid };
    const check = (name) => instance.call("provisioner", "target-check", { endpoint: name, target });
    expect([await check(endpoint), await check(other.witness.endpoint)]).toMatchObject([
      { data: { state: "current" } },
      { ok: false },
    ]);

    const prober = createProber(instance.nc);
    const rail = ({ witness }) => `cotal.main.ep.all.${witness.endpoint.replaceAll(".", "_")}.read.>`;
    const probes = [
      { op: "sub", subject: rail(credential) },
      { op: "sub", subject: rail(other) },
      { op: "pub", subject: `cotal.main.chat.${owner}.${actor}.general` },
      { op: "pub", subject: `cotal.main.ep.one.provisioner.service-instance.${instance.caller}.${newId()}` },
    ];
    const refused = [];
    for (const probe of probes) refused.push(await prober.isRefused(probe));
    expect(refused).toEqual([false, true, true, true]);
  });

  test("W131S.31 W131S.33 revoking the service ends its connection, its logins and its renewals", async () => {
    const { ask, register, activated, status, revoke } = await newService();
    const credential = await activated();
    const { witness } = credential;
    const nc = await connected(credential);

    expect(await revoke()).toMatchObject({ services: [{ state: "revoked" }] });

    await expect.poll(() => nc.isClosed()).toBe(true);
    await expectNoLogin(credential);
    const revoked = denied(403, "approval-revoked");
    expect(await ask(renewal(credential), "renew", { witness })).toMatchObject(revoked);
    expect([await ask(access(credential), "ready", { witness }), await register()]).toMatchObject([revoked, revoked]);
    const revoking = { state: "revoking", phase: "deny-new-landed" };
    expect([await status(), await status(ofOperation("activate", "first"), renewal(credential))]).toEqual([
      revoking,
      revoking,
    ]);
    expect(await register({ requestId: "second" })).toMatchObject({ http: 202 });
  });

  test("W131S.27 W131S.33 a registration that expects any replaces an activated one, and disconnects it", async () => {
    const { ask, register, activated, status } = await newService();
    const credential = await activated();
    const { witness } = credential;
    const nc = await connected(credential);

    const { witness: next } = await register({ requestId: "second", expected: { state: "any" } });

    expect(next).toMatchObject({ instanceId: witness.instanceId, processEpoch: 2 });
    await expect.poll(() => nc.isClosed()).toBe(true);
    await expectNoLogin(credential);
    expect(await ask(renewal(credential), "renew", { witness })).toMatchObject(denied(409, "stale-witness"));
    expect(await status(INSTANCE, renewal(credential))).toEqual({
      state: "superseded",
      requestId: "first",
      currentRequestId: "second",
    });
    await connected(await ask(ann.proof, "activate", { witness: next, requestId: "second" }));
  });

  test.each([
    ["revoking", "actor-revoke", 403],
    ["rotating", "takeover-lifecycle", 409],
  ])("%s the owner's actor cli ends the connection and the renewals", async (name, command, http) => {
    const owner = await person(name);
    const { ask, activated } = await newService(owner);
    const credential = await activated();
    const nc = await connected(credential);
    const { lifecycleUid } = await owner.signIn("cli");

    await callAuth(command, {
      owner: owner.owner,
      actor: "cli",
      ...(command === "takeover-lifecycle" && { lifecycleUid }),
    });

    await expect.poll(() => nc.isClosed()).toBe(true);
    await expectNoLogin(credential);
    await owner.signIn("cli");
    expect(await ask(renewal(credential), "renew", { witness: credential.witness })).toMatchObject({
      http,
      state: "denied",
    });
  });

  test("a service keeps renewing after its owner's root credential has expired", async () => {
    const owner = await person("absent");
    const { ask, activated } = await newService(owner);
    const credential = await activated();
    const signIn = await owner.signIn("cli");
    const ledger = bucketOf({ store: await space.store(), space: "main" }, "auth");
    await ledger.update(`cred.${signIn.lifecycleUid}.${decodeJwt(signIn.bearer).act.credentialId}`, (row) => ({
      ...row,
      exp: 1,
    }));

    await expect(stockClient(space.url, bearerLogin(signIn))).rejects.toThrow(/Authorization/i);
    await connected(await ask(renewal(credential), "renew", { witness: credential.witness }));
  });

  test("W131S.30 a damaged row gives 503, and never not-found", async () => {
    const { ask, activated } = await newService();
    const { witness } = await activated();
    await records.update(`svcint.${witness.instanceId}`, () => ({ intents: "lost" }));
    const answer = await ask(ann.proof, "status", INSTANCE);
    expect(answer).toMatchObject({ http: 503, code: "unavailable" });
    expect(answer).not.toHaveProperty("requestId");
  });
});
