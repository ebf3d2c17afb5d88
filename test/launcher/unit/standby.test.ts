import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import type { StackEvent } from "../../../launcher/stack/events.ts";
import { endStandby, isOnStandby, standByIfNew, startWhenNeeded } from "../../../launcher/stack/standby.ts";
import { prepareState } from "../../../shared/local/state-folder.ts";

function newState() {
  const state = mkdtempSync(join(tmpdir(), "cotal-standby-"));
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(state, { recursive: true });
  });
  prepareState(state);
  standByIfNew(state);
  mkdirSync(join(state, "broker"));
  return state;
}

test.each<[string, (state: string) => unknown]>([
  ["a command has needed it", endStandby],
  ["the user has configured it", () => vi.stubEnv("COTAL_SERVING_PORT", "7580")],
])("the gateway is not on standby at the next start if %s", (_, change) => {
  const state = newState();
  expect(isOnStandby(state)).toBe(true);
  change(state);
  standByIfNew(state);
  expect(isOnStandby(state)).toBe(false);
});

test("the gateway starts when its standby ends, and a failed start is reported and repeated", async () => {
  const state = newState();
  const events: StackEvent[] = [];
  const start = vi.fn<() => Promise<void>>().mockRejectedValueOnce(new Error("no port")).mockResolvedValue();
  const onAttempt = vi.fn<() => void>();
  const { signal } = new AbortController();
  const started = startWhenNeeded({ state, signal, report: (event) => events.push(event) }, start, onAttempt);
  await new Promise(setImmediate);
  expect(start).not.toHaveBeenCalled();
  endStandby(state);
  await started;
  expect(onAttempt).toHaveBeenCalledTimes(2);
  expect(events).toMatchObject([{ kind: "warning" }]);
});
