/** The action example with the CLI and the MCP tool, in a space with sign-in, and its goals after a restore. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { execa } from "execa";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { keyIdOf } from "../../shared/delegation/client/artifacts.ts";
import { newKey } from "../../shared/core/keys/keys.ts";
import { matching } from "../support/programs/cli.ts";
import { startMcp } from "../support/agents/mcp.ts";
import { until } from "../support/until.ts";
import { type LocalSpace, startLocalSpace } from "../support/spaces/local-space.ts";

const ENDPOINT = "com.example.deploy";
let space: LocalSpace;
let example: ReturnType<typeof startExample>;

function startExample() {
  const program = join(import.meta.dirname, "..", "..", "examples", "deploy-action.ts");
  const child = execa(process.execPath, [program, space.url], {
    env: { COTAL_STATE: space.state, COTAL_SPACE: "main" },
    reject: false,
    all: true,
  });
  let output = "";
  child.all.on("data", (bytes: Buffer) => (output += bytes.toString()));
  return {
    prints: (text: string) => until(`it prints ${text}`, () => output.includes(text) || output),
    kill: async () => {
      if (child.kill("SIGKILL")) await child;
    },
  };
}

const AS = ["--as", "deployer"];
const submit = (id: string) => ["submit", ENDPOINT, "deploy", "--args", `{"version":"${id}"}`, "--id", id, ...AS];
const show = async (id: string) => (await space.json("goal", "show", id, ...AS))[0];

async function waitsAtCheckpoint(id: string): Promise<void> {
  const following = space.start("goal", "show", id, "--follow", ...AS);
  await following.waitForOutput("Waiting: Release", 50_000).finally(() => following.process.kill());
}

async function assign(): Promise<void> {
  const [owner = ""] = String((await space.json("whoami"))[0]?.["principal"]).split(".");
  await space.json("endpoint", "assign", ENDPOINT, "--owner", owner);
}

beforeAll(async () => {
  space = await startLocalSpace();
  await assign();
  await space.json("actor", "grant", "deployer", "--capability", `serve,${ENDPOINT}`);
  example = startExample();
  await example.prints("built");
});
afterAll(async () => {
  await example.kill();
  await space.stop();
});

test("the example finishes its goal after SIGKILL", async () => {
  await waitsAtCheckpoint("v12");
  await example.kill();
  expect((await space.run("goal", "resume", "v12", ...AS)).out).toBe("Resumed v12.\n");
  example = startExample();
  await example.prints("released 1.2");
  expect((await space.run("goal", "show", "v12", ...AS)).out).toMatch(
    /deploy: succeeded \(.*attempt \d\)\n"released 1.2"/,
  );
});

test("submit prints progress as it happens, and only the result on standard output", async () => {
  const following = space.start(...submit("live"));
  await following.waitForOutput("Waiting: Release live? (answer with cotal goal resume live)");
  await space.json("goal", "resume", "live", ...AS);
  expect(await following.ended).toMatchObject({ code: 0, out: '"released live"\n', err: matching(/building live/) });
  expect((await space.json(...submit("live"))).map(({ kind }) => kind)).toEqual([
    "accepted",
    "progress",
    "progress",
    "goal",
  ]);
});

test.for([
  ["cancelled", "cancel"],
  ["permission-denied", "resume", "--deny"],
])("a goal that ends with %s makes its follower exit with 1", async ([id = "", ...command]) => {
  expect((await space.run(...submit(id), "--detach")).out).toBe(`${id}\n`);
  await waitsAtCheckpoint(id);
  expect(await space.json("goal", "list", "--open", ...AS)).toMatchObject([{ id, state: "waiting" }]);
  await space.json("goal", ...command, id, ...AS);
  expect(await space.run("goal", "show", id, "--follow", ...AS)).toMatchObject({
    code: 1,
    err: matching(new RegExp(`cotal: ${id}:`)),
  });
});

test("mistakes are explained", async () => {
  expect((await space.run("goal", "show", "v12")).err).toContain("this actor has no goal v12");
  expect((await space.run("goal", "show", "a.b")).code).toBe(2);
  expect((await space.run("call", ENDPOINT, "deploy", ...AS)).err).toContain("use cotal submit");
  expect((await space.run(...submit("v12"))).err).toContain("already used for a different request");
});

test("cotal_invoke returns a waiting goal, and resumes it", async () => {
  await space.json("actor", "grant", "model", "--capability", ENDPOINT);
  const { rows, client } = await startMcp(space, "--as", "model");
  onTestFinished(() => client.close());
  const [waiting] = await rows("invoke", { endpoint: ENDPOINT, command: "deploy", args: '{"version":"3"}' });
  expect(waiting).toMatchObject({ state: "waiting", prompt: "Release 3?" });
  expect(await rows("invoke", { endpoint: ENDPOINT, command: "resume", goal: waiting?.["goal"] })).toEqual([
    { result: "released 3" },
  ]);
});

test("after a restore, results and anchors are readable, open goals are uncertain and ids still deduplicate", async () => {
  const folder = mkdtempSync(join(tmpdir(), "cotal-goals-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  await space.json(...submit("open"), "--detach");
  const { publicKey } = newKey("user");
  await space.json("anchor", "add", "--public-key", publicKey, "--role", "receipts", "--scope", "*");
  const revoked = await space.json("anchor", "revoke", keyIdOf(publicKey));
  await space.json("backup", "main", folder);
  await example.kill();
  await space.stop();
  space = await startLocalSpace("--space", "other");
  await space.json("restore", folder);
  const { json } = space;
  space = { ...space, json: (...args) => json(...args, "--space", "main") };
  expect(await space.json("anchor", "list", keyIdOf(publicKey))).toEqual(revoked);
  expect(await Promise.all(["v12", "open"].map(show))).toMatchObject([
    { data: "released 1.2" },
    { state: "uncertain" },
  ]);
  await assign();
  example = startExample();
  await example.prints("released 1.2");
});
