/** An overloaded auth service reads a login request long after the broker sent it. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { PERMISSION_VIOLATION_MESSAGE } from "../../shared/daemon/process/permission-telemetry.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { stopProcess } from "../support/faults/stopped.ts";
import { startAuthService } from "../support/identity/auth-service.ts";
import { startSpace } from "../support/spaces/space.ts";
import { deniedWith } from "./support/raw-connect.ts";

/** Longer than the service accepts a request, so that it then reads requests of every age that it accepts. */
const FROZEN_MS = 14_000;
const LOGIN_EVERY_MS = 250;

test("answers to old login requests are not reported as a missing permission", async () => {
  // The delivery service would disconnect the frozen process.
  const space = await startSpace({ auth: "user", delivery: false });
  onTestFinished(() => space.stop());
  const healthPort = await freePort();
  const auth = await startAuthService(space, { waitMs: 60_000, env: { COTAL_HEALTH_PORT: String(healthPort) } });
  const signedIn = await auth.signIn("alice");

  const logins: Promise<string>[] = [];
  stopProcess(auth.pid());
  try {
    for (let waited = 0; waited < FROZEN_MS; waited += LOGIN_EVERY_MS) {
      logins.push(deniedWith(space.broker.port, { jwt: signedIn.sentinel, auth_token: "a.b.c" }));
      await sleep(LOGIN_EVERY_MS);
    }
  } finally {
    process.kill(auth.pid(), "SIGCONT");
  }
  await Promise.all(logins);

  // This login is answered after the others.
  const connection = await auth.connect(signedIn);
  expect(connection.isUp()).toBe(true);
  await connection.close();
  // Some requests were too old and others were answered, so the oldest answered one was near the limit.
  const metrics = await (await fetch(`http://127.0.0.1:${healthPort}/metrics`)).text();
  expect(metrics).toMatch(/^cotal_auth_connects_total\{.*result="expired".*\} [1-9]/m);
  const answered = Number(/^cotal_auth_connect_duration_seconds_count\S* (\d+)/m.exec(metrics)?.[1]);
  expect(answered).toBeGreaterThan(logins.length / 4);
  await auth.stop();
  expect(auth.log()).not.toContain(PERMISSION_VIOLATION_MESSAGE);
});
