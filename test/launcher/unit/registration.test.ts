/** `cotal up` waits for each daemon's registration, which the daemon reports at `/readyz`. */
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import type { StackEvent } from "../../../launcher/stack/events.ts";
import { servesSpace } from "../../../launcher/processes/readyz.ts";
import { waitForRegistration } from "../../../launcher/stack/registration.ts";
import { createHealth } from "../../../shared/daemon/process/health.ts";
import { addRegistrationCheck } from "../../../shared/daemon/registration-check.ts";

async function unregisteredDaemon() {
  const health = createHealth();
  health.check("loop:space:main").ok();
  const registration = addRegistrationCheck(health, "main");
  let polls = 0;
  const server = createServer((_, response) => {
    polls += 1;
    response.end(JSON.stringify(health.report()));
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  onTestFinished(() => void server.close());
  const { port } = server.address() as AddressInfo;
  const events: StackEvent[] = [];
  const { signal } = new AbortController();
  const wait = (space: string, timeoutMs: number) =>
    waitForRegistration(["delivery"], {
      space,
      healthPort: () => port,
      report: (e) => events.push(e),
      signal,
      timeoutMs,
    });
  return { health, registration, port, events, wait, polls: () => polls };
}

test("the wait ends only when the daemon has registered, although it is healthy before", async () => {
  const daemon = await unregisteredDaemon();
  expect(daemon.health.report().status).toBe("ok");
  expect(await servesSpace(daemon.port, "main")).toBe(false);
  let hasEnded = false;
  const waiting = daemon.wait("main", 60_000).then(() => (hasEnded = true));
  await expect.poll(daemon.polls).toBeGreaterThan(3);
  expect(hasEnded).toBe(false);
  daemon.registration.registered();
  await waiting;
  expect(daemon.events).toEqual([]);
  await expect.poll(() => servesSpace(daemon.port, "main")).toBe(true);
});

test("a daemon that does not register in time is named in a warning", async () => {
  const daemon = await unregisteredDaemon();
  await daemon.wait("main", 0);
  expect(daemon.events).toMatchObject([
    { kind: "warning", message: expect.stringContaining("delivery service has not registered in space main") },
  ]);
});

test("a daemon that does not serve the space is not waited for", async () => {
  const daemon = await unregisteredDaemon();
  await daemon.wait("other", 60_000);
  expect(daemon.events).toEqual([]);
});
