import { expect, onTestFinished, test, vi } from "vitest";
import { childEnv } from "../../../launcher/processes/child-env.ts";

test("daemons inherit the flood settings and strict mode, but not the CLI's", () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  const inherited = { COTAL_FLOOD_RESPONSE: "report", COTAL_AUTH_REQUEST_RATE: "50", COTAL_STRICT: "true" };
  for (const [name, value] of Object.entries({ ...inherited, COTAL_SERVER: "elsewhere" })) vi.stubEnv(name, value);
  expect(childEnv()).toMatchObject(inherited);
  expect(childEnv()).not.toHaveProperty("COTAL_SERVER");
});
