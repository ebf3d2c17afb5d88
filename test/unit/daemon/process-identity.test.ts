import { expect, onTestFinished, test, vi } from "vitest";
import { startFromPs } from "../../../shared/daemon/process-identity.ts";

test("the start time that macOS uses does not depend on the time zone", () => {
  onTestFinished(() => void vi.unstubAllEnvs());
  const [east, west] = ["JST-9", "PST8"].map((zone) => {
    vi.stubEnv("TZ", zone);
    return Date.parse(`${startFromPs(process.pid)} UTC`);
  });
  // On Linux, ps derives it from the boot time, which can move by a second.
  expect(Math.abs(Number(east) - Number(west))).toBeLessThanOrEqual(1000);
});
