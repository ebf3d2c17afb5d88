/** What a real runner leaves of its state when it is stopped or killed. */
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { execaNode } from "execa";
import { afterAll, beforeAll, expect, test } from "vitest";
import { readOptional } from "../../../services/manager/runner/files.ts";
import { readJournaled } from "../../../services/manager/runner/journal/journal.ts";
import { openStore } from "../../../services/manager/runner/store.ts";
import type { Session } from "../../../shared/sdk/index.ts";
import { scratchDirectory } from "../../upgrade/release.ts";
import { OWNER, type Runners, type TestAgent, runnersOf } from "../../support/agents/runners.ts";
import { savedState } from "../../support/agents/saved-state.ts";
import { take } from "../../support/spaces/sessions.ts";
import { type TestSpace, startSpace } from "../../support/spaces/space.ts";
import { until } from "../../support/until.ts";

let space: TestSpace;
let runners: Runners;
let person: Session;

beforeAll(async () => {
  space = await startSpace();
  runners = runnersOf(space);
  person = await space.sessions.minted({ owner: OWNER, actor: "cli", publish: [">"] });
});
afterAll(async () => {
  await runners.stopAll();
  await space.stop();
});

const hasJournal = ({ dir }: TestAgent): boolean => existsSync(join(dir, "turns.journal"));

/** Its snapshot is large, so that no timer compacts the journal during the test. */
async function pausedAgentWithMessage(name: string): Promise<TestAgent> {
  const agent = await runners.start(name);
  await agent.runner.stop();
  const store = openStore(agent.dir);
  store.state.handledPosts = ["x".repeat(500_000)];
  store.compact();
  await agent.restart();
  await agent.runner.call("pause", { reason: "lunch" });
  const { id } = await person.dm(agent.id, "still open");
  await until("the runner has the message", () => savedState(agent).includes(id));
  expect(readOptional(join(agent.dir, "turns.journal"))).toContain("still open");
  expect(readOptional(join(agent.dir, "turns.json"))).not.toContain("still open");
  return agent;
}

async function expectAnswerAfterRestart(agent: TestAgent): Promise<void> {
  await agent.restart();
  expect(agent.runner.status().reason).toBe("lunch");
  await agent.runner.call("resume", {});
  const turn = await agent.nextTurn();
  expect(turn.text).toContain("still open");
  turn.end("done");
  expect(await take(person, 1)).toMatchObject([{ text: "done" }]);
}

test("a runner that is stopped leaves its whole state in the snapshot", async () => {
  const agent = await pausedAgentWithMessage("stopped");
  // No manager is there to compact the journal.
  agent.runner.release();
  process.kill(agent.runner.identity.pid, "SIGTERM");
  await until("the journal is gone", () => !hasJournal(agent));
  await until("the runner has stopped", () => agent.log().includes("Stopped"));

  expect(openStore(agent.dir).state).toMatchObject({ paused: "lunch", unread: [{ message: { text: "still open" } }] });
});

test("a killed runner's journal is compacted by its manager, and the next runner continues", async () => {
  const agent = await pausedAgentWithMessage("killed");
  process.kill(agent.runner.identity.pid, "SIGKILL");
  await agent.runner.exited;

  expect(hasJournal(agent)).toBe(false);
  expect(readOptional(join(agent.dir, "turns.json"))).toContain("still open");
  await expectAnswerAfterRestart(agent);
});

test("a process that is killed while it saves and compacts loses no save that has returned", async () => {
  const dir = scratchDirectory();
  const program = join(import.meta.dirname, "saving-process.ts");
  for (let round = 0; round < 5; round += 1) {
    const child = execaNode(program, [dir], { reject: false });
    await once(child.stdout, "data");
    child.kill("SIGKILL");
    const returned = Number((await child).stdout.split("\n").at(-1));

    const { count, latest } = readJournaled(dir) as { count: number; latest: string[] };
    expect([returned, returned + 1]).toContain(count);
    expect(latest.map(Number)).toEqual([count - 2, count - 1, count]);
  }
});
