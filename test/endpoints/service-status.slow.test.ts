/** An instance's status from report to listing, and the doctor finding for other protocol versions. */
import { randomBytes } from "node:crypto";
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { verifyConsumer } from "../../shared/core/broker/streams/ensure.ts";
import { kvKey } from "../../shared/core/contract/broker-subjects.ts";
import { spaceNames } from "../../shared/core/contract/names.ts";
import { generateLifecycleUid } from "../../shared/core/contract/principals.ts";
import { CheckAnswer } from "../../shared/spaces/contract/provisioner-shapes.ts";
import { statusSubject } from "../../shared/endpoints/contract/wire/status-rail.ts";
import { daemonCredential, freshHolder } from "../support/identity/holders.ts";
import { createProber } from "../support/broker/probe.ts";
import { failure } from "../support/refusal.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { until } from "../support/until.ts";
import { LONG_TIMEOUT } from "../support/broker/request-timeout.ts";
import { EndpointsAnswer } from "../../shared/endpoints/contract/registry.ts";
import { recordWriterConsumer } from "../../services/provisioner/endpoints/consumers.ts";
import type { Minted } from "../support/spaces/clients.ts";

const ENDPOINT = "com.example.echo";
const OWNER = `u_${"e".repeat(26)}`;
const names = spaceNames("main");
let space: TestSpace;
let store: NatsConnection;
let alice: Minted;

beforeAll(async () => {
  space = await startSpace();
  store = await space.store();
  alice = await space.mint({ actor: "alice", subscribe: ["general"] });
});
afterAll(() => space.stop());

const put = async (key: string, value: object): Promise<number> =>
  (await store.request(kvKey(names.bucket.records, key), JSON.stringify(value), LONG_TIMEOUT)).json<{
    seq: number;
  }>().seq;

/** A newly registered instance: a spec and the status "starting". */
async function registered(epoch: number, v = 2, id = generateLifecycleUid(randomBytes)) {
  const key = `svc.com_example_echo.${id}`;
  const revision = await put(`${key}.spec`, { endpoint: ENDPOINT, owner: OWNER, clusterDigests: [], protocol: { v } });
  await put(`${key}.status`, { epoch, state: "starting", observedSpecRevision: revision });
  return { id, revision };
}

/** Connects with one incarnation's serve credential. */
async function process(instanceId: string, epoch: number): Promise<NatsConnection> {
  const scope = {
    ...freshHolder(OWNER, `svc_${instanceId}`),
    space: "main",
    endpoint: ENDPOINT,
    instanceId,
    epoch,
    commands: ["say"],
  };
  return space.connect(await daemonCredential(space, "service", "front", scope));
}

const listed = async (id: string) => {
  const answer = EndpointsAnswer.parse(await space.call("endpoints", {}, { as: alice }));
  return answer.endpoints.find(({ instanceId }) => instanceId === id);
};
const shows = (id: string, state: string) =>
  until(`the listing says ${state}`, async () => (await listed(id))?.state === state);

describe("the status of an instance", () => {
  test("PA.08 PA.09 a reported status is listed and keeps the registration revision", async () => {
    const { id, revision } = await registered(3);
    expect(await listed(id)).toMatchObject({ epoch: 3, state: "starting", registrationRevision: revision });
    const nc = await process(id, 3);
    const subject = statusSubject("main", { endpoint: ENDPOINT, instanceId: id, epoch: 3 });
    for (const state of ["ready", "draining", "ready"]) {
      nc.publish(subject, JSON.stringify({ state, observedSpecRevision: revision }));
    }
    await shows(id, "ready");
    nc.publish(subject, JSON.stringify({ state: "stopped", observedSpecRevision: revision }));
    await shows(id, "stopped");
    expect(await listed(id)).toMatchObject({ epoch: 3, owner: OWNER, registrationRevision: revision });
  });

  test("PA.09 cannot report for another epoch, instance or record kind", async () => {
    const { id, revision } = await registered(5);
    const other = await registered(5);
    const prober = createProber(await process(id, 4));
    const at = (instanceId: string, epoch: number) => statusSubject("main", { endpoint: ENDPOINT, instanceId, epoch });
    const data = JSON.stringify({ state: "forged", observedSpecRevision: revision });
    const refused = [at(id, 5), at(other.id, 4), at(other.id, 5)].map(
      (subject) => ({ op: "pub", subject, data }) as const,
    );
    expect(await prober.refused(refused)).toEqual(refused);
    // It can still publish, but is ignored after the takeover.
    expect(await prober.refused([{ op: "pub", subject: at(id, 4), data }])).toEqual([]);
    const now = await process(id, 5);
    now.publish(at(id, 5), JSON.stringify({ state: "ready", observedSpecRevision: revision }));
    await shows(id, "ready");
    expect(await listed(other.id)).toMatchObject({ state: "starting" });
  });

  test("PD.09 the provisioner has made the one durable, under its own credential", async () => {
    expect(await verifyConsumer(store, recordWriterConsumer("main"))).toEqual([]);
  });

  test("PA.09 the latest status is stored after a crash and restart", async () => {
    const { id, revision } = await registered(1);
    const nc = await process(id, 1);
    const subject = statusSubject("main", { endpoint: ENDPOINT, instanceId: id, epoch: 1 });
    const say = (state: string) => nc.publish(subject, JSON.stringify({ state, observedSpecRevision: revision }));
    for (let n = 0; n < 300; n += 1) say(`s${n}`);
    await nc.flush();
    await space.provisioner.kill("SIGKILL");
    say("last");
    await nc.flush();
    await space.provisioner.restart();
    await shows(id, "last");
    expect(await listed(id)).toMatchObject({ epoch: 1, registrationRevision: revision });
  });
});

describe("the caller view", () => {
  const NAME = "com.example.view";
  const askedBy = (as: Minted, endpoint: string, { view }: Minted) => {
    const { principal, uid } = view;
    return space.call("caller-view", { endpoint, caller: { ...principal, uid } }, { as });
  };

  /** Writes only the governance head, which is all that a mint needs. */
  const governed = (endpoint: string) =>
    put(`govern.${endpoint.replaceAll(".", "_")}`, {
      v: 1,
      endpoint,
      bindings: [],
      clusters: [],
      commands: [{ command: "say" }],
      registration: {
        opId: "op1",
        instanceId: generateLifecycleUid(randomBytes),
        specDigest: `sha256:${"0".repeat(64)}`,
      },
    });

  test("PA.10 requires the serve capability and ownership of the endpoint", async () => {
    const service = await space.mint({ actor: "service", capabilities: ["serve"] });
    await governed(NAME);
    await governed("com.example.more");
    const friend = await space.mint({ actor: "friend", owner: "others", capabilities: [NAME, "com.example.more"] });
    const { owner } = service.view.principal;
    const spec = { endpoint: NAME, owner, clusterDigests: [], protocol: { v: 2 } };
    await put(`svc.com_example_view.${generateLifecycleUid(randomBytes)}.spec`, spec);
    expect(await askedBy(service, NAME, friend)).toEqual({ capabilities: [NAME] });
    expect(await askedBy(service, NAME, alice)).toEqual({ capabilities: [] });
    await registered(1);
    expect(await failure(askedBy(service, ENDPOINT, friend))).toMatchObject({ code: "permission-denied" });
    for (const as of [friend, alice]) {
      expect(await failure(askedBy(as, NAME, friend))).toMatchObject({
        code: "permission-denied",
        message: expect.stringMatching(/needs the capability serve/) as string,
      });
    }
  });
});

describe("other protocol versions", () => {
  const found = async () => {
    const { findings } = CheckAnswer.parse(await space.call("check", {}));
    return findings.filter(({ check }) => check === "protocol");
  };

  test("W11.03 PA.03 a check names each such instance with its version, until it has stopped", async () => {
    expect(await found()).toEqual([]);
    const newer = await registered(1, 3);
    const older = await registered(1, 1);
    const seen = await found();
    expect(seen.map(({ message }) => message).toSorted()).toEqual(
      [
        `instance ${newer.id} of ${ENDPOINT} uses protocol version 3, but callers support 2`,
        `instance ${older.id} of ${ENDPOINT} uses protocol version 1, but callers support 2`,
      ].toSorted(),
    );
    expect(seen.every(({ next }) => next !== "")).toBe(true);
    for (const { id, revision } of [newer, older]) {
      const nc = await process(id, 1);
      const subject = statusSubject("main", { endpoint: ENDPOINT, instanceId: id, epoch: 1 });
      nc.publish(subject, JSON.stringify({ state: "stopped", observedSpecRevision: revision }));
      await shows(id, "stopped");
    }
    expect(await found()).toEqual([]);
  });
});
