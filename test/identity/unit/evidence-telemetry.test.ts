/** Health checks and metrics for evidence pruning. */
import { expect, test } from "vitest";
import { evidenceTelemetry } from "../../../services/auth/telemetry/evidence.ts";
import { createHealth } from "../../../shared/daemon/process/health.ts";
import { createLog } from "../../../shared/daemon/process/log.ts";
import { createMetrics } from "../../../shared/daemon/process/metrics.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";

function made() {
  const lines: string[] = [];
  const health = createHealth();
  const metrics = createMetrics({ daemon: "auth", processMetrics: false });
  const log = createLog({
    service: "auth",
    level: "info",
    destination: { write: (line: string) => void lines.push(line) },
  });
  return { lines, health, metrics, ofSpace: evidenceTelemetry({ health, metrics, log }) };
}

const cause = new CotalError(ErrorCode.FailedPrecondition, "the evidence row natkey.UX is corrupt", {
  next: "find out who wrote it",
});

test("W131L.12 a fence fails a check with the row and remedy until the space is reopened", () => {
  const { lines, health, ofSpace } = made();
  const { onFence } = ofSpace("main");
  expect(health.report()).toMatchObject({ status: "ok", checks: [] });
  onFence(cause);
  expect(health.report()).toMatchObject({
    status: "failing",
    checks: [
      { name: "plane:main", ok: false, detail: expect.stringContaining("natkey.UX") as string, next: cause.next },
    ],
  });
  const said = lines.map((line) => JSON.parse(line) as Record<string, unknown>);
  expect(said).toEqual([expect.objectContaining({ level: "error", space: "main" })]);
  expect(lines.join("")).toContain("natkey.UX");
  ofSpace("other").onFence(cause);
  ofSpace("main");
  expect(health.report().checks.map(({ name }) => name)).toEqual(["plane:other"]);
});

test("W131L.12 counts scanned and removed rows, service rows separately, and reports the oldest age", async () => {
  const { metrics, ofSpace } = made();
  const { onPrune } = ofSpace("main");
  onPrune({ kind: "batch", seen: 256, pruned: 200 });
  onPrune({ kind: "batch", seen: 10, pruned: 1 });
  onPrune({ kind: "scan-finished", service: 3, oldestExpiredSeconds: 75 });
  const text = await metrics.text();
  expect(text).toContain('cotal_auth_evidence_seen_total{space="main"} 266');
  expect(text).toContain('cotal_auth_evidence_pruned_total{space="main"} 201');
  expect(text).toContain('cotal_auth_evidence_service_rows{space="main"} 3');
  expect(text).toContain('cotal_auth_evidence_oldest_expired_seconds{space="main"} 75');
  onPrune({ kind: "stopped" });
  const after = await metrics.text();
  expect(after).toContain("evidence_seen_total{");
  expect(after).not.toContain("evidence_service_rows{");
});
