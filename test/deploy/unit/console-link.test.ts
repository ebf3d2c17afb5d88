import { afterEach, expect, test, vi } from "vitest";
import { consoleLink } from "../../../cli/webhooks/notify/console-link.ts";

afterEach(() => vi.unstubAllEnvs());

test.each([
  ["true", "http://127.0.0.1:7680", "http://127.0.0.1:7680/approvals"],
  ["false", "http://127.0.0.1:7680", null],
  ["false", "https://console.example.com", "https://console.example.com/approvals"],
])("with the development issuer %s and the console at %s, a notification links to %s", (devIssuer, url, link) => {
  vi.stubEnv("COTAL_DEPLOYMENT", "compose");
  vi.stubEnv("COTAL_AUTH_DEV_ISSUER", devIssuer);
  vi.stubEnv("COTAL_CONSOLE_URL", url);
  expect(consoleLink({ state: "/nonexistent", space: "main" }, "/approvals")).toBe(link);
});
