/** The rules that keep hooks from looping, and which senders count. */
import { appendFileSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { summarise } from "../../../cli/mcp/hook/inbox.ts";
import { countsText } from "../../../cli/mcp/hook/notice.ts";
import { MAX_STREAK, QUIET_MS, claimReminder, recordPrompt } from "../../../cli/mcp/hook/reminders.ts";

function newLog(): string {
  const directory = mkdtempSync(join(tmpdir(), "cotal-reminders-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return join(directory, "session.log");
}

const dm = (key, from = "me.peer") => ({ key: String(key), kind: "dm", from, count: 1 });
const exchange = (log: string, from?: string) =>
  Array.from({ length: MAX_STREAK + 2 }, (_, turn) => claimReminder(log, "wake", [dm(turn, from)], turn));

test("an ignored message wakes the model once and continues one turn, even across prompts and a damaged line", () => {
  const log = newLog();
  const claims = (...events) => events.map((event) => claimReminder(log, event, [dm(1)]));
  expect(claims("wake", "wake")).toEqual(["due", "none"]);
  appendFileSync(log, '\n{"id":');
  expect(claims("stop", "stop")).toEqual(["due", "none"]);
  recordPrompt(log);
  expect(claims("stop", "wake")).toEqual(["none", "none"]);
  expect(claimReminder(log, "stop", [dm(1), dm(2)])).toBe("due");
  expect(claimReminder(log, "wake", [dm(1), dm(2)])).toBe("none");
});

test("an exchange with another agent ends, while other senders still get through", () => {
  const log = newLog();
  expect(exchange(log)).toEqual([...Array(MAX_STREAK - 1).fill("due"), "last", "none", "none"]);
  expect(claimReminder(log, "wake", [dm("other", "me.other")], 100)).toBe("due");
  const later = 2 * QUIET_MS;
  expect(claimReminder(log, "stop", [dm(MAX_STREAK)], later)).toBe("none");
  expect(claimReminder(log, "wake", [dm("new")], later)).toBe("due");
});

test("the user's prompt resets the limit, and a person has none", () => {
  const log = newLog();
  exchange(log);
  recordPrompt(log);
  expect(claimReminder(log, "wake", [dm("new")], 100)).toBe("due");
  expect(new Set(exchange(newLog(), "me.cli"))).toEqual(new Set(["due"]));
});

test.each([
  [undefined, "1 direct message, 2 role requests, 1 channel post", ["own"]],
  [["cli"], "2 role requests", []],
  [["them.*"], "1 direct message, 2 role requests", ["foreign"]],
  [["*"], "2 direct messages, 2 role requests, 1 channel post", ["own", "foreign", "role"]],
])("with acceptFrom %j, it reports %s", (acceptFrom, text, addressed) => {
  const post = { ...dm("post"), kind: "post" };
  const messages = [dm("own"), dm("foreign", "them.cli"), post, { key: "role", kind: "request", count: 2 }];
  const reports = [messages, [post]].map((list) => ({ owner: "me", messages: list, isPartial: false }));
  const summary = summarise(reports, acceptFrom);
  expect(countsText(summary)).toBe(text);
  expect(summary.addressed.map(({ key }) => key)).toEqual(addressed);
});
