/** `cotal team up` changes the holders of a role while clients that never retry keep asking it. */
import { appendFileSync, copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { launcherPaths } from "../../shared/local/state-folder.ts";
import { sourceFile } from "../support/programs/programs.ts";
import { type ManagedSpace, startManagedSpace } from "../support/spaces/managed-space.ts";
import { startTraffic } from "./support/traffic.ts";

let space: ManagedSpace;
let file: string;
let program: string;

beforeAll(async () => {
  space = await startManagedSpace();
  [file, program] = [join(space.workspace, "cotal.yaml"), join(space.workspace, "holder.mjs")];
  copyFileSync(join(import.meta.dirname, "support/holder-program.mjs"), program);
});
afterAll(() => space.stop());

/** `mode` is an argument of the program. */
function write(holders: number, mode = "works") {
  const command = [process.execPath, "holder.mjs", sourceFile("shared/sdk/index"), mode];
  const agents = { writer: { agent: "program", command, role: "write", acceptFrom: ["*"] } };
  writeFileSync(
    file,
    JSON.stringify({
      apiVersion: "cotal/v1",
      kind: "Mesh",
      agents,
      roles: { write: { holders, testRequest: "hello" } },
    }),
  );
}
const up = async () =>
  (await space.json("team", "up", file))
    .filter(({ kind }) => kind === "team-change")
    .map(({ action, name }) => `${String(action)} ${String(name)}`)
    .toSorted();
const running = async () => (await space.agents.list()).agents.map(({ name }) => name).toSorted();
const idOf = (name: string) => `${space.session.me.principal.owner}.${name}`;

test("a new version, three holders, and one again fail no request", async () => {
  write(1);
  expect(await up()).toEqual(["start writer_1"]);
  const traffic = await startTraffic(space, "write");
  await traffic.untilAnsweredBy(idOf("writer_1"));

  appendFileSync(program, "// Version 2\n");
  expect(await up()).toEqual(["drain writer_1", "start writer_2"]);
  await traffic.untilAnsweredBy(idOf("writer_2"));
  write(3);
  expect(await up()).toEqual(["keep writer_2", "start writer_3", "start writer_4"]);
  await traffic.untilAnsweredBy(idOf("writer_4"));
  write(1);
  expect(await up()).toEqual(["drain writer_3", "drain writer_4", "keep writer_2"]);
  await traffic.untilAnsweredBy(idOf("writer_2"));

  expect(await traffic.stop()).toEqual([]);
  expect(await running()).toEqual(["writer_2"]);
});

test.each([
  ["exits", "writer_5"],
  ["fails", "the test request to writer_6 ended as failed: wrong API key"],
])("a version that starts and then %s leaves the earlier one serving", async (mode, message) => {
  const persona = join(launcherPaths(space.state).installedPersonas("main"), "writer.md");
  const before = readFileSync(persona, "utf8");
  write(1, mode);
  const { code, err } = await space.run("team", "up", file);
  expect([code, err]).toEqual([1, expect.stringContaining("the earlier versions still serve")]);
  expect(err).toContain(message);
  expect([await running(), readFileSync(persona, "utf8")]).toEqual([["writer_2"], before]);
  expect(await (await space.session.request({ role: "write" }, "hello")).result()).toMatchObject({ text: "hello" });
});

test("a replacement that is killed after its new holder has started is finished by the next", async () => {
  write(1, "version-3");
  const interrupted = space.start("team", "up", file);
  await expect.poll(running, { timeout: 60_000 }).toHaveLength(2);
  interrupted.process.kill("SIGKILL");
  await interrupted.ended;
  const [added] = (await running()).filter((name) => name !== "writer_2");
  await up();
  expect(await running()).toEqual([added]);
});
