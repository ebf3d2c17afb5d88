/** A run's setup waits for a package registry, and a setup that the run's work broke can be repaired. */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { writeFiles } from "../../support/changes/repository.ts";
import { startRegistry } from "../support/registry.ts";
import { newServices } from "../support/services.ts";
import { newWorkspace, shell } from "../support/workspace-fixture.ts";

const RUN = { run: "run" };
const POLL = { timeout: 60_000 };
const USES_PACKAGE = { test: shell("node -e 'require(\"greeting\")'") };
const manifest = (dependencies: object): string => JSON.stringify({ name: "shop", dependencies });

async function openProject(commands: object, dependencies: object = { greeting: "1.0.0" }) {
  const registry = await startRegistry();
  const workspace = newWorkspace(commands, { "package.json": manifest(dependencies), ".npmrc": registry.npmrc });
  const waits = async () => (await workspace.operations.progress({ owner: "owner", ...RUN })).waits;
  const expectToWait = async <T>(step: Promise<T>): Promise<T> => {
    await expect
      .poll(waits, POLL)
      .toMatchObject([{ message: expect.stringMatching(/registry was unavailable.*E503$/) }]);
    registry.status = 200;
    return step;
  };
  return { ...workspace, registry, expectToWait };
}

test("an inferred setup waits for the registry before the base is tested", async () => {
  const { diff, expectToWait } = await openProject(USES_PACKAGE);
  const { evidence } = await expectToWait(diff("task", undefined, { ...RUN, check: "test" }));
  expect(evidence).toMatchObject({ setup: ["Ran npm install"], tests: { before: { output: "" } } });
  expect(evidence?.tests?.before.status).not.toMatch(/cannot-run|failed/);
});

test("a declared setup is torn down between its attempts", async () => {
  const services = newServices();
  services.inject("after-setup", "npm install");
  const { diff, expectToWait } = await openProject(services.commands);
  await expectToWait(diff("task", undefined, RUN));
  expect(services.names().join(" ")).toMatch(/^(setup teardown )+setup$/);
});

test("a dependency that the coder adds waits for the registry, instead of failing the tests", async () => {
  const { diff, worktrees, expectToWait } = await openProject(USES_PACKAGE, {});
  await diff("task", undefined, RUN);
  const [{ path }] = worktrees.records.ofRun("run");
  writeFiles(path, { "package.json": manifest({ greeting: "1.0.0" }) });
  const { evidence } = await expectToWait(diff("task", undefined, { ...RUN, check: "test" }));
  expect(evidence?.tests?.after?.status).toBe("passed");
});

test.each([
  ["a package that does not exist", 404, RUN],
  ["a call from outside a run", 503, {}],
])("%s does not wait", async (_, status, args) => {
  const { diff, registry } = await openProject(USES_PACKAGE);
  registry.status = status;
  const { evidence } = await diff("task", undefined, { ...args, check: "test" });
  expect(evidence?.tests?.before).toMatchObject({
    status: "cannot-run",
    output: expect.stringContaining(`E${status}`),
  });
});

test("tests that need nothing from the registry do not wait for it", async () => {
  const { diff } = await openProject({ test: ["true"] });
  const { evidence } = await diff("task", undefined, { ...RUN, check: "test" });
  expect(evidence?.setup).toEqual([expect.stringMatching(/^FAILED/)]);
});

test("work that breaks the setup of a torn-down worktree stops its commands, but can be repaired", async () => {
  const services = newServices();
  services.inject("before-setup", "test ! -e broken");
  const { diff, exec, worktrees } = newWorkspace(services.commands);
  await diff("task", undefined, RUN);
  const [{ path }] = worktrees.records.ofRun("run");
  writeFiles(path, { broken: "" });
  await diff("task", undefined, RUN);
  await worktrees.tools.teardowns.run(path);

  const step = { ...RUN, worktree: "task" };
  await expect(exec("test", step)).rejects.toThrow("the command setup exited with 1");
  const broken = await diff("task", "Break", { ...RUN, squash: true });
  expect(broken.evidence?.setup).toEqual([expect.stringMatching(/^FAILED/)]);
  rmSync(join(path, "broken"));
  const repaired = await diff("task", "Repair", { ...RUN, squash: true });
  expect(repaired.evidence?.setup).toEqual([expect.stringMatching(/^sh -c/)]);
  expect(await exec("test", step)).toMatchObject({ ok: true });
});
