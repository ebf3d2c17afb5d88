/** The migrations of a state directory and its key folders: the backup, kills part-way, and newer data. */
import { once } from "node:events";
import {
  cpSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { execa } from "execa";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { upgradeState } from "../../../launcher/migrations/upgrade.ts";
import { DATA_FORMAT } from "../../../shared/daemon/migrations/versions.ts";
import { writeFiles } from "../../support/changes/repository.ts";
import { bundledChild } from "../../support/programs/bundled-child.ts";
import { runTrust } from "../../support/programs/programs.ts";
import { randomFor } from "../../support/random/seeded.ts";
import { type TestBrokers, startBrokers } from "../../support/spaces/space.ts";
import { scratchDirectory } from "../../upgrade/release.ts";

const STREAMS = "spaces/main/provisioner/streams.json";
const KEYS_VERSION = "spaces/main/trust/data-version";
let source: TestBrokers;

beforeAll(async () => {
  source = await startBrokers({ auth: "user" });
});
afterAll(() => source.stop());

/** Has real keys, and the old form of everything that a migration converts. */
function oldState(): string {
  const state = scratchDirectory();
  for (const name of ["trust", "spaces"]) cpSync(join(source.state, name), join(state, name), { recursive: true });
  for (const file of [STREAMS, KEYS_VERSION]) rmSync(join(state, file));
  writeFiles(state, {
    "plane.json": '{"v":1,"port":4222,"auth":"user"}',
    "broker/store/messages": "stored",
    "run/serving.standby": "",
    "run/serving.port": "7580",
    "spaces/main/asleep": "",
  });
  return state;
}

/** Leaves out backups, and the temporary file of an interrupted write, which the next start removes. */
function filesIn(folder: string): Record<string, string> {
  const paths = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter(
    (path) => !path.startsWith("backups") && !path.endsWith(".tmp") && statSync(join(folder, path)).isFile(),
  );
  return Object.fromEntries(paths.map((path) => [path, readFileSync(join(folder, path), "utf8")]));
}

const backupsOf = (state: string) => readdirSync(join(state, "backups")).map((name) => join(state, "backups", name));
const upgrade = (state: string, options = {}) =>
  upgradeState({ state, report: () => undefined, signal: new AbortController().signal, ...options });

test("a start that is killed in the backup or in any migration is completed by the next, and the backup has the old data", async () => {
  const random = randomFor("kills of the state directory's migrations");
  const program = await bundledChild(join(import.meta.dirname, "migrating-process.ts"));
  const uninterrupted = oldState();
  const before = filesIn(uninterrupted);
  const changes: string[] = JSON.parse((await execa(process.execPath, [program, uninterrupted])).stdout);
  const after = filesIn(uninterrupted);
  expect(Object.keys(before).filter((path) => !(path in after))).toEqual(["run/serving.standby", "spaces/main/asleep"]);
  expect(JSON.parse(after[STREAMS]).streams).toContain("SRV_main");

  // Each step ends by renaming something: the backup, the saved settings, or a file with a version.
  const ends = changes.flatMap((change, index) =>
    /^rename.*(?:incomplete|plane|data-version)/.test(change) ? index : [],
  );
  expect(ends).toHaveLength(5);
  for (const [step, end] of ends.entries()) {
    const state = oldState();
    const killAt = random.int((ends[step - 1] ?? -1) + 2, end);
    expect((await execa(process.execPath, [program, state, String(killAt)], { reject: false })).signal).toBe("SIGKILL");
    await execa(process.execPath, [program, state]);
    expect(filesIn(state)).toEqual(after);
    expect(backupsOf(state).length).toBeGreaterThan(0);
    for (const backup of backupsOf(state)) expect(filesIn(backup)).toEqual(before);
  }
});

test("the backup keeps links and modes, and leaves out logs and sockets", async () => {
  const state = oldState();
  writeFiles(state, { "logs/broker.log": "old" });
  symlinkSync("../plane.json", join(state, "run", "link"));
  const server = createServer().listen(join(state, "run", "socket"));
  onTestFinished(() => void server.close());
  await once(server, "listening");
  await upgrade(state);
  const [backup] = backupsOf(state);
  expect(readdirSync(backup)).not.toContain("logs");
  expect(readdirSync(join(backup, "run"))).toEqual(["link", "serving.port", "serving.standby"]);
  expect(readlinkSync(join(backup, "run", "link"))).toBe("../plane.json");
  expect(statSync(join(backup, "trust", "operator.nk")).mode & 0o777).toBe(0o600);
});

test("if the backup fails, nothing is migrated unless the user declines a backup", async () => {
  const state = oldState();
  writeFileSync(join(state, "backups"), "not a folder");
  const before = filesIn(state);
  await expect(upgrade(state)).rejects.toMatchObject({ next: expect.stringContaining("--no-backup") });
  expect(filesIn(state)).toEqual(before);
  await upgrade(state, { backup: false });
  expect(JSON.parse(filesIn(state)["plane.json"]).format).toBe(DATA_FORMAT);
});

test("a new directory gets no backup", async () => {
  const state = join(scratchDirectory(), "state");
  mkdirSync(state);
  await upgrade(state);
  expect(readdirSync(state)).toEqual(["data-version"]);
});

test.each([
  ["plane.json", JSON.stringify({ v: 1, port: 4222, auth: "user", format: DATA_FORMAT + 1 }), "has data format"],
  ["data-version", "99", "has data version 99"],
])("a newer number in %s is refused before any change", async (file, content, message) => {
  const state = oldState();
  writeFiles(state, { [file]: content });
  const before = filesIn(state);
  await expect(upgrade(state)).rejects.toThrow(message);
  expect(filesIn(state)).toEqual(before);
});

test("the trust program refuses newer key folders", async () => {
  const state = oldState();
  await runTrust(state, "renew", []);
  writeFiles(state, { [KEYS_VERSION]: "99" });
  await expect(runTrust(state, "renew", [])).rejects.toThrow("the key folder of space main has data version 99");
});
