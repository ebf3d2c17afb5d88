/** The auth service's startup checks and settings. */
import type { NatsConnection } from "@nats-io/transport-node";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { decideAdmission } from "../../services/auth/edge/admission.ts";
import { assertClocksAgree, loadConnectionLimits } from "../../services/auth/preconditions.ts";
import { leaderLast } from "../../shared/core/broker/storage/reads.ts";
import { createWriter } from "../../shared/core/broker/storage/write.ts";
import { jsApi, kvKey } from "../../shared/core/contract/broker-subjects.ts";
import { bucketStream, spaceNames } from "../../shared/core/contract/names.ts";
import { connId } from "../../shared/core/contract/principals.ts";
import { SPACE_KEY } from "../../shared/messaging/contract/channel-config.ts";
import { type ConnectionLimits, SpaceSettings } from "../../shared/core/contract/space-settings.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { jsonObject } from "../../shared/core/keys/nats-jwt.ts";
import { bearerOf, memoryAuth } from "../support/identity/memory-auth.ts";
import { failure } from "../support/refusal.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { LONG_TIMEOUT } from "../support/broker/request-timeout.ts";

const { channels } = spaceNames("main").bucket;
const [stream, subject] = [bucketStream(channels), kvKey(channels, SPACE_KEY)];
let space: TestSpace;
let nc: NatsConnection;
let settings: SpaceSettings;

beforeAll(async () => {
  space = await startSpace({ auth: "user" });
  nc = await space.store();
  settings = SpaceSettings.parse(await stored());
});
afterAll(() => space.stop());

async function stored(): Promise<unknown> {
  const entry = await leaderLast(nc, stream, subject);
  return entry === undefined ? undefined : JSON.parse(new TextDecoder().decode(entry.data));
}

async function write(row: unknown): Promise<void> {
  const before = await leaderLast(nc, stream, subject);
  const data = new TextEncoder().encode(JSON.stringify(row));
  const writer = createWriter({ nc });
  await (before === undefined ? writer.create(stream, subject, data) : writer.cas(stream, subject, data, before.seq));
}

const place = (signal = new AbortController().signal) => ({ space: "main", signal, waiting: () => undefined });
const withLimits = (agent: ConnectionLimits): SpaceSettings => ({ ...settings, limits: { agent } });

describe("the clock", () => {
  test("reports excessive skew from the broker in either direction", async () => {
    const off = (seconds: number) => assertClocksAgree(nc, "main", () => Date.now() + seconds * 1000);
    for (const seconds of [0, 5, -30]) expect(await off(seconds)).toBeUndefined();
    expect((await failure(off(300))).message).toMatch(/(?:299|300|301) s ahead of the broker's/);
    expect((await failure(off(-300))).message).toMatch(/(?:299|300|301) s behind the broker's/);
  });
});

describe("connection limits", () => {
  test("follow the settings row at the next poll", async () => {
    const limits = await loadConnectionLimits(nc, place());
    expect(limits.agent()).toEqual(settings.limits.agent);
    await write(withLimits({ subs: 7, payload: 1000 }));
    expect(limits.agent()).toEqual(settings.limits.agent);
    await limits.refresh();
    expect(limits.agent()).toEqual({ subs: 7, payload: 1000 });
    expect((await loadConnectionLimits(nc, place())).agent()).toEqual({ subs: 7, payload: 1000 });
  });

  test("an unreadable row is reported and ignored", async () => {
    await write(withLimits({ subs: 9, payload: 900 }));
    const limits = await loadConnectionLimits(nc, place());
    for (const row of [{ ...settings, limits: {} }, "text", { ...settings, v: 2 }]) {
      await write(row);
      expect(await failure(limits.refresh())).toMatchObject({ code: "failed-precondition" });
      expect(await failure(loadConnectionLimits(nc, place()))).toMatchObject({ code: "failed-precondition" });
    }
    expect(limits.agent()).toEqual({ subs: 9, payload: 900 });
    await write(settings);
    await limits.refresh();
    expect(limits.agent()).toEqual(settings.limits.agent);
  });

  test("waits for missing settings until cancelled", async () => {
    await nc.request(jsApi.streamPurge(stream), JSON.stringify({ filter: subject }), LONG_TIMEOUT);
    expect(await stored()).toBeUndefined();
    const stopping = new AbortController();
    const givenUp = failure(loadConnectionLimits(nc, place(stopping.signal)));
    const waiting = loadConnectionLimits(nc, place());
    stopping.abort();
    expect(await givenUp).toMatchObject({ code: "unavailable" });
    await write(settings);
    expect((await waiting).agent()).toEqual(settings.limits.agent);
  });

  test("each JWT carries the current limits", async () => {
    const service = memoryAuth();
    const account = newKey("account");
    let agent: ConnectionLimits = { subs: 11, payload: 1100 };
    const { bearer, uid } = await bearerOf(service, "alice");
    const admitted = async (): Promise<unknown> => {
      const verdict = await decideAdmission(
        {
          userKey: newKey("user").publicKey,
          server: { id: "N", name: "test", host: "127.0.0.1" },
          options: { auth_token: bearer, name: connId(uid, "n".repeat(26)) },
          client: { host: "127.0.0.1" },
          expires: 0,
          encryptionKey: undefined,
        },
        {
          space: service.space,
          bearer: { issuer: service.issuer, audience: service.audience, keys: [service.signer] },
          front: { account: account.publicKey, signer: account },
          connection: () => agent,
          limits: service.limits,
          authority: service.authority,
          now: () => service.clock.now,
          answerMs: 60_000,
        },
      );
      const jwt = verdict.kind === "allow" ? verdict.userJwt : "";
      return jsonObject(jwt.split(".")[1] ?? "")?.["nats"];
    };
    expect(await admitted()).toMatchObject({ subs: 11, payload: 1100 });
    agent = { subs: 12, payload: 1200 };
    expect(await admitted()).toMatchObject({ subs: 12, payload: 1200 });
  });
});
