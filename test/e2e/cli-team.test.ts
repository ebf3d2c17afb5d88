/** `cotal init` and `cotal team`, with a real manager and the scripted agent. */
import { appendFileSync, mkdtempSync, readFileSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type TestPlane, cli, startPlane, withDaemons } from "../support/cli.ts";

const folder = mkdtempSync(join(tmpdir(), "cotal-team-"));
const file = join(folder, "cotal.yaml");
let plane: TestPlane;

beforeAll(async () => {
  plane = await startPlane(withDaemons("manager"));
});
afterAll(async () => {
  await plane.stop();
  rmSync(folder, { recursive: true });
});

const init = async (directory: string) => (await cli(["init", directory, "--json"], { env: { PATH: folder } })).items();
const byName = async (field: string, ...args: string[]) =>
  Object.fromEntries((await plane.json(...args)).map((item) => [String(item["name"]), item[field]]));
const team = (...args: string[]) => byName("action", "team", ...args, file);

test("init uses an agent on PATH, or else the scripted one, and keeps existing files", async () => {
  expect(await init(folder)).toMatchObject([{ agent: "scripted", kept: [] }]);
  writeFileSync(join(folder, "qwen"), "", { mode: 0o755 });
  expect(await init(join(folder, "other"))).toMatchObject([{ agent: "qwen" }]);
  expect(await init(folder)).toMatchObject([{ created: [] }]);
  expect(await byName("agent", "team", "check", file)).toEqual({ coder: "scripted", reviewer: "scripted" });
});

test("team up starts the agents in the team's folder, and repeating it changes nothing", async () => {
  expect(await team("up")).toEqual({ coder: "start", reviewer: "start" });
  const pids = await byName("pid", "ps");
  expect(readlinkSync(`/proc/${String(pids["coder"])}/cwd`)).toBe(folder);
  expect(await team("up")).toEqual({ coder: "keep", reviewer: "keep" });
  expect(await byName("pid", "ps")).toEqual(pids);
});

test("another team cannot take the names", async () => {
  expect((await plane.run("team", "up", "-f", join(folder, "other", "cotal.yaml"))).err).toContain("already running");
});

test("a changed agent is replaced and a removed one is stopped", async () => {
  appendFileSync(join(folder, ".cotal/agents/coder.md"), "Be brief.\n");
  writeFileSync(file, readFileSync(file, "utf8").replaceAll(/ {2}reviewer:.*|, reviewer/g, ""));
  expect(await team("up", "--dry-run")).toEqual({ coder: "replace", reviewer: "stop" });
  expect(await team("up")).toEqual({ coder: "replace", reviewer: "stop" });
  expect(await team("down")).toEqual({ coder: "stop" });
  expect(await plane.json("ps")).toEqual([]);
});
