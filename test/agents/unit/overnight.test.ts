/** Reset times of usage limits, and the inhibitor that keeps the machine awake. */
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { SleepInhibitor, inhibitorCommand, needsMachineAwake } from "../../../services/manager/host/keep-awake.ts";
import { claudeResetTime, resetTimeOf } from "../../../services/manager/runner/drivers/reset-time.ts";
import {
  explainError,
  isQuotaEnd,
  refusesImages,
  uncountedThoughts,
} from "../../../services/manager/runner/drivers/vendors.ts";
import { readIfThere } from "../../../shared/core/files.ts";
import { directoryWith } from "../support/program-directory.ts";

const HOUR_MS = 3_600_000;
const NOW = new Date(2026, 11, 29, 10, 0).getTime();

test.each([
  ["Your quota will reset after 3h12m5s.", NOW + 11_525_000],
  ["Individual quota reached. Resets in 39m46.3s.", NOW + 2_387_000],
  ["You've hit your usage limit. Try again at 9:29 PM.", new Date(2026, 11, 29, 21, 30).getTime()],
  ["You've hit your usage limit. Try again at 12:05 PM.", new Date(2026, 11, 29, 12, 6).getTime()],
  ["Usage limit. Upgrade or try again at Jan 2nd, 2027 12:59 AM.", new Date(2027, 0, 2, 1, 0).getTime()],
  ["Quota exhausted: It will reset at 01-03 09:25:00 UTC. Or switch the API key.", Date.UTC(2027, 0, 3, 9, 25)],
  ["You have reached your usage limits. You will regain access on 2027-01-01 at 00:00 UTC.", Date.UTC(2027, 0, 1)],
  // A time that has passed or is implausible must not stop the retries.
  ["You've hit your usage limit. Try again at 9:29 AM.", undefined],
  ["Your quota will reset after 0s.", undefined],
  ["Your quota will reset after 500ms.", undefined],
  ["Your quota will reset after 9000h.", undefined],
  ["The quota will reset at 12-01 09:25:00 UTC.", undefined],
  ["The quota will reset at 13-45 09:25:00 UTC.", undefined],
  ["You've hit your usage limit. Try again later.", undefined],
])("the reset time in: %s", (message, expected) => {
  expect([isQuotaEnd(explainError({ message })), resetTimeOf(message, NOW)]).toEqual([true, expected]);
});

test("Claude Code's reset time holds from a rejection until its next event", () => {
  const { receive, get } = claudeResetTime();
  const after = (message: object) => {
    receive({ message });
    return get();
  };
  const event = (status: string) => ({ type: "rate_limit_event", rate_limit_info: { status, resetsAt: 5 } });
  const messages = [event("allowed_warning"), event("rejected"), { type: "result" }, event("allowed")];
  expect(messages.map(after)).toEqual([undefined, 5000, 5000, undefined]);
});

test("only Gemini CLI's thinking tokens are added, and only while its total lacks them", () => {
  const usage = { inputTokens: 10, outputTokens: 5, thoughtTokens: 100 };
  const added = (preset, totalTokens: number) =>
    uncountedThoughts(preset, { stopReason: "end_turn", usage: { ...usage, totalTokens } });
  expect([added("gemini", 15), added("gemini", 115), added("codex", 15)]).toEqual([100, 0, 0]);
});

test.each([
  ["Invalid request: The current model does not support image input", true],
  ["400 Invalid content type. image_url is only supported by certain models.", true],
  ["404 No endpoints found that support image input", true],
  ["400 image exceeds 5 MB maximum", false],
])("whether %s refuses images: %s", (message, expected) => {
  expect(refusesImages({ message })).toBe(expected);
});

test("the machine stays awake for work and for a night's wait, but not for a person or a week", () => {
  const waits = (hours: number) =>
    ({ state: "paused", usageLimit: { resetsAt: Date.now() + hours * HOUR_MS } }) as const;
  const agents = [{ state: "working" }, waits(5), waits(100), { state: "waiting" }, { state: "idle" }] as const;
  expect(agents.map(needsMachineAwake)).toEqual([true, true, false, false, false]);
});

test("systemd-inhibit is used only where systemd runs", () => {
  const env = { PATH: directoryWith("systemd-inhibit") };
  expect(inhibitorCommand(env, true)).toEqual(expect.arrayContaining(["--what=idle:sleep", "cat"]));
  expect(inhibitorCommand(env, false)).toBeUndefined();
});

test("the inhibitor lasts through a short gap, and one that fails is reported once", async () => {
  const file = join(directoryWith(), "events");
  const log = { warn: vi.fn<() => void>() };
  const closing = new AbortController();
  onTestFinished(() => closing.abort());
  const open = (script: string) => new SleepInhibitor(["sh", "-c", script, file], closing.signal, log);
  const inhibitor = open('echo start >> "$0"; cat; echo end >> "$0"');
  for (const [isBusy, seconds] of [
    [false, 0],
    [true, 5],
    [false, 10],
    [true, 15],
    [false, 60],
  ] as const)
    inhibitor.update(isBusy, seconds * 1000);
  await expect.poll(() => readIfThere(file)).toBe("start\nend\n");

  const denied = open('echo tried >> "$0"; echo Access denied >&2');
  denied.update(true, 0);
  await expect.poll(() => log.warn.mock.calls).toMatchObject([[expect.any(String), { output: "Access denied" }]]);
  denied.update(true, 5000);
  expect([readIfThere(file), log.warn.mock.calls.length]).toEqual(["start\nend\ntried\n", 1]);
});
