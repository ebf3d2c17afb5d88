/** Manager scenarios that run with a few agents in the slow tests, and at full size in the long tests. */
import { readdirSync } from "node:fs";
import { expect } from "vitest";
import { launcherPaths } from "../../../shared/local/state-folder.ts";
import { mapConcurrent } from "../../../shared/core/async/map-concurrent.ts";
import { consumerNames } from "../../../shared/core/broker/consumers/list.ts";
import { spaceNames } from "../../../shared/core/contract/names.ts";
import { processesUsing } from "../../support/programs/cli.ts";
import { type ManagedSpace, collect, sigkill, untilAgent } from "../../support/spaces/managed-space.ts";
import { connectStoreObserver } from "../../support/spaces/store-observer.ts";
import { until } from "../../support/until.ts";

const names = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, n) => `${prefix}${n}`);

/** Kills the manager and waits until the launcher's replacement answers. */
export async function killManager({ pid: pidOf, agents }: ManagedSpace): Promise<void> {
  const pid = pidOf("manager");
  sigkill(pid);
  await until(
    "a new manager answers",
    async () => ![0, pid].includes(pidOf("manager")) && agents.list().then(() => true, String),
    80_000,
  );
}

export async function expectAdoptionAfterKill(space: ManagedSpace, count: number): Promise<void> {
  const { agents } = space;
  const before = await mapConcurrent(names("adopted", count), 2, (name) => agents.spawn({ persona: "helper", name }));
  await killManager(space);
  for (const { name, uid, pid, runnerPid, manager } of before) {
    expect(pid).toBeGreaterThan(0);
    expect(await untilAgent(agents, name, { state: "idle" })).toMatchObject({
      uid,
      pid,
      runnerPid,
      manager,
      restarts: 0,
    });
    expect(await agents.turn({ agent: { name }, prompt: "carry on" })).toMatchObject({ status: "done" });
  }
  await mapConcurrent(before, 8, (agent) => agents.despawn(agent));
}

/** Asserts that no agent has a process, file or consumer. `prefix` begins the names of the agents that were spawned. */
export async function expectNothingLeft({ state, url, agents }: ManagedSpace, prefix: string): Promise<void> {
  const data = launcherPaths(state).managed("main");
  expect((await agents.list()).agents).toEqual([]);
  expect(readdirSync(data, { recursive: true, encoding: "utf8" }).toSorted()).toEqual([
    "agents",
    "data-version",
    "ended.json",
    "instance",
    "lock",
  ]);
  await expect.poll(() => processesUsing(data)).toEqual([]);
  const store = await connectStoreObserver(state, url);
  const consumers = async (): Promise<string[]> => {
    const { dm, dlv } = spaceNames("main");
    return (await Promise.all([dm, dlv].map((stream) => collect(consumerNames(store.nc, stream))))).flat();
  };
  try {
    expect((await consumers()).filter((name) => name.includes("-cli-")).length).toBeGreaterThan(0);
    await expect
      .poll(async () => (await consumers()).filter((name) => name.includes(`-${prefix}`)), {
        timeout: 80_000,
        interval: 300,
      })
      .toEqual([]);
  } finally {
    await store.close();
  }
}

export async function expectNoLeaks(space: ManagedSpace, count: number): Promise<void> {
  const { agents } = space;
  await mapConcurrent(names("brief", count), 4, async (name) =>
    agents.despawn(await agents.spawn({ persona: "helper", name })),
  );
  await expectNothingLeft(space, "brief");
}

/** Asserts that the runner processes are exactly those of the listed agents. */
export async function expectOnlyListedRunners({ root, agents }: ManagedSpace): Promise<void> {
  const listed = (await agents.list()).agents.map(({ runnerPid }) => runnerPid);
  const running = processesUsing(root).filter((line) => line.includes("runner/main"));
  expect(new Set(running.map((line) => Number.parseInt(line, 10)))).toEqual(new Set(listed));
}
