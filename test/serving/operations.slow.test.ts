/** Admission, outcomes and recovery, through a gateway, a processor and an application on a real broker. */
import { createHash, generateKeyPairSync } from "node:crypto";
import { afterAll, beforeAll, expect, test } from "vitest";
import { ServiceState } from "../../services/serving/processor/state.ts";
import { leaderGet } from "../../shared/core/broker/storage/reads.ts";
import { dotForm } from "../../shared/core/contract/principals.ts";
import { encode } from "../../shared/serving/contract/codec.ts";
import { PolicyAnswer } from "../../shared/serving/contract/commands.ts";
import { parseInput } from "../../services/serving/processor/inputs.ts";
import { servingKey } from "../../shared/serving/rows/keys.ts";
import { type Command, SignedSend } from "../../shared/serving/rows/records.ts";
import { ServingClient } from "../../shared/serving/index.ts";
import { publicKeyHex, signSend } from "../../shared/serving/client/signing.ts";
import {
  type GatewaySpace,
  type TestService,
  atAnyRevision,
  createService,
  startGatewaySpace,
} from "./support/gateway-space.ts";
import { until } from "../support/until.ts";

let space: GatewaySpace;
beforeAll(async () => void (space = await startGatewaySpace()));
afterAll(() => space.stop());

const untilPending = ({ slots }: TestService, count: number) =>
  until(`${count} operations are pending`, async () => (await slots())?.length === count);

async function rejectionOf({ configuration }: TestService, principal: number, input: number) {
  const read = () => space.parts.store.read(configuration.service, servingKey.rejection(principal, input));
  await until("the input is rejected", async () => (await read()) !== undefined);
  return (await read())?.value;
}

test("S.09 S.14 S.21 a receipt names only the stage reached, and the signed bytes are stored unchanged", async () => {
  const service = await createService(space, "stages");
  const { caller, application } = service;
  const { nc, stream } = space.parts.store;
  await service.stopProcessor();
  const signed = caller.sign(1, "hold");
  const accepted = await caller.offer(signed);
  const input = Number(accepted["input"]);
  expect(accepted).toEqual({ code: 202, stage: "ingress_accepted", input });
  expect((await leaderGet(nc, stream, input))?.data).toEqual(encode(SignedSend, signed));

  service.startProcessor();
  await untilPending(service, 1);
  const diagnostic = { code: "serving.operation_admitted", outcome: "pending", actions: ["inspect", "cancel_wait"] };
  const pending = { correlation: input, destination: "unconfirmed", diagnostic };
  expect(await caller.offer(signed)).toMatchObject({ code: 202, stage: "service_admitted", input, status: pending });

  const phases: string[] = [];
  for await (const { phase } of caller.client.follow(1)) {
    phases.push(phase);
    application.release();
  }
  expect(phases).toEqual(["pending", "completed"]);
  expect(await caller.offer(signed)).toMatchObject({
    code: 200,
    stage: "completed",
    input,
    status: { result: "686f6c64" },
  });
  expect(application.invocations).toMatchObject([
    { caller: dotForm(caller.who), service: "stages", operation: 1, revision: 1 },
  ]);
  // A waiting request is answered from the processor's announcement, which must agree with the stored record.
  expect((await caller.client.send(2, "x")).status).toEqual(atAnyRevision(await caller.client.status(2)));
});

test("S.05 S.16 S.17 S.36 a hundred identical commands through two gateways admit one; other content conflicts, also after retirement", async () => {
  const { caller, application, admin, slots } = await createService(space, "duplicates");
  const urls = [space.gateway.url, (await space.parts.startGateway()).url];
  // Each sequence is sent four times, so there are both exact retries and new submissions.
  const answers = await Promise.all(
    Array.from({ length: 100 }, (_, n) => caller.settle(caller.sign(1, "a", {}, n % 25), urls[n % 2])),
  );
  const status = await caller.client.status(1);
  for (const answer of answers) expect(answer).toMatchObject({ stage: "completed", status: atAnyRevision(status) });
  expect(new Set(answers.map(({ input }) => input)).size).toBe(25);

  const conflict = {
    code: 409,
    reason: "operation_conflict",
    rejected: { diagnostic: { witness: { original: status.commitment } } },
  };
  expect(await caller.settle(caller.sign(1, "b"))).toMatchObject(conflict);
  expect(await caller.settle(caller.sign(1, "a", { revision: 99 }))).toMatchObject(conflict);
  expect(await caller.settle(caller.sign(2, "b", {}, 0))).toMatchObject({ reason: "sequence_conflict" });
  await caller.offer(caller.sign(3, "hold"));
  await admin("publish", { endpoint: "com.example.other", codec: 2 });
  await admin("retire");
  application.release();
  expect(await caller.settle(caller.sign(1, "b"))).toMatchObject(conflict);
  expect(await caller.settle(caller.sign(1, "a"))).toMatchObject(atAnyRevision({ status }));
  expect(await caller.settle(caller.sign(3, "hold"))).toMatchObject({
    stage: "completed",
    status: { bindingRevision: 1 },
  });
  expect(await caller.history(1)).toEqual(["pending", "completed"]);
  expect(application.invocations.map(({ operation }) => operation)).toEqual([1, 3]);
  expect(await slots()).toEqual([]);
});

test("S.01 S.02 S.03 only the administrator changes a binding, conditionally, and commands must fit it", async () => {
  const { caller, admin, endpoint, configuration } = await createService(space, "bindings");
  const reasonFor = async (changes: object) => (await caller.settle(caller.sign(1, "a", changes)))["reason"];
  expect(await reasonFor({ codec: 2 })).toBe("codec_mismatch");
  expect(await reasonFor({ deadline: 1 })).toBe("deadline_out_of_range");
  expect(await reasonFor({ deadline: Date.now() + 3_600_000 })).toBe("deadline_out_of_range");
  expect(await reasonFor({ revision: 2 })).toBe("revision_mismatch");
  await expect(admin("publish", { endpoint }, "local.other")).rejects.toThrow("unauthorized");
  await expect(admin("publish", { endpoint, expectedRevision: 0 })).rejects.toThrow("revision_mismatch");
  await expect(admin("policy", { caller: caller.who, expectedRevision: 0 })).rejects.toThrow("revision_mismatch");
  expect(await admin("publish", { endpoint, expectedRevision: 1, codec: 7 })).toMatchObject({
    revision: 2,
    ingress: configuration.ingress,
  });
  expect(await reasonFor({})).toBe("revision_mismatch");
  await admin("retire");
  expect(await reasonFor({ revision: 3, codec: 7 })).toBe("not_published");
  const first = await fetch(`${space.gateway.url}/serving/v1/discovery?name=bindings&revision=1`);
  expect(await first.json()).toMatchObject({ revision: 1, codec: 1, retired: false });
  expect(await caller.history(1)).toEqual([]);
});

test("S.03 S.07 S.31 S.32 limits refuse new work with evidence, and the client can try again later", async () => {
  const service = await createService(space, "limits");
  const { caller } = service;
  const small = await service.addCaller("small", { activeLimit: 1 });
  await small.offer(small.sign(1, "hold"));
  const second = small.sign(2, "a");
  const { rejected } = await small.settle(second);
  const commitment = createHash("sha256")
    .update("transit.serving.input.v1\0")
    .update(encode(SignedSend, second))
    .digest("hex");
  expect(rejected).toMatchObject({
    record: { reason: "quota_exceeded", family: "submit", subject: "2", generation: "1", commitment },
    diagnostic: { outcome: "input_rejected", evidence: "domain_status", witness: { count: 1, limit: 1 } },
  });
  const input = Number((rejected as { record: { input: string } }).record.input);
  await service.admin("policy", { caller: small.who, activeLimit: 5 });
  expect(await small.client.disposition(input)).toEqual(atAnyRevision(rejected));
  await expect(caller.client.disposition(input)).rejects.toThrow("unknown_input");
  await service.admin("policy", { caller: small.who, read: false });
  await expect(small.client.disposition(input)).rejects.toThrow("policy_denied");

  for (let id = 1; id <= 7; id += 1) await caller.offer(caller.sign(id, "hold"));
  await expect(caller.client.send(8, "ninth")).rejects.toThrow("service_busy");
  service.application.release();
  await untilPending(service, 0);
  expect(await caller.client.send(8, "ninth")).toMatchObject({ stage: "completed" });
});

test("S.08 full quotas refuse new commands, but not retries, reads or cancellations", async () => {
  const service = await createService(space, "quotas");
  const { caller } = service;
  // The binding and the policy are the first two inputs.
  const { url } = await space.parts.startGateway({ maxBacklog: 2, maxInputs: 4 });
  await service.stopProcessor();
  const first = caller.sign(1, "hold");
  for (const signed of [first, caller.sign(2, "hold"), first])
    expect(await caller.offer(signed, url)).toMatchObject({ code: 202 });
  expect(await caller.offer(caller.sign(3, "a"), url)).toMatchObject({ code: 429, reason: "backlog_full" });
  service.startProcessor();
  await untilPending(service, 2);
  expect(await caller.offer(caller.sign(3, "a"), url)).toMatchObject({ code: 507, reason: "storage_full" });
  const client = new ServingClient({ ...caller, urls: [url] });
  await client.cancel(1);
  expect(await caller.offer(first, url)).toMatchObject({ status: { phase: "cancelled" } });
  expect(await client.status(2)).toMatchObject({ phase: "pending" });
});

test("a full backlog accepts a limited number of cancellations for a pending operation", async () => {
  const service = await createService(space, "backlog");
  const { caller } = service;
  const { url } = await space.parts.startGateway({ maxBacklog: 1 });
  const cancel = async (operation: number): Promise<number> =>
    (await caller.offer(signSend(caller.profile, caller.key, { kind: "cancel", operation }), url)).code;
  await caller.offer(caller.sign(1, "hold"));
  await untilPending(service, 1);
  await service.stopProcessor();
  await caller.offer(caller.sign(2, "a"));
  expect(await cancel(9)).toBe(429);
  for (const code of [202, 202, 202, 202, 429]) expect(await cancel(1)).toBe(code);
  service.startProcessor();
  await untilPending(service, 0);
  expect(await caller.history(1)).toEqual(["pending", "cancelled"]);
});

test("one caller cannot use up a service's storage", async () => {
  const service = await createService(space, "reserve");
  const [busy, quiet] = [service.caller, await service.addCaller("quiet")];
  const { url } = await space.parts.startGateway({ maxInputs: 40 });
  const full = { code: 507, reason: "storage_full" };
  await service.stopProcessor();
  // The binding and the policies are three inputs, and two are reserved.
  for (let id = 1; id <= 35; id += 1) expect(await busy.offer(busy.sign(id, "a"), url)).toMatchObject({ code: 202 });
  expect(await busy.offer(busy.sign(36, "a"), url)).toMatchObject(full);
  expect(await quiet.offer(quiet.sign(1, "a"), url)).toMatchObject({ code: 202 });
  expect(await quiet.offer(quiet.sign(2, "a"), url)).toMatchObject(full);
});

test("S.22 S.23 S.24 S.25 S.28 S.33 S.34 S.35 each way of ending has its own outcome, which late replies do not change", async () => {
  const service = await createService(space, "outcomes");
  const { caller, application } = service;
  const { client } = caller;
  await client.send(1, "x".repeat(64));
  await client.send(2, "large");
  await client.send(3, "hold", { waitMs: 0 });
  await client.cancel(3);
  await until("the application learns of it", () => application.cancellations.length > 0);
  await expectTimeout(service, 4);
  await service.stopProcessor();
  service.startProcessor({ observeMs: 1e9, graceMs: 0 });
  await expectTimeout(service, 5);
  application.release();
  await client.cancel(1);

  const statuses = await Promise.all([1, 2, 3, 4, 5].map((id) => client.status(id)));
  expect(
    statuses.map(({ phase, diagnostic, replyBytes, resolution }) => [
      phase,
      diagnostic.code,
      diagnostic.outcome,
      replyBytes,
      resolution !== undefined,
    ]),
  ).toEqual([
    ["completed", "serving.reply_recorded", "completed", 64, true],
    ["failed", "serving.reply_too_large", "failed", 65, true],
    ["cancelled", "serving.wait_cancelled", "cancelled", undefined, true],
    ["timed_out", "serving.wait_timed_out", "closed_unknown", undefined, true],
    ["timed_out", "serving.wait_timed_out", "closed_unknown", undefined, false],
  ]);
  for (const status of statuses.slice(1)) {
    expect(status.diagnostic.actions).toEqual(["inspect"]);
    await expect(client.result(status.operation)).rejects.toMatchObject({
      status: 409,
      reason: "result_not_completed",
      evidence: atAnyRevision({ status }),
    });
  }
  await expect(client.cancel(9)).rejects.toThrow("unknown_operation");
  await service.admin("expire", { caller: caller.who, operation: 1 });
  await expect(client.result(1)).rejects.toMatchObject({ status: 410, reason: "expired" });
  await expect(client.send(1, "x".repeat(64))).rejects.toThrow("expired");
  expect(await service.slots()).toEqual([]);
});

/** On a busy machine a short deadline can pass before admission, so this tries longer ones. */
async function expectTimeout({ caller }: TestService, id: number): Promise<void> {
  for (let ms = 200; ; ms *= 2) {
    const answer = await caller.settle(caller.sign(id, "hold", { deadline: Date.now() + ms }));
    if (answer["reason"] === "deadline_out_of_range") continue;
    return expect(answer).toMatchObject({ code: 200, stage: "service_admitted" });
  }
}

test("S.01 S.19 S.20 S.24 malformed, unauthorised, stray and late inputs leave evidence and change nothing", async () => {
  const service = await createService(space, "stray");
  const { caller, configuration } = service;
  const { store } = space.parts;
  const { principal } = caller.profile;
  await caller.offer(caller.sign(1, "hold"));
  await untilPending(service, 1);
  const { target, correlation, deadline } = await caller.client.status(1);
  const reply = { kind: "reply", principal, operation: 1, correlation, replyBytes: 1, result: "ff" } as const;
  const timeout = { kind: "timeout", principal, operation: 1, correlation, observedAt: deadline } as const;
  const internal = async (from: number, command: Command) =>
    (await rejectionOf(service, from, await store.append(configuration.service, from, command)))?.reason;
  const external = async (sequence: number, frame: Uint8Array) => {
    const { seq } = await store.createOnce(store.subjects.input(configuration.service, { principal, sequence }), frame);
    return rejectionOf(service, principal, seq);
  };
  expect(await external(1, Buffer.from("SV1?"))).toMatchObject({ reason: "malformed", cause: "unknown_tag" });
  expect(await external(2, encode(SignedSend, signSend(caller.profile, caller.key, reply)))).toMatchObject({
    reason: "unauthorized",
  });
  expect(await internal(principal, reply)).toBe("wait_mismatch");
  expect(await internal(target, { ...reply, correlation: 1 })).toBe("wait_mismatch");
  expect(await internal(target, timeout)).toBe("unauthorized");
  expect(await internal(configuration.observer, { ...timeout, observedAt: 1 })).toBe("wait_mismatch");
  service.application.release();
  await untilPending(service, 0);
  expect(await internal(configuration.observer, timeout)).toBe("wait_closed");
  expect(await internal(target, reply)).toBe("wait_closed");
  expect(await caller.history(1)).toEqual(["pending", "completed"]);
});

test("S.06 S.10 a policy change takes effect in input order", async () => {
  const service = await createService(space, "order");
  const { caller, configuration } = service;
  const { principal } = caller.profile;
  const { store } = space.parts;
  await service.stopProcessor();
  const policy = await store.read(configuration.service, servingKey.policy(principal));
  await caller.offer(caller.sign(1, "hold"));
  const change = { ...policy?.value, kind: "policy", principal, expectedRevision: 1, command: false } as Command;
  await store.append(configuration.service, configuration.administrator, change);
  const { input } = await caller.offer(caller.sign(2, "a"));
  service.startProcessor();
  expect(await rejectionOf(service, principal, Number(input))).toMatchObject({
    reason: "policy_denied",
    witness: { revision: 2, command: false },
  });
  expect(await caller.client.status(1)).toMatchObject({ policyRevision: 1 });
});

test("S.18 S.30 a processor that is out of date or cannot read a record commits nothing", async () => {
  const { caller, configuration, stopProcessor, startProcessor } = await createService(space, "fenced");
  const { store } = space.parts;
  const { principal } = caller.profile;
  const stale = await ServiceState.load(store, configuration);
  await caller.client.send(9, "a");
  const input = parseInput(1e6, { principal, sequence: 1 }, encode(SignedSend, caller.sign(2, "b")));
  await expect(stale.commit([input], 0)).rejects.toMatchObject({ code: "conflict" });
  expect(await caller.history(2)).toEqual([]);

  await stopProcessor();
  await store.createOnce(
    store.subjects.record(configuration.service, servingKey.operation(principal, 3)),
    Buffer.from("failed"),
  );
  const signed = caller.sign(3, "c");
  await caller.offer(signed);
  expect(await startProcessor().ended).toMatchObject({ reason: "invalid_evidence" });
  expect(await caller.offer(signed)).toMatchObject({ stage: "ingress_accepted" });
  await expect(caller.client.status(3)).rejects.toMatchObject({ status: 500, reason: "invalid_evidence" });
});

test("S.13 S.17 clients that share a journal send the same bytes, and recover them with a new key", async () => {
  const { caller, admin } = await createService(space, "journal");
  const [receipt, other] = await Promise.all(
    [caller.client, new ServingClient(caller)].map((client) => client.send(1, "a")),
  );
  expect(other).toEqual(atAnyRevision(receipt));
  await expect(caller.client.send(1, "b")).rejects.toThrow("operation_conflict");

  const key = generateKeyPairSync("ed25519").privateKey;
  const { profile } = PolicyAnswer.parse(await admin("policy", { caller: caller.who, publicKey: publicKeyHex(key) }));
  await expect(caller.client.send(2, "b")).rejects.toThrow("stale_epoch");
  await expect(caller.client.result(1)).rejects.toThrow("stale_epoch");
  const client = new ServingClient({ ...caller, profile, key });
  expect(await client.send(1, "a")).toEqual(atAnyRevision(receipt));
  expect(await client.send(2, "b")).toMatchObject({ stage: "completed" });
  expect(await client.recover()).toEqual([]);
});
