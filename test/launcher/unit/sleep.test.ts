/** Which spaces the launcher opens and which sleep, with the broker and the daemons replaced. */
import { existsSync, mkdirSync, mkdtempSync, rmSync, utimesSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import type { OtherSpaces } from "../../../shared/local/stack-record.ts";
import { type SpaceActions, holdOtherSpaces } from "../../../launcher/stack/sleep.ts";
import { wakeListeners } from "../../../launcher/stack/wake-listener.ts";
import { SLEEP_AFTER_MS, recordUse } from "../../../shared/local/space-use.ts";
import { launcherPaths, prepareState, writeSavedSettings } from "../../../shared/local/state-folder.ts";
import { isClosed, markClosed } from "../../../shared/identity/keys/closed-spaces.ts";
import { trustPaths, writePrivate } from "../../../shared/identity/keys/folder.ts";

let state: string;
let stopping: AbortController;

beforeEach(() => {
  state = mkdtempSync(join(tmpdir(), "cotal-sleep-"));
  stopping = new AbortController();
  prepareState(state);
  writeSavedSettings(state, { v: 1, port: 4222, auth: "user" });
  addSpace("main");
});
afterEach(() => {
  stopping.abort();
  vi.unstubAllEnvs();
  rmSync(state, { recursive: true });
});

function addSpace(space: string, auth = "user"): void {
  mkdirSync(trustPaths(state).spaceTrust(space), { recursive: true });
  const file = join(trustPaths(state).provisioner(space), "space.json");
  writePrivate(file, JSON.stringify({ v: 1, front: "F", store: "S", auth }));
}

function addUnusedSpace(space: string, auth?: string): void {
  addSpace(space, auth);
  recordUse(state, space);
  const past = new Date(Date.now() - SLEEP_AFTER_MS - 1000);
  utimesSync(launcherPaths(state).used(space), past, past);
}

const isServed = (space: string): boolean => !isClosed("provisioner", trustPaths(state).provisioner("{space}"), space);

/** Stops the previous launcher. By default, no store has work. */
function startLauncher(findIdle: SpaceActions["findIdle"] = async (spaces) => [...spaces]) {
  stopping.abort();
  stopping = new AbortController();
  const seen = {
    examined: [] as string[],
    updated: [] as string[],
    listening: new Set<string>(),
    areDaemonsNeeded: true,
    record: undefined as OtherSpaces | undefined,
  };
  const becomeReady = holdOtherSpaces({ state, report: () => undefined, signal: stopping.signal }, "main", {
    findIdle: (spaces) => (seen.examined.push(...spaces), findIdle(spaces)),
    update: async (spaces) => void seen.updated.push(...spaces),
    untilClosed: async () => undefined,
    untilServed: async () => undefined,
    holdRequests: async (space) => void seen.listening.add(space),
    listenForClients: async (space) => void seen.listening.add(space),
    stopListening: (space) => void seen.listening.delete(space),
    publish: (spaces) => (seen.record = spaces),
    needDaemons: (areNeeded) => (seen.areDaemonsNeeded = areNeeded),
  });
  const expectSleeping = async (...sleeping: string[]): Promise<void> => {
    void becomeReady();
    await expect.poll(() => seen.record).toEqual({ sleeping, opening: [] });
    await expect.poll(() => [...seen.listening]).toEqual(sleeping);
  };
  return { seen, expectSleeping };
}

test("only the launcher's space opens first, and a space without a recorded use opens next", async () => {
  addSpace("earlier");
  const { seen, expectSleeping } = startLauncher();
  expect([isServed("main"), isServed("earlier"), seen.record?.opening]).toEqual([true, false, ["earlier"]]);
  await expectSleeping();
  expect([isServed("earlier"), seen.updated, seen.examined]).toEqual([true, ["earlier"], []]);
});

test("an unused space sleeps unless its store has work, and is not examined again at the next start", async () => {
  for (const space of ["busy", "idle", "main"]) addUnusedSpace(space);
  await startLauncher(async () => ["idle"]).expectSleeping("idle");
  expect(["busy", "idle", "main"].map(isServed)).toEqual([true, false, true]);

  const next = startLauncher(async () => []);
  await next.expectSleeping("idle");
  expect([next.seen.examined, next.seen.updated]).toEqual([["busy"], ["busy"]]);

  rmSync(launcherPaths(state).asleep("idle"));
  await startLauncher(async () => []).expectSleeping();
});

test("a use wakes a space after its credentials are updated, also if it was made while nothing ran", async () => {
  for (const space of ["a", "b"]) addUnusedSpace(space);
  const { seen, expectSleeping } = startLauncher();
  await expectSleeping("a", "b");
  recordUse(state, "a");
  await expect.poll(() => seen.record).toEqual({ sleeping: ["b"], opening: [] });
  expect([isServed("a"), existsSync(launcherPaths(state).asleep("a")), seen.updated]).toEqual([true, false, ["a"]]);

  stopping.abort();
  recordUse(state, "b");
  await startLauncher().expectSleeping();
  expect(isServed("b")).toBe(true);
});

test("the launcher stops listening for the clients of a space that has woken, or whose removal has begun", async () => {
  for (const space of ["removed", "sleeping", "used"]) addUnusedSpace(space);
  const { seen, expectSleeping } = startLauncher();
  await expectSleeping("removed", "sleeping", "used");
  rmSync(trustPaths(state).spaceTrust("removed"), { recursive: true });
  recordUse(state, "used");
  await expect.poll(() => [...seen.listening]).toEqual(["sleeping"]);
});

test("the daemons are needed unless every space sleeps, and so for a new space", async () => {
  addUnusedSpace("lab");
  const { seen, expectSleeping } = startLauncher();
  await expectSleeping("lab");
  expect(seen.areDaemonsNeeded).toBe(true);
  addUnusedSpace("main");
  await expect.poll(() => seen.areDaemonsNeeded, { timeout: 30_000 }).toBe(false);
  addSpace("new");
  recordUse(state, "new");
  await expect.poll(() => [seen.areDaemonsNeeded, seen.record?.sleeping]).toEqual([true, ["lab", "main"]]);
});

test("a space that is used during its examination stays awake", async () => {
  addUnusedSpace("lab");
  await startLauncher(async () => (recordUse(state, "lab"), ["lab"])).expectSleeping();
  expect(isServed("lab")).toBe(true);
});

test("a space whose examination fails is opened", async () => {
  addUnusedSpace("lab");
  await startLauncher(() => Promise.reject(new Error("no broker"))).expectSleeping();
  expect(isServed("lab")).toBe(true);
});

test("a closed space gets an exchange's file only if it has sign-in, and until the launcher stops", async () => {
  const spaces = ["closed", "served", "static"];
  for (const space of spaces) addSpace(space, space === "static" ? "static" : "user");
  for (const space of ["closed", "served"]) mkdirSync(trustPaths(state).keys("auth", space), { recursive: true });
  for (const space of ["closed", "static"]) markClosed(state, space);
  const withFile = (): string[] => spaces.filter((space) => existsSync(launcherPaths(state).exchangeFile(space)));
  await Promise.all(spaces.map(wakeListeners(state, stopping.signal).listen));
  expect(withFile()).toEqual(["closed"]);
  stopping.abort();
  expect(withFile()).toEqual([]);
});

const inSpace = (path: string, text = ""): void => writePrivate(join(trustPaths(state).space("lab"), path), text);
const worktree = (fields: object): string =>
  JSON.stringify({ branch: "cotal/fix", path: state, repository: state, state: "ready", ...fields });

test.each([
  ["an agent", () => inSpace("managed/agents/a/agent.json")],
  ["a trigger", () => inSpace("webhooks/triggers/issues/trigger.json")],
  ["the directory of a run's worktree", () => inSpace("managed/worktrees/a.json", worktree({ run: "r" }))],
  [
    "a spare checkout",
    () => (
      inSpace(".spare-1/a"),
      inSpace("managed/spares/a", JSON.stringify({ path: join(trustPaths(state).space("lab"), ".spare-1") }))
    ),
  ],
  ["a damaged record of a worktree", () => inSpace("managed/worktrees/a.json", "{")],
  ["static credentials", () => addSpace("lab", "static")],
  ["COTAL_SLEEP=off", () => void vi.stubEnv("COTAL_SLEEP", "off")],
])("%s keeps a space awake, even one that slept", async (_, add) => {
  addUnusedSpace("lab");
  inSpace("managed/worktrees/branch-only.json", worktree({ run: "r", path: join(state, "gone"), state: "removed" }));
  await startLauncher().expectSleeping("lab");
  add();
  await startLauncher().expectSleeping();
  expect(isServed("lab")).toBe(true);
});
