import { afterEach, expect, test, vi } from "vitest";
import { consoleLink } from "../../../cli/webhooks/notify/console-link.ts";

afterEach(() => vi.unstubAllEnvs());

test.each([
  ["true", "http://127.0.0.1:7680", true],
  ["false", "http://127.0.0.1:7680", false],
  ["false", "https://console.example.com", true],
])("with the development issuer %s and the console at %s, a link is reachable: %s", (devIssuer, url, isReachable) => {
  vi.stubEnv("COTAL_DEPLOYMENT", "compose");
  vi.stubEnv("COTAL_AUTH_DEV_ISSUER", devIssuer);
  vi.stubEnv("COTAL_CONSOLE_URL", url);
  const link = consoleLink({ state: "/nonexistent", space: "main" }, "/approvals");
  expect(link).toEqual({ url: `${url}/approvals`, isReachable });
});
