/** Responses to internal errors refer to the log, so the log must contain the cause. */
import { expect, test } from "vitest";
import { edgeSettings } from "../../../services/auth/edge-settings.ts";
import { chatTelemetry } from "../../../services/auth/telemetry/chat.ts";
import { createLogLimiter } from "../../../shared/daemon/process/rate-limited-log.ts";
import { authConfig } from "../../../services/auth/config.ts";
import { createHealth } from "../../../shared/daemon/process/health.ts";
import { createLog } from "../../../shared/daemon/process/log.ts";
import { createMetrics } from "../../../shared/daemon/process/metrics.ts";
import { ChatSessionPath } from "../../../shared/identity/contract/chat-sessions.ts";
import { ListenerKind } from "../../../shared/endpoints/contract/wire/views.ts";

/** Uses the default log level. */
function made(linesPerMinute = 10) {
  const lines: string[] = [];
  const metrics = createMetrics({ daemon: "auth", processMetrics: false });
  const { values } = authConfig.read({ env: { COTAL_AUTH_DEV_ISSUER: "true" } });
  const log = createLog({
    service: "auth",
    level: values.logLevel,
    destination: { write: (line: string) => void lines.push(line) },
  });
  const some = () => createLogLimiter(linesPerMinute, () => 0);
  const sparing = { refusals: some(), faults: some() };
  const context = { values, metrics, log, health: createHealth() };
  return {
    metrics,
    said: () => lines.map((line) => JSON.parse(line) as Record<string, unknown>),
    edge: edgeSettings(context as unknown as Parameters<typeof edgeSettings>[0], sparing)("main"),
    chat: chatTelemetry(context, sparing.faults)("main"),
  };
}

const event = { result: "internal", principal: "u_x.alice", milliseconds: 1 };
const cause = new TypeError("a fault of ours");

test("logs the cause of a failed exchange, but not rejections or successes", () => {
  const { edge, said } = made();
  edge.onExchange({ ...event, result: "ok", listener: ListenerKind.Public });
  edge.onExchange({ ...event, result: "permission-denied", listener: ListenerKind.Public });
  expect(said()).toEqual([]);
  edge.onExchange({ ...event, listener: ListenerKind.Public, cause });
  expect(said()).toEqual([expect.objectContaining({ level: "warn", space: "main", listener: "public" })]);
  expect(JSON.stringify(said())).toContain("a fault of ours");
});

test("counts an exchange under the label listener", async () => {
  const { edge, metrics } = made();
  edge.onExchange({ ...event, result: "ok", listener: ListenerKind.Public });
  expect(await metrics.text()).toContain('exchanges_total{space="main",listener="public",result="ok"} 1');
});

test("logs the cause of a failed chat session request", () => {
  const { chat, said } = made();
  chat.onChat({ ...event, result: "ok", route: ChatSessionPath.Open });
  expect(said()).toEqual([]);
  chat.onChat({ ...event, route: ChatSessionPath.Open, cause });
  expect(said()).toEqual([expect.objectContaining({ level: "warn", space: "main", route: ChatSessionPath.Open })]);
  expect(JSON.stringify(said())).toContain("a fault of ours");
});

test("a flood of rejections does not hide an internal error", () => {
  const { edge, said } = made(3);
  const denied = { kind: "denied", reason: "bad-bearer", line: "no", milliseconds: 1 } as const;
  for (let n = 0; n < 50; n += 1) {
    edge.onCallout({ ...denied, cause: undefined });
    edge.onResponse({ route: "/exchange", status: 503 });
  }
  edge.onCallout({ ...denied, reason: "internal", cause });
  edge.onResponse({ route: "/exchange", status: 500, cause });
  edge.onExchange({ ...event, listener: ListenerKind.Public, cause });
  expect(
    said()
      .slice(3)
      .map(({ msg }) => msg),
  ).toEqual(["denied", "HTTP request failed", "Token exchange failed"]);
});

test("rate-limits error logs", () => {
  const { edge, chat, said } = made(3);
  for (let n = 0; n < 50; n += 1) {
    edge.onExchange({ ...event, listener: ListenerKind.Loopback, cause });
    chat.onChat({ ...event, route: ChatSessionPath.Retire, cause });
  }
  expect(said()).toHaveLength(3);
});
