import { expect, test } from "vitest";
import { mostUrgentDetail } from "../../../../coding/cli/plan/text.ts";
import type { AgentInfo } from "../../../../shared/agents/contract/manager-shapes.ts";

const IDLE = { state: "idle", detail: "permissions: ask is not enforced" };
const WORKING = { state: "working", detail: "a tool call has run for an hour" };

test.each([
  [{ state: "paused", detail: "usage limit reached" }, IDLE],
  [{ state: "restarting", detail: "the program cannot start" }, WORKING],
  [{ state: "idle", queuedSince: 1, detail: "waiting for a slot" }, WORKING],
  [WORKING, IDLE],
  [IDLE, { state: "working" }],
] as [AgentInfo, AgentInfo][])("a task shows the detail of %j before that of %j", (shown, other) => {
  expect(mostUrgentDetail([shown, other])).toBe(shown.detail);
  expect(mostUrgentDetail([other, shown])).toBe(shown.detail);
});
