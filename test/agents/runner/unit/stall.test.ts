/** When an agent's silence counts as a stall, and which tool calls count as work. */
import { expect, onTestFinished, test, vi } from "vitest";
import { collectUpdates } from "../../../../services/manager/runner/drivers/acp/updates.ts";
import { isWork } from "../../../../services/manager/runner/drivers/vendors.ts";
import { watchForStall } from "../../../../services/manager/runner/turns/watch-turn.ts";

const MINUTE = 60_000;

test("silence is reported and then stalls, but not during a tool call or an approval", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const transcript = { add: () => undefined, clean: (text) => text, redactValue: (value) => value };
  const updates = collectUpdates({ transcript, launch: { persona: {} } }, () => undefined);
  const events: string[] = [];
  let isWaiting = false;
  watchForStall(10 * MINUTE, {
    activity: updates.activity,
    isWaiting: () => isWaiting,
    warn: (text) => events.push(text ?? "cleared"),
    onStall: () => events.push("stalled"),
  });
  const after = (minutes: number) => {
    vi.advanceTimersByTime(minutes * MINUTE);
    return events.splice(0);
  };
  const warning = "it has been silent for over 5m, and will be interrupted at 10m";
  expect([after(4), after(5)]).toEqual([[], [warning]]);
  updates.add({ sessionUpdate: "agent_thought_chunk", content: { type: "text", text: "Hmm" } });
  expect(after(4)).toEqual(["cleared"]);
  updates.add({ sessionUpdate: "tool_call", toolCallId: "1", title: "make" });
  expect(after(20)).toEqual([]);
  updates.add({ sessionUpdate: "tool_call_update", toolCallId: "1", status: "completed" });
  updates.add({ sessionUpdate: "tool_call_update", toolCallId: "1", rawOutput: "late" });
  isWaiting = true;
  expect(after(20)).toEqual([]);
  isWaiting = false;
  expect([after(9), after(30)]).toEqual([[warning], ["cleared", "stalled"]]);
});

test.each([
  [{ kind: "edit", title: "Edit a.js" }, true],
  [{ kind: "other", title: "mcp__github__create_issue" }, true],
  [{ title: "cotal_invoke" }, true],
  [{ kind: "other", title: "mcp__cotal__cotal_dm" }, false],
  [{ kind: "execute", title: "Tool", rawInput: { server: "cotal", tool: "cotal_send" } }, false],
  [{ kind: "search", title: "Find tools", _meta: { claudeCode: { toolName: "ToolSearch" } } }, false],
  [{ kind: "think", title: "Plan" }, false],
])("whether %j is work: %s", (call, expected) => {
  expect(isWork(call)).toBe(expected);
});
