import { expect, onTestFinished, test, vi } from "vitest";
import { createHandledReporter } from "../../../shared/messaging/client/inbox/handled-reporter.ts";

test("a heartbeat sends a pending report, and does not postpone the first one after an idle period", () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const reports = [];
  const nc = { isClosed: () => false, isDraining: () => false, publish: (_, body) => reports.push(JSON.parse(body)) };
  const { add, flush: heartbeat } = createHandledReporter(nc, "handled", { watch: () => undefined });
  heartbeat();
  add("first");
  vi.advanceTimersByTime(300);
  expect(reports).toEqual([["first"]]);

  add("second");
  vi.advanceTimersByTime(2000);
  expect(reports).toHaveLength(1);
  heartbeat();
  expect(reports).toEqual([["first"], ["second"]]);

  add("without a heartbeat");
  vi.advanceTimersByTime(2010);
  expect(reports.at(-1)).toEqual(["without a heartbeat"]);
});
