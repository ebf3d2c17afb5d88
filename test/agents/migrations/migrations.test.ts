/** The migrations of a manager's data directory: what they convert, kills part-way, restored backups and newer data. */
import { readFileSync, readdirSync, statSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { execa } from "execa";
import { expect, test, vi } from "vitest";
import { claimInstance } from "../../../services/manager/instance.ts";
import { MANAGER_MIGRATIONS } from "../../../services/manager/migrations/index.ts";
import { MANAGER_DATA_VERSION } from "../../../services/manager/migrations/version.ts";
import { runRemoteManager } from "../../../services/manager/remote/manager.ts";
import { readPersonaFile } from "../../../shared/agents/files/persona-file.ts";
import { newRoot } from "../../support/new-root.ts";
import { writeFiles } from "../../support/changes/repository.ts";
import { bundledChild } from "../../support/programs/bundled-child.ts";
import { randomFor } from "../../support/random/seeded.ts";

const recordOf = (agentId: string, v: number): string => `${JSON.stringify({ v, agentId, secret: "kept" })}\n`;

/** A data directory of 0.9.0. */
const OLD_FILES = {
  instance: "a".repeat(26),
  "agents/boxed/agent.json": recordOf("boxed", 2),
  "agents/boxed/turns.json": '{"unread":[]}\n',
  "agents/damaged/agent.json": '{"v":2,',
  "agents/plain/agent.json": recordOf("plain", 1),
  "agents/second/agent.json": recordOf("second", 2),
  "agents/unfinished/runner.log": "",
  "personas/broken.md": "no front matter",
  "personas/lead.md": "---\nagent: claude\npromptFormat: chatml\nteam: shop\n---\nLead.\n",
  "personas/remote.md": "---\nagent: a2a\nurl: http://127.0.0.1:9000\nstreaming: tokens\n---\n",
  "personas/valid.md": "---\npromptFormat: text # as its author wrote it\n---\n",
  "reservations/task.json": '{"teardown":{"command":["dropdb"]}}',
  "teardown.json": '{"automatic":true}',
};

function dataWith(files: Record<string, string>): string {
  const data = newRoot();
  writeFiles(data, files);
  return data;
}

/** Leaves out the lock, and the temporary file of an interrupted write, which nothing reads. */
function filesIn(data: string): Record<string, string> {
  const paths = readdirSync(data, { recursive: true, encoding: "utf8" }).filter(
    (path) => path !== "lock" && !path.endsWith(".tmp") && statSync(join(data, path)).isFile(),
  );
  return Object.fromEntries(paths.map((path) => [path, readFileSync(join(data, path), "utf8")]));
}

/** Does what a manager does first, and returns its log. */
async function start(data: string) {
  using releases = new DisposableStack();
  const log = { info: vi.fn<() => void>(), warn: vi.fn<() => void>() };
  await claimInstance({ onClose: (release) => releases.defer(release), log }, { data, execution: undefined });
  return log;
}

test("the exported version is the length of the list", () => {
  expect(MANAGER_MIGRATIONS).toHaveLength(MANAGER_DATA_VERSION);
});

test("old forms are converted once, with a warning about what is removed, and other files stay as they are", async () => {
  const data = dataWith(OLD_FILES);
  const { warn } = await start(data);
  expect(filesIn(data)).toEqual({
    ...OLD_FILES,
    "data-version": `${MANAGER_DATA_VERSION}\n`,
    "agents/boxed/agent.json": recordOf("boxed", 1),
    "agents/second/agent.json": recordOf("second", 1),
    "personas/lead.md": expect.not.stringContaining("chatml"),
    "personas/remote.md": expect.not.stringContaining("tokens"),
    "teardown.json": undefined,
  });
  const personaIn = (file: string) => readPersonaFile(join(data, "personas", file)).persona;
  expect(personaIn("lead.md")).toMatchObject({ agent: "claude", instructions: "Lead.", metadata: { team: "shop" } });
  expect(personaIn("remote.md")).toMatchObject({ agent: "a2a", url: "http://127.0.0.1:9000" });
  expect(JSON.stringify(warn.mock.calls)).toMatch(/promptFormat.*streaming.*automatic: true/);

  expect((await start(data)).info).not.toHaveBeenCalled();
});

test("a new directory gets the current version, and its next start examines nothing", async () => {
  const data = join(newRoot(), "data");
  await start(data);
  expect(filesIn(data)["data-version"]).toBe(`${MANAGER_DATA_VERSION}\n`);
  writeFiles(data, { "agents/plain/agent.json": recordOf("plain", 1) });
  expect((await start(data)).info).not.toHaveBeenCalled();
});

test("an old backup is converted after it has been unpacked over a directory with the current version", async () => {
  const data = dataWith(OLD_FILES);
  await start(data);
  const converted = filesIn(data);
  // File times are too coarse to show that the restore below comes later.
  const earlier = new Date(Date.now() - 60_000);
  utimesSync(join(data, "data-version"), earlier, earlier);
  writeFiles(data, OLD_FILES);
  await start(data);
  expect(filesIn(data)).toEqual(converted);
});

test("a manager of the space and a remote one both refuse newer data, and change nothing", async () => {
  const newer = { ...OLD_FILES, "data-version": String(MANAGER_DATA_VERSION + 1) };
  const data = dataWith(newer);
  const refusal = { code: "failed-precondition", message: expect.stringContaining("has data version") };
  await expect(start(data)).rejects.toMatchObject(refusal);
  const register = vi.fn<() => void>();
  const remote = { space: "main", server: "nats://127.0.0.1:1", hosting: { data }, register, log: console };
  await expect(runRemoteManager({ ...remote, signal: new AbortController().signal })).rejects.toMatchObject(refusal);
  expect(register).not.toHaveBeenCalled();
  expect(filesIn(data)).toEqual(newer);
});

test("each migration can be killed part-way, and then gives the result of an uninterrupted run", async () => {
  const random = randomFor("kills of the manager's migrations");
  const program = await bundledChild(join(import.meta.dirname, "migrating-process.ts"));
  const uninterrupted = dataWith(OLD_FILES);
  const versions: number[] = JSON.parse((await execa(process.execPath, [program, uninterrupted])).stdout);

  for (const version of MANAGER_MIGRATIONS.keys()) {
    const killAt = random.int(versions.indexOf(version) + 1, versions.lastIndexOf(version));
    const data = dataWith(OLD_FILES);
    const { signal } = await execa(process.execPath, [program, data, String(killAt)], { reject: false });
    expect([signal, Number(filesIn(data)["data-version"] ?? 0)]).toEqual(["SIGKILL", version]);
    await start(data);
    expect(filesIn(data)).toEqual(filesIn(uninterrupted));
  }
});
