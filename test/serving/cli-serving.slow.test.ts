/** `cotal serving` in a space with sign-in: commands, revocation, restarts, and backup and restore. */
import { execFile } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Host } from "../../shared/sdk/endpoint/index.ts";
import { ServingClient } from "../../shared/serving/index.ts";
import { cli, withDaemons } from "../support/programs/cli.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { ENDPOINT, enrolCaller, publishJobs } from "../support/serving/published.ts";
import { atAnyRevision } from "./support/gateway-space.ts";
import { type LocalSpace, localSpaceAt, startLocalSpace } from "../support/spaces/local-space.ts";

const folder = mkdtempSync(join(tmpdir(), "cotal-serving-"));
const handled: string[] = [];
let space: LocalSpace;
let host: Host;
/** The space before its first `cotal serving` command. */
let unused: object;

beforeAll(async () => {
  space = await startLocalSpace(withDaemons("serving"));
  unused = {
    doctor: (await space.run("doctor")).code,
    status: (await space.json("status"))[0],
    pid: space.pid("serving"),
  };
  host = await publishJobs(space, ({ payload }) => {
    if (String(payload) === "stuck") throw new Error("stuck");
    handled.push(String(payload));
    return `done ${String(payload)}`;
  });
});

afterAll(async () => {
  await host.drain();
  await space.stop();
  rmSync(folder, { recursive: true });
});

async function enrol(actor: string) {
  const { flags } = await enrolCaller(space, actor, folder);
  return (...args: string[]) => space.run("serving", ...args, ...flags);
}

const refused = (reason: string) => ({ code: 1, out: "", err: expect.stringContaining(`(${reason})`) as unknown });

test("S.15 sends, reads and cancels, and logs no payload", async () => {
  const ci = await enrol("ci");
  for (const args of [
    ["send", "1", "private"],
    ["send", "1", "private"],
    ["result", "1"],
  ]) {
    expect(await ci(...args)).toMatchObject({ code: 0, out: "done private\n" });
  }
  expect(handled).toEqual(["private"]);
  expect(await ci("send", "2", "stuck", "--wait", "1ms")).toMatchObject({ code: 4, out: "" });
  expect(await ci("cancel", "2")).toMatchObject({ code: 0 });
  expect((await ci("status", "2", "--follow")).out).toContain("was cancelled");
  expect(await ci("result", "2")).toMatchObject(refused("result_not_completed"));
  expect(await ci("send", "x")).toMatchObject({ code: 2 });
  await space.json("serving", "expire", "jobs", "ci", "1");
  expect(await ci("result", "1")).toMatchObject(refused("expired"));
  expect(await space.run("serving", "publish", "jobs", ENDPOINT, "--routes", "Flight")).toMatchObject(
    refused("flight_unsupported"),
  );
  expect(readFileSync(join(space.state, "logs", "serving.log"), "utf8")).not.toMatch(
    /private|70726976617465|stuck|[0-9a-f]{128}/,
  );
});

test("the shell client completes a command once and reads its result", async () => {
  await enrol("shell");
  const script = join(import.meta.dirname, "../../examples/serving-client.sh");
  const options = { cwd: folder, env: { PATH: process.env["PATH"] } };
  const send = (text: string) =>
    promisify(execFile)("bash", [script, "shell.json", "shell.pem", "4711", text], options);
  const payload = String.raw`100% "é" \n`;
  for (const _ of [1, 2]) expect((await send(payload)).stdout).toBe(`done ${payload}\n`);
  await expect(send("other")).rejects.toThrow("another payload");
  rmSync(join(folder, "shell.json.4711.request"));
  await expect(send("other")).rejects.toThrow("operation_conflict");
  expect(handled.filter((text) => text === payload)).toHaveLength(1);
});

test("using the wrong key does not replace a saved request that was admitted", async () => {
  const journal = join(folder, "journal");
  await new ServingClient({ ...(await enrolCaller(space, "rekeyed", folder)), journal }).send(1, "a");
  const options = { ...(await enrolCaller(space, "rekeyed", folder)), journal };
  const mistaken = new ServingClient({ ...options, key: generateKeyPairSync("ed25519").privateKey });
  await expect(mistaken.send(1, "a")).rejects.toMatchObject({ reason: "bad_signature" });
  expect(await new ServingClient(options).send(1, "a")).toMatchObject({ stage: "completed" });
});

test("S.06 a narrowed, rotated or revoked caller cannot read its earlier results", async () => {
  const ci = await enrol("leaver");
  await ci("send", "1", "a");
  await space.json("actor", "grant", "leaver");
  expect(await ci("result", "1")).toMatchObject(refused("grant_denied"));
  await space.json("whoami", "--as", "leaver");
  await space.json("actor", "rotate", "leaver");
  expect(await ci("result", "1")).toMatchObject(refused("revoked"));
  await enrol("leaver");
  expect(await ci("result", "1")).toMatchObject({ out: "done a\n" });

  await space.json("actor", "revoke", "leaver");
  expect(await ci("result", "1")).toMatchObject(refused("revoked"));
  // Neither a new actor of that name nor a policy change revives the key.
  await space.json("actor", "grant", "leaver", "--capability", ENDPOINT);
  await space.json("serving", "policy", "jobs", "leaver", "--active", "2");
  for (const args of [
    ["result", "1"],
    ["send", "1", "a"],
  ])
    expect(await ci(...args)).toMatchObject(refused("revoked"));
});

test("the gateway is on standby until a command needs it", async () => {
  expect(unused).toMatchObject({ doctor: 0, status: { standby: ["serving"] }, pid: 0 });
  const [status] = await space.json("status");
  expect(status).not.toHaveProperty("standby");
  expect(status?.["parts"]).toContainEqual(expect.objectContaining({ name: "serving", pid: space.pid("serving") }));
});

test("commands complete at the same address after the broker or the gateway is killed", async () => {
  const ci = await enrol("patient");
  for (const [id, child] of (["broker", "serving"] as const).entries()) {
    process.kill(space.pid(child), "SIGKILL");
    expect(await ci("send", String(id), "a", "--wait", "80s")).toMatchObject({ code: 0, out: "done a\n" });
  }
});

test("a restore keeps outcomes and pending operations, and needs callers' keys registered again", async () => {
  const ci = await enrol("saved");
  await ci("send", "2", "stuck", "--wait", "1ms");
  const before = await ci("send", "1", "a", "--json");
  await space.json("serving", "retire", "jobs");
  await space.json("backup", "main", join(folder, "backup"));
  await host.drain();
  await space.stop();

  space = localSpaceAt(join(folder, "restored"), space.port);
  await space.json("restore", join(folder, "backup"));
  const port = String(await freePort());
  const up = ["up", "--detach", "--state", space.state, "--port", String(space.port), withDaemons("serving")];
  expect(await cli(up, { env: { COTAL_SERVING_PORT: port } })).toMatchObject({ code: 0 });
  const [service] = await space.json("serving", "list");
  expect(service).toMatchObject({ retired: true, pending: 1, url: `http://127.0.0.1:${port}` });
  expect(await ci("result", "1", "--url", String(service?.["url"]))).toMatchObject(refused("revoked"));
  await space.json("serving", "publish", "jobs", ENDPOINT);
  expect((await space.run("doctor")).out).toContain(`bound to ${ENDPOINT}, which is not registered`);

  await enrol("saved");
  host = await publishJobs(space, () => "after the restore");
  expect((await ci("send", "1", "a", "--json")).items()).toEqual(atAnyRevision(before.items()));
  expect(await ci("send", "2", "stuck")).toMatchObject({ out: "after the restore\n" });
});
