/**
 * The primary fails with its server while a standby waits. A cluster counts a crashed server for minutes, and a
 * frozen one for as long as it is a JetStream peer.
 */
import { setTimeout as sleep } from "node:timers/promises";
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

/** Peers forget a server 150 to 240 s after its last message (nats-server 2.14). */
const FORGOTTEN_MS = 240_000;
const PATIENT_MS = 60_000;

const holds = (auth: AuthService) => logCounter(auth, BECAME_PRIMARY);
const untold = (auth: AuthService) => logCounter(auth, HOLDER_LIVENESS_UNKNOWN);

/** The primary on the third server holds the claim; the one on the first waits for it. */
async function heldFarAway(): Promise<AuthService> {
  const far = await space.authAt(2);
  const heldSoFar = holds(far)();
  await space.auth.kill("SIGKILL");
  await waitForIncrease(holds(far), heldSoFar);
  await space.auth.restart();
  return far;
}

test("PI.01 the standby takes over only after a frozen server resumes", async () => {
  const { auth } = space;
  const far = await heldFarAway();
  const before = await primaryRow(space);
  const [heldSoFar, untoldSoFar] = [holds(auth)(), untold(auth)()];
  space.brokers[2].freeze();
  try {
    process.kill(far.pid(), "SIGKILL");
    await waitForIncrease(untold(auth), untoldSoFar);
    // Outlast the peers' timeout. The JetStream group never forgets it.
    await sleep(FORGOTTEN_MS + 20_000);
    expect(holds(auth)()).toBe(heldSoFar);
    expect(await primaryRow(space)).toEqual(before);
    expect(auth.log()).toContain("cluster's JetStream group has 3 servers, but 2 responded");
  } finally {
    space.brokers[2].thaw();
  }
  await far.kill("SIGKILL");
  await waitForIncrease(holds(auth), heldSoFar);
  expect((await primaryRow(space)).generation).toBeGreaterThan(before.generation);
}, 600_000);

test("PI.01 the standby takes over once the cluster stops counting a crashed server", async () => {
  const { auth } = space;
  const far = await heldFarAway();
  const before = await primaryRow(space);
  const [heldSoFar, untoldSoFar] = [holds(auth)(), untold(auth)()];
  for (const pid of [far.pid(), space.brokers[2].pid()]) process.kill(pid, "SIGKILL");
  await Promise.all([far.kill("SIGKILL"), space.brokers[2].ended()]);
  await waitForIncrease(untold(auth), untoldSoFar);
  await space.brokers[2].restart();
  const began = performance.now();
  await waitForIncrease(holds(auth), heldSoFar, FORGOTTEN_MS + PATIENT_MS);
  console.info(`taken over ${Math.round((performance.now() - began) / 1000)} s after the server was back`);
  expect((await primaryRow(space)).generation).toBeGreaterThan(before.generation);
}, 600_000);
