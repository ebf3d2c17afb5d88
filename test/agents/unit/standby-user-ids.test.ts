/** Real user ids need root, so this test has the directory of reservations, and a stand-in for the runner. */
import { mkdtempSync, rmSync, symlinkSync, unlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Agent } from "../../../services/manager/host/agent.ts";
import { AutomaticStandby } from "../../../services/manager/host/run-agents/automatic-standby.ts";
import { Slots } from "../../../services/manager/host/slots.ts";
import { isOnStandby, occupantOf } from "../../../services/manager/host/standby.ts";
import { freeUserSlots } from "../../../services/manager/host/users.ts";

test("while over half of the user ids are taken, a waiting run keeps its slot, but a failed one does not", async () => {
  const homes = mkdtempSync(join(tmpdir(), "cotal-homes-"));
  const closing = new AbortController();
  onTestFinished(() => {
    closing.abort();
    rmSync(homes, { recursive: true });
  });
  for (let id = 20_000; id <= 20_500; id += 1) symlinkSync("/agent-of-another-space", join(homes, `${id}.agent`));
  const context = {
    capacity: 2,
    closing: closing.signal,
    log: { ...console, info: () => undefined },
    files: { directoryOf: () => homes, write: () => undefined },
    users: { countFree: () => freeUserSlots(homes).length },
    agentWorktrees: { isWorking: () => false },
    state: { runState: async (run: string) => ({ own: run, forks: "ended" }) },
    unread: async () => ({ version: "" }),
  };
  const idleAgent = (run: "waiting" | "ended", idleMinutes: number): Agent => {
    const agent = new Agent(context, { uids: [run], goal: { args: { run } }, persona: {}, hasBeenReady: true });
    agent.process = {
      isReady: true,
      runner: { status: () => ({ state: "idle" }), call: async () => ({ quietPosts: 0 }) },
    };
    agent.activeAt -= idleMinutes * 60_000;
    return agent;
  };
  // The run that has been idle for longer is checked first.
  const agents = [idleAgent("waiting", 10), idleAgent("ended", 5)];
  const slots = new Slots({ ...context, data: homes, occupants: () => agents.map(occupantOf) });
  new AutomaticStandby(context, { slots, all: () => agents }).start();

  const onStandby = () => agents.map(({ record }) => isOnStandby(record));
  await expect.poll(onStandby).toEqual([false, true]);
  unlinkSync(join(homes, "20000.agent"));
  await expect.poll(onStandby).toEqual([true, true]);
});
