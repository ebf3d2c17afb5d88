/** Metrics of the election of a space's primary auth process. */
import { expect, test } from "vitest";
import { claimTelemetry } from "../../../services/auth/telemetry/claim.ts";
import { createHealth } from "../../../shared/daemon/process/health.ts";
import { createLog } from "../../../shared/daemon/process/log.ts";
import { createMetrics } from "../../../shared/daemon/process/metrics.ts";

test("cotal_auth_is_primary is 1 only while this is the primary", async () => {
  const metrics = createMetrics({ daemon: "auth", processMetrics: false });
  const log = createLog({ service: "auth", level: "info", destination: { write: () => undefined } });
  const context = { metrics, log, health: createHealth() };
  const onElection = claimTelemetry(context as Parameters<typeof claimTelemetry>[0])("main");
  expect(await metrics.text()).toContain('cotal_auth_is_primary{space="main"} 0');
  onElection({ kind: "held", generation: 1 });
  expect(await metrics.text()).toContain('cotal_auth_is_primary{space="main"} 1');
  onElection({ kind: "let-go" });
  expect(await metrics.text()).toContain('cotal_auth_is_primary{space="main"} 0');
});
