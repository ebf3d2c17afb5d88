/** `cotal team up` in a shell whose variables differ from the manager's. Each test continues from the one before. */
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { MANAGER_CLUSTER } from "../../shared/agents/contract/manager.ts";
import { unlessFailing } from "../../shared/core/files.ts";
import { signedIn } from "../../shared/local/signed-in.ts";
import { callBuiltin } from "../../shared/endpoints/client/caller.ts";
import { cli, matching, withDaemons } from "../support/programs/cli.ts";
import { type LocalSpace, createLocalSpace } from "../support/spaces/local-space.ts";
import { startA2aServer } from "./a2a/server.ts";

const OLD = { REGION: "old-region", POLICY_TOKEN: "old-policy-token", TRACKER_KEY: "old-tracker-key" };
const NEW = { REGION: "new-region", POLICY_TOKEN: "new-policy-token", TRACKER_KEY: "new-tracker-key" };
const AGENTS = {
  helper: {
    agent: "scripted",
    env: ["REGION"],
    mcpServers: { tracker: { command: process.execPath, env: { KEY: "${TRACKER_KEY}" } } },
  },
  policy: { agent: "a2a", url: "${POLICY_URL}", headers: { Authorization: "Bearer ${POLICY_TOKEN}" } },
};

let space: LocalSpace;
let file: string;
let servers: Awaited<ReturnType<typeof startA2aServer>>[];

beforeAll(async () => {
  servers = [await startA2aServer(), await startA2aServer()];
  space = await createLocalSpace();
  for (const server of servers) space.defer(server.stop);
  await space.up([withDaemons("manager")], OLD);
  file = join(space.root, "cotal.yaml");
  writeFileSync(file, JSON.stringify({ apiVersion: "cotal/v1", kind: "Mesh", agents: AGENTS }));
});
afterAll(() => space.stop());

const run = (env: object, server: number, ...flags: string[]) =>
  cli(["team", "up", file, "--state", space.state, ...flags], { env: { ...env, POLICY_URL: servers[server].url } });

async function up(...args: Parameters<typeof run>) {
  const result = await run(...args);
  expect(result).toMatchObject({ code: 0 });
  return result;
}

const tokensAt = (server: number) => [...new Set(servers[server].seen.authorizations)];

const warningsOf = async (...args: Parameters<typeof up>) => {
  const { out, err } = await up(...args, "--json");
  const items = `${out}\n${err}`.split("\n").flatMap((line) => (line.startsWith("{") ? JSON.parse(line) : []));
  return items
    .filter(({ about }) => about === "variables")
    .map(({ agent, variables }) => [agent, ...variables].join(" "));
};

test("a shell that has the manager's values, or none, gets no warning", async () => {
  expect(await warningsOf(OLD, 0)).toEqual([]);
  expect(await warningsOf({}, 0)).toEqual([]);
});

test("new values are named, also for an agent that is unchanged", async () => {
  expect(await warningsOf({ ...OLD, REGION: NEW.REGION }, 0)).toEqual(["helper REGION"]);
  expect(await warningsOf(NEW, 0)).toEqual(["helper REGION TRACKER_KEY", "policy POLICY_TOKEN"]);
});

test("a new address is refused unless this shell has the manager's token, and nothing is changed", async () => {
  const before = await space.json("ps");
  const [unconfirmed, stale] = [await run({}, 1), await run(NEW, 1)];
  expect(unconfirmed).toMatchObject({ code: 1, err: matching(/new address.* POLICY_TOKEN of its old address/) });
  expect(stale).toMatchObject({ code: 1, err: matching(/policy would not get this shell's POLICY_TOKEN/) });
  expect(await run(NEW, 1, "--dry-run")).toMatchObject({ code: 1 });
  await up(OLD, 1, "--dry-run");
  await space.json("ask", "@policy", "hello", "--wait");
  expect(await space.json("ps")).toMatchObject(before.map(({ pid, personaVersion }) => ({ pid, personaVersion })));
  expect([tokensAt(0), tokensAt(1)]).toEqual([[`Bearer ${OLD.POLICY_TOKEN}`], []]);

  const files = readdirSync(space.state, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const stored = files.map(({ parentPath, name }) =>
    unlessFailing(() => readFileSync(join(parentPath, name), "latin1")),
  );
  const printed = [unconfirmed, stale].map(({ out, err }) => out + err);
  const values = [...Object.values(OLD), ...Object.values(NEW), servers[1].url];
  expect(values.filter((value) => [...printed, ...stored].some((text) => text?.includes(value)))).toEqual([]);
});

test("after a restart with both new values, the agent waits for team up, and each server gets its own token", async () => {
  await space.json("down");
  await space.up([withDaemons("manager")], { ...NEW, POLICY_URL: servers[1].url });
  const detail = async () => (await space.json("ps")).find(({ name }) => name === "policy")?.["detail"];
  await expect.poll(detail, { timeout: 30_000 }).toContain("run cotal team up to use the new address");
  expect(await warningsOf(NEW, 1)).toEqual([]);
  await space.json("ask", "@policy", "hello", "--wait");
  expect([tokensAt(0), tokensAt(1)]).toEqual([[`Bearer ${OLD.POLICY_TOKEN}`], [`Bearer ${NEW.POLICY_TOKEN}`]]);
});

test("a new token for the same address needs only a restart, and an agent that is started anew is checked too", async () => {
  await space.json("down");
  await space.up([withDaemons("manager")], { ...NEW, POLICY_TOKEN: "rotated", POLICY_URL: servers[1].url });
  await space.json("ask", "@policy", "hello", "--wait");
  expect(servers[1].seen.authorizations.at(-1)).toBe("Bearer rotated");

  expect(await cli(["team", "down", file, "--state", space.state, "--space", "main"])).toMatchObject({ code: 0 });
  expect(await run({ POLICY_TOKEN: OLD.POLICY_TOKEN }, 0)).toMatchObject({ code: 1, err: matching(/POLICY_TOKEN/) });
  expect(tokensAt(0)).toEqual([`Bearer ${OLD.POLICY_TOKEN}`]);
});

test("nobody but the operator can test a guess", async () => {
  await space.json("actor", "grant", "root", "--capability", "admin,spawn");
  const { call } = await space.sessions.own({ credentials: signedIn({ actor: "root", state: space.state }) });
  const guess = { key: "0".repeat(64), variables: [{ name: "REGION", digest: "0".repeat(64) }] };
  await expect(callBuiltin(call, MANAGER_CLUSTER, "compare-variables", guess)).rejects.toMatchObject({
    code: "permission-denied",
  });
});
