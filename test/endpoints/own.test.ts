/** A generic endpoint client calls the real provisioner with an agent's credential. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { builtinContract } from "../../shared/profiles/builtin-contracts.ts";
import { failure } from "../support/refusal.ts";
import type { Sessions, TestSession } from "../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../support/spaces/space.ts";
import { until } from "../support/until.ts";

let space: TestSpace;
let sessions: Sessions;
let session: TestSession;
beforeAll(async () => {
  space = await startSpace();
  sessions = space.sessions;
  session = await sessions.minted({ actor: "alice" });
});
afterAll(() => space.stop());

test("PA.06: what is published verifies: every command of the provisioner resolves to the contract in the source", async () => {
  const { descriptor } = await session.endpoints.describe("provisioner");
  const { commands, clusterDigests } = builtinContract("provisioner");
  expect(descriptor.commands.map(({ name }) => name).toSorted()).toEqual([...commands.keys()].toSorted());
  expect(descriptor.clusters.map(({ digest }) => digest).toSorted()).toEqual(clusterDigests);
  for (const [name, { input, output, document }] of commands) {
    const resolved = await session.endpoints.resolve("provisioner", name);
    expect({ name, effect: resolved.command.effect }).toEqual({ name, effect: document.effect });
    expect([resolved.input.digest, resolved.output.digest]).toEqual([input.digest, output.digest]);
  }
});

test("W135.01 W132.12: a permitted call is answered by the registered instance", async () => {
  const [entry] = await session.endpoints.endpoints("provisioner");
  const { data, ...by } = await session.endpoints.call("provisioner", "space", {});
  expect(data).toMatchObject({ settings: { space: "main" } });
  expect(by).toEqual({ instanceId: entry?.instanceId, epoch: entry?.epoch });
  expect((await session.endpoints.resolve("provisioner", "space")).registrationRevision).toBe(
    entry?.registrationRevision,
  );
});

test("W135.02: the broker denies other calls, and the error names the subject", async () => {
  for (const verb of ["call", "cast"] as const) {
    expect(await failure(session.endpoints[verb]("provisioner", "limits-show", {}))).toMatchObject({
      code: "permission-denied",
      outcome: "not-executed",
      message: expect.stringContaining(".ep.one.provisioner.limits-show.") as string,
    });
  }
});

test("W134.01 W132.12: a client gets unavailable after a stop, then reaches the successor's epoch", async () => {
  const before = await session.endpoints.call("provisioner", "space", {});
  await space.provisioner.kill("SIGTERM");
  expect(await failure(session.endpoints.call("provisioner", "space", {}))).toMatchObject({
    code: "unavailable",
    outcome: "not-executed",
  });
  await space.provisioner.restart();
  const after = await session.endpoints.call("provisioner", "space", {}, { retry: true, bind: "described" });
  expect([after.instanceId, after.epoch]).not.toEqual([before.instanceId, before.epoch]);
  await until("it is in the registry", async () =>
    (await session.endpoints.endpoints("provisioner")).some(
      ({ instanceId, epoch, state }) => instanceId === after.instanceId && epoch === after.epoch && state === "ready",
    ),
  );
});
