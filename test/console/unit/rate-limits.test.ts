/** The console's rate limits. */
import { expect, onTestFinished, test } from "vitest";
import { consoleConfig } from "../../../console/server/config.ts";
import { createRateLimiter } from "../../../console/server/rate-limits.ts";
import { startConsole } from "../../../console/server/server.ts";

test("each actor and each address has its own limit, which refills", () => {
  let now = 0;
  const limit = createRateLimiter({ actorRate: 2, addressRate: 1 }, () => now);
  const waitOf = (actor: string | undefined, address: string): number => {
    let wait = Number.NaN;
    try {
      limit({ actor, address }, (seconds) => (wait = seconds));
      return 0;
    } catch {
      return wait;
    }
  };
  expect(["a", "a", "b"].map((address) => waitOf(undefined, address))).toEqual([0, 60, 0]);
  expect(["ann", "ann", "ann", "bob"].map((actor) => waitOf(actor, "a"))).toEqual([0, 0, 30, 0]);
  now = 30_000;
  expect(waitOf("ann", "a")).toBe(0);
});

test("a request over the limit gets 429 with Retry-After, and the health route still answers", async () => {
  const env = { COTAL_SERVERS: "nats://broker.invalid:4222", COTAL_CONSOLE_PORT: "0", COTAL_CONSOLE_ADDRESS_RATE: "1" };
  const { url, close } = await startConsole(consoleConfig.read({ env }).values, new Map());
  onTestFinished(close);
  const post = () => fetch(`${url}/api/signInOptions`, { method: "POST", headers: { origin: url } });
  expect((await post()).status).toBe(200);
  const refused = await post();
  expect([refused.status, await refused.json()]).toMatchObject([429, { code: "resource-exhausted" }]);
  expect(Number(refused.headers.get("retry-after"))).toBeGreaterThan(0);
  expect((await fetch(`${url}/livez`)).status).toBe(200);
});
