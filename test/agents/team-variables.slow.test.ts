/** `cotal team up` in a shell whose variables differ from the manager's. Each test continues from the one before. */
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { MANAGER_CLUSTER } from "../../shared/agents/contract/manager.ts";
import { unlessFailing } from "../../shared/core/files.ts";
import { signedIn } from "../../shared/local/signed-in.ts";
import { callBuiltin } from "../../shared/endpoints/client/caller.ts";
import { cli, withDaemons } from "../support/programs/cli.ts";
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

async function up(env: object, server: number, ...flags: string[]) {
  const args = ["team", "up", file, "--state", space.state, ...flags];
  const result = await cli(args, { env: { ...env, POLICY_URL: servers[server].url } });
  expect(result).toMatchObject({ code: 0 });
  return result;
}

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

test("a dry run warns that a new address would get the old token, and sends it nothing", async () => {
  expect(await warningsOf({}, 1, "--dry-run")).toEqual(["policy POLICY_URL POLICY_TOKEN"]);
  expect(servers[1].seen.authorizations).toEqual([]);
});

test("the apply warns too, and neither prints nor stores a value", async () => {
  const { out, err } = await up(NEW, 1);
  expect(err).toContain("policy does not get this shell's POLICY_TOKEN");
  expect(err).toContain("policy has a new address from POLICY_URL, and signs in there with the manager's POLICY_TOKEN");
  await space.json("ask", "@policy", "hello");
  expect(servers[1].seen.authorizations).toContain(`Bearer ${OLD.POLICY_TOKEN}`);

  expect(out + err).not.toContain(servers[1].url);
  const files = readdirSync(space.state, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const stored = files.map(({ parentPath, name }) =>
    unlessFailing(() => readFileSync(join(parentPath, name), "latin1")),
  );
  const values = [...Object.values(OLD), ...Object.values(NEW)];
  expect(values.filter((value) => [out, err, ...stored].some((text) => text?.includes(value)))).toEqual([]);
});

test("after a restart in that shell, the agents have the new values", async () => {
  await space.json("down");
  await space.up([withDaemons("manager")], NEW);
  expect(await warningsOf(NEW, 1)).toEqual([]);
  await space.json("ask", "@policy", "hello");
  expect(servers[1].seen.authorizations.at(-1)).toBe(`Bearer ${NEW.POLICY_TOKEN}`);
});

test("nobody but the operator can test a guess", async () => {
  await space.json("actor", "grant", "root", "--capability", "admin,spawn");
  const { call } = await space.sessions.own({ credentials: signedIn({ actor: "root", state: space.state }) });
  const guess = { key: "0".repeat(64), variables: [{ name: "REGION", digest: "0".repeat(64) }] };
  await expect(callBuiltin(call, MANAGER_CLUSTER, "compare-variables", guess)).rejects.toMatchObject({
    code: "permission-denied",
  });
});
