/**
 * The primary dies with its server in a three-node cluster, so no server can confirm that it disconnected. Slower
 * cases are in primary-crashes.long.test.ts.
 */
import { afterAll, beforeAll, expect, test } from "vitest";
import type { AuthService } from "../support/identity/auth-service.ts";
import {
  BECAME_PRIMARY,
  HOLDER_LIVENESS_UNKNOWN,
  waitForIncrease,
  primaryRow,
  logCounter,
} from "./support/primary-observer.ts";
import { type UserCluster, startUserCluster } from "../support/spaces/cluster-auth.ts";

let space: UserCluster;
beforeAll(async () => {
  space = await startUserCluster();
}, 240_000);
afterAll(() => space?.stop(), 60_000);

const holds = (auth: AuthService) => logCounter(auth, BECAME_PRIMARY);

test("PI.01 takeover waits until the holder's server restarts", async () => {
  const { auth } = space;
  const [, , far] = space.brokers;
  const gone = await space.authAt(2);
  await auth.kill("SIGKILL");
  await waitForIncrease(holds(gone), 0);
  const before = await primaryRow(space);
  process.kill(gone.pid(), "SIGKILL");
  process.kill(far.pid(), "SIGTERM");
  await gone.kill("SIGKILL");
  await far.ended();
  const heldSoFar = holds(auth)();
  await auth.restart();
  // Of three servers two answer: it may be on the third.
  await waitForIncrease(logCounter(auth, HOLDER_LIVENESS_UNKNOWN), 0);
  await waitForIncrease(logCounter(auth, "but 2 responded"), 0);
  expect(await primaryRow(space)).toEqual(before);
  expect(holds(auth)()).toBe(heldSoFar);
  await far.restart();
  await waitForIncrease(holds(auth), heldSoFar);
  expect((await primaryRow(space)).generation).toBe(before.generation + 1);
}, 300_000);

test("PI.01 a new holder takes over after a full cluster restart", async () => {
  const { auth, brokers } = space;
  const before = await primaryRow(space);
  expect(before.state).toBe("held");
  const heldSoFar = holds(auth)();
  for (const pid of [auth.pid(), ...brokers.map((broker) => broker.pid())]) process.kill(pid, "SIGKILL");
  await Promise.all([auth.kill("SIGKILL"), ...brokers.map((broker) => broker.ended())]);
  await Promise.all(brokers.map((broker) => broker.restart()));
  await auth.restart();
  await waitForIncrease(holds(auth), heldSoFar);
  expect((await primaryRow(space)).generation).toBeGreaterThan(before.generation);
}, 300_000);

test("PI.01 no process becomes the primary through a server without JetStream", async () => {
  const { auth } = space;
  const heldSoFar = holds(auth)();
  const beside = await space.startExtraAuth();
  await auth.kill("SIGKILL");
  await waitForIncrease(logCounter(beside, "does not belong to the JetStream group of its cluster"), 0);
  expect(holds(beside)()).toBe(0);
  // The claim is still available through a JetStream server.
  await auth.restart();
  await waitForIncrease(holds(auth), heldSoFar);
}, 300_000);
