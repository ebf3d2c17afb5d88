/** What the gateway refuses, and that a refusal discloses nothing. */
import { generateKeyPairSync, sign } from "node:crypto";
import { writeFileSync } from "node:fs";
import { request as httpRequest } from "node:http";
import { type RequestOptions, request as httpsRequest } from "node:https";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { Ajv2020 } from "ajv/dist/2020.js";
import { afterAll, beforeAll, expect, test } from "vitest";
import { openApiDocument } from "../../scripts/generate/serving.ts";
import { connect } from "../../shared/sdk/index.ts";
import { decode, encode } from "../../shared/serving/contract/codec.ts";
import { Proof, type Query } from "../../shared/serving/rows/records.ts";
import { type Reason, refuse } from "../../shared/serving/contract/refusals.ts";
import { commandRequest, signRead, signSend } from "../../shared/serving/client/signing.ts";
import { newAuthority } from "../support/http/certificates.ts";
import {
  type Answer,
  type GatewaySpace,
  type TestService,
  atAnyRevision,
  createService,
  post,
  startGatewaySpace,
} from "./support/gateway-space.ts";
import { until } from "../support/until.ts";

let space: GatewaySpace;
let service: TestService;
let url: string;
const DISCOVERY = "/serving/v1/discovery?name=guarded";
const POST = { method: "POST", headers: { "content-type": "application/json" } };
const otherKey = generateKeyPairSync("ed25519").privateKey;

beforeAll(async () => {
  space = await startGatewaySpace();
  ({ url } = space.gateway);
  service = await createService(space, "guarded");
  await service.caller.client.send(1, "private");
});
afterAll(() => space.stop());

/** The whole response must be the fixed text of this refusal. */
async function expectRefusal(answer: Promise<Answer>, code: number, reason: Reason): Promise<void> {
  const { message, next } = refuse(reason);
  expect(await answer).toEqual({ code, reason, message, next });
}

function open(target: string, options: RequestOptions) {
  const request = (target.startsWith("https") ? httpsRequest : httpRequest)(target, { agent: false, ...options });
  const answer = new Promise<Answer>((resolve, reject) => {
    request
      .on("error", reject)
      .on("response", (response) =>
        resolve(json(response).then((body) => ({ code: response.statusCode ?? 0, ...(body as object) }))),
      );
  });
  return { request, answer };
}

function http(target: string, options: RequestOptions = {}, body?: string): Promise<Answer> {
  const { request, answer } = open(target, options);
  request.end(body);
  return answer;
}

const read = ({ profile, key }: TestService["caller"], query: Query, at = url) =>
  post(at, "read", signRead(profile, key, query));

test("S.04 there are only three routes, and undefined profiles are refused by name", async () => {
  for (const path of ["/", "/serving/v1/5", "/serving/v2/read", "/serving/v1/command"])
    await expectRefusal(http(url + path), 404, "unknown_route");
  for (const name of ["table", "flight", "browser"] as const)
    await expectRefusal(http(`${url}/serving/v1/${name}`), 501, `${name}_unsupported`);
  await expectRefusal(http(`${url}${DISCOVERY}x`), 404, "unknown_service");
  await expectRefusal(http(`${url}${DISCOVERY}.*`), 400, "malformed");
  await expectRefusal(http(`${url}/%zz`), 400, "malformed");
});

test("S.15 Host, Origin and TLS are checked independently", async () => {
  await expectRefusal(
    http(url + DISCOVERY, { headers: { host: "localhost.example.com", "x-forwarded-host": "localhost" } }),
    421,
    "foreign_host",
  );
  await expectRefusal(http(url + DISCOVERY, { headers: { origin: url } }), 403, "foreign_origin");
  await expect(space.parts.startGateway({ host: "0.0.0.0" })).rejects.toThrow("needs a certificate");

  const { ca, issue } = newAuthority();
  const { cert, key } = issue();
  const pem = join(space.state, "gateway.pem");
  writeFileSync(pem, cert + key, { mode: 0o600 });
  const secure = await space.parts.startGateway({ tlsCert: pem, tlsKey: pem, origins: ["https://a.example"] });
  const from = (origin: string) => http(secure.url + DISCOVERY, { ca, headers: { origin } });
  expect(await from("https://a.example")).toMatchObject({ code: 200, name: "guarded" });
  await expectRefusal(from("https://a.example:444"), 403, "foreign_origin");
});

test("oversized, malformed and slow bodies are refused, and delay no other operation", async () => {
  const route = `${url}/serving/v1/command`;
  await expectRefusal(http(route, POST, " ".repeat(2049)), 413, "body_too_large");
  await expectRefusal(
    http(route, { method: "POST", headers: { "content-type": "text/plain" } }, "{}"),
    415,
    "unsupported_media_type",
  );
  for (const body of ["", "{", "[]", "null"]) await expectRefusal(http(route, POST, body), 400, "malformed");

  const stalled = Array.from({ length: 20 }, () => open(route, POST));
  for (const { request } of stalled) request.write("{");
  expect(await service.caller.client.send(2, "a")).toMatchObject({ stage: "completed" });
  for (const { request } of stalled) request.end();
  for (const { answer } of stalled) await expectRefusal(answer, 400, "malformed");

  const slow = open(`${(await space.parts.startGateway({ bodyTimeoutMs: 20 })).url}/serving/v1/command`, POST);
  slow.request.write("{");
  await expectRefusal(slow.answer, 408, "body_timeout");
});

test("S.09 S.29 each fault in a command has its own refusal, and nothing is stored", async () => {
  const { profile, key, sign: signSubmit, offer } = service.caller;
  const signed = signSubmit(3, "a");
  const valid = commandRequest(signed, 0);
  const writes = space.gateway.store.writer.count();
  const withBytes = (send: string) => post(url, "command", { ...valid, send });
  const signedAs = (changes: object, signer = key) =>
    offer(signSend({ ...profile, ...changes }, signer, signed.send.command));
  await expectRefusal(signedAs({}, otherKey), 401, "bad_signature");
  await expectRefusal(signedAs({ principal: 999_999 }), 401, "bad_signature");
  await expectRefusal(withBytes(`${valid.send.slice(0, -2)}62`), 401, "bad_signature");
  await expectRefusal(signedAs({ epoch: 0 }), 401, "stale_epoch");
  await expectRefusal(signedAs({ ingress: 0 }), 401, "foreign_audience");
  await expectRefusal(signedAs({ service: 0 }), 404, "unknown_service");
  await expectRefusal(withBytes(`${valid.send}00`), 400, "trailing_bytes");
  await expectRefusal(withBytes(valid.send.replace("5356316300", "53563163ff")), 400, "unknown_tag");
  await expectRefusal(withBytes(valid.send.replace("535631", "535630")), 400, "unsupported_definition");
  await expectRefusal(withBytes(`${valid.send.slice(0, -4)}41${"00".repeat(65)}`), 400, "inline_too_long");
  await expectRefusal(withBytes(valid.send.toUpperCase()), 400, "malformed");
  await expectRefusal(post(url, "command", { ...valid, principal: 1 }), 400, "malformed");
  await expectRefusal(offer(signSend(profile, key, { kind: "retire", expectedRevision: 1 })), 403, "unauthorized");
  expect(space.gateway.store.writer.count()).toBe(writes);
});

test("S.11 each field of a read's proof is checked", async () => {
  const { profile, key } = service.caller;
  const valid = signRead(profile, key, { kind: "result", operation: 1 });
  const withProof = (changes: Partial<Proof>, signer = key) => {
    const proof = encode(Proof, { ...decode(Proof, Buffer.from(valid.proof, "hex")), ...changes });
    return post(url, "read", {
      ...valid,
      proof: proof.toString("hex"),
      signature: sign(null, proof, signer).toString("hex"),
    });
  };
  expect(await withProof({})).toMatchObject({ code: 200, result: "70726976617465" });
  await expectRefusal(withProof({}, otherKey), 401, "bad_signature");
  await expectRefusal(withProof({ definition: 0 }), 400, "unsupported_definition");
  await expectRefusal(withProof({ realm: "lab" }), 404, "unknown_service");
  await expectRefusal(withProof({ epoch: 0 }), 401, "stale_epoch");
  await expectRefusal(withProof({ role: "administrator" }), 403, "ineligible_role");
  await expectRefusal(withProof({ audience: 0 }), 401, "foreign_audience");
  for (const expires of [1, Date.now() + 3_600_000]) await expectRefusal(withProof({ expires }), 401, "proof_expired");
  const { read: changed } = signRead(profile, key, { kind: "result", operation: 2 });
  await expectRefusal(post(url, "read", { ...valid, read: changed }), 401, "read_mismatch");
  await expectRefusal(
    post(url, "read", { read: valid.read, signature: valid.signature, identity: "00" }),
    400,
    "malformed",
  );
});

test("S.06 S.12 S.13 a caller needs both policy and capability, and sees only its own records", async () => {
  const signed = service.caller.sign(4, "a");
  const receipt = await service.caller.settle(signed);
  expect(await read(service.caller, { kind: "observe", signed })).toEqual(atAnyRevision(receipt));
  const altered = service.caller.sign(4, "b", {}, signed.send.sequence);
  await expectRefusal(read(service.caller, { kind: "observe", signed: altered }), 404, "unknown_input");

  const reader = await service.addCaller("reader", { command: false });
  await expectRefusal(read(reader, { kind: "result", operation: 1 }), 404, "unknown_operation");
  await expectRefusal(read(reader, { kind: "observe", signed }), 404, "unknown_input");
  await expectRefusal(reader.offer(reader.sign(1, "a")), 403, "policy_denied");
  const ungranted = await service.addCaller("ungranted", {}, []);
  await expectRefusal(ungranted.offer(ungranted.sign(1, "a")), 403, "grant_denied");
  await expectRefusal(read(ungranted, { kind: "status", operation: 1 }), 403, "grant_denied");

  const writer = await service.addCaller("writer", { read: false });
  const unread = writer.sign(1, "a");
  const { input } = await writer.offer(unread);
  await until("it has completed", async () => (await writer.history(1)).includes("completed"));
  expect(await writer.offer(unread)).toEqual({ code: 202, stage: "ingress_accepted", input });
});

test("S.12 a caller that is revoked during a read gets nothing, and its event stream ends", async () => {
  const caller = await service.addCaller("revoked");
  const signed = caller.sign(1, "private");
  await caller.offer(caller.sign(2, "hold"));
  await caller.settle(signed);
  const events = caller.client.follow(2);
  expect((await events.next()).value).toMatchObject({ phase: "pending" });

  const { store, url: at } = await space.parts.startGateway();
  const readRecord = store.readOutcome.bind(store);
  store.readOutcome = async (...args) => {
    const found = await readRecord(...args);
    await space.call("deprovision", caller.who);
    return found;
  };
  await expectRefusal(read(caller, { kind: "result", operation: 1 }, at), 401, "revoked");
  await expectRefusal(caller.offer(signed), 401, "revoked");
  await expect(events.next()).rejects.toMatchObject({ reason: "revoked" });
});

test("S.23 a caller's open requests are limited, and a disconnect frees one without ending the operation", async () => {
  const caller = await service.addCaller("busy");
  const { url: at } = await space.parts.startGateway({ perCaller: 1 });
  await caller.offer(caller.sign(1, "hold"));
  await caller.client.send(2, "a");
  const body = JSON.stringify(signRead(caller.profile, caller.key, { kind: "follow", operation: 1 }));
  const stream = await fetch(`${at}/serving/v1/read`, { ...POST, body });
  const status = { kind: "status", operation: 1 } as const;
  await expectRefusal(read(caller, status, at), 429, "too_many_requests");
  expect(await read(service.caller, status, at)).toMatchObject({ code: 200 });
  await stream.body?.cancel();
  await until("the request has ended", async () => (await read(caller, status, at))["phase"] === "pending");
});

test("S.14 the application refuses any other origin, even one that the broker allows", async () => {
  const { text } = await space.mint({ actor: "direct", capabilities: [`${service.endpoint}:ingress`] });
  const session = await connect({ servers: [space.url], credentials: { kind: "static", text } });
  space.defer(() => session.close());
  const args = { ...service.application.invocations[0], payload: "" };
  const call = session.endpoints.call(service.endpoint, "serving-invoke", args);
  await expect(call).rejects.toThrow("only from its configured service");
});

test("a saved port is reused, and replaced if it is taken", async () => {
  const start = () => space.parts.startGateway({ portFile: join(space.state, "port") });
  const [first, second] = [await start(), await start()];
  expect(second.port).not.toBe(first.port);
  await second.close();
  expect((await start()).port).toBe(second.port);
});

test("responses match the OpenAPI document", async () => {
  const { caller } = service;
  const { schemas } = openApiDocument().components;
  const responses = {
    Discovery: await http(url + DISCOVERY),
    Receipt: await caller.settle(caller.sign(5, "a")),
    RefusalBody: await caller.settle(caller.sign(5, "b")),
    OperationStatus: await read(caller, { kind: "status", operation: 5 }),
  };
  for (const [name, response] of Object.entries(responses)) {
    const validate = new Ajv2020().compile(schemas[name] ?? {});
    expect([name, validate(response), validate({})]).toEqual([name, true, false]);
  }
});
