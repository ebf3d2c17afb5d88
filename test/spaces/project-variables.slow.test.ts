/** Two projects on one broker, each with its own provider and key. Each test continues from the one before. */
import { mkdtempSync, readFileSync, readdirSync, realpathSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { unlessFailing } from "../../shared/core/files.ts";
import { variablesFile } from "../../shared/local/space-variables.ts";
import { freePort } from "../support/broker/nats-server.ts";
import { createRepository } from "../support/changes/repository.ts";
import { cli, withDaemons } from "../support/programs/cli.ts";
import { sourceFile } from "../support/programs/programs.ts";
import { type LocalSpace, localSpaceAt } from "../support/spaces/local-space.ts";

const root = realpathSync(mkdtempSync(join(tmpdir(), "cotal-variables-")));
const shellOf = (name: string) => ({
  cwd: join(root, name),
  env: { OPENAI_BASE_URL: `http://127.0.0.1:9/${name}`, OPENAI_API_KEY: `key-of-${name}`, DATABASE: `data-of-${name}` },
});
const [shop, bank] = [shellOf("shop"), shellOf("bank")];
const blog = { cwd: join(root, "blog"), env: {} };
const POLL = { timeout: 60_000, interval: 500 };
let local: LocalSpace;

// The preset decides which variables a program gets, so the scripted agent's program can stand in for Qwen Code.
const command = [process.execPath, sourceFile("services/manager/runner/scripted/main")];
const TEAM = {
  apiVersion: "cotal/v1",
  kind: "Mesh",
  agents: { desk: { agent: "qwen", command }, plain: { agent: "scripted" } },
  commands: { show: { command: ["printenv", "DATABASE"], env: ["DATABASE"] } },
};

beforeAll(async () => {
  const files = {
    "cotal.yaml": JSON.stringify(TEAM),
    "show.js": 'cotal.output((await cotal.exec("show", { name: "show" })).stdout);',
  };
  for (const { cwd } of [shop, bank, blog]) createRepository(cwd, files);
  local = localSpaceAt(join(root, "state"), await freePort());
});
afterAll(async () => {
  await local.stop();
  rmSync(root, { recursive: true });
});

async function json(shell, ...args: string[]) {
  const ran = await cli([...args, "--state", local.state, "--json"], shell);
  if (ran.code !== 0) throw new Error(`${args.join(" ")} ended with ${ran.code}: ${ran.out} ${ran.err}`);
  return ran.items();
}

const up = (shell) => json(shell, "up", "--detach", "--port", String(local.port), withDaemons("manager", "workflow"));
const agent = async (shell, name = "desk") => (await json(shell, "ps")).find((each) => each["name"] === name);

/** The provider and key of the project's running agent. */
async function providerOf(shell) {
  const { pid, state } = await agent(shell);
  if (state !== "idle") return state;
  const variables = readFileSync(`/proc/${pid}/environ`, "utf8").split("\0");
  return variables.filter((line) => /^OPENAI_(?:API_KEY|BASE_URL)=/.test(line)).toSorted();
}

const own = ({ env }) => [`OPENAI_API_KEY=${env.OPENAI_API_KEY}`, `OPENAI_BASE_URL=${env.OPENAI_BASE_URL}`];

test("each project's agents and commands get the variables of the shell that started it, and no others", async () => {
  await up(shop);
  for (const shell of [shop, bank, blog]) await json(shell, "team", "up");
  expect(await Promise.all([shop, bank, blog].map(providerOf))).toEqual([own(shop), own(bank), []]);
  expect(JSON.stringify(await json(bank, "run", "start", "show.js"))).toContain("data-of-bank");
});

test("a later shell and a crash of the manager change nothing, and no value is on the disk", async () => {
  const later = await cli(["team", "up", "--state", local.state], { cwd: bank.cwd, env: shop.env });
  expect(later.err).toContain("agents do not get your OPENAI_BASE_URL, OPENAI_API_KEY");
  process.kill(local.pid("manager"), "SIGKILL");
  await expect.poll(() => json(bank, "agent", "restart", "desk"), POLL).toHaveLength(1);
  expect(await providerOf(bank)).toEqual(own(bank));

  const environment = readFileSync(`/proc/${local.pid("manager")}/environ`, "utf8");
  const [, key] = /VARIABLES_KEY=(\w+)/.exec(environment);
  const files = readdirSync(local.state, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const stored = files.map(({ parentPath, name }) =>
    unlessFailing(() => readFileSync(join(parentPath, name), "latin1")),
  );
  const secrets = [key, shop.env.OPENAI_API_KEY, bank.env.OPENAI_API_KEY];
  expect(secrets.filter((secret) => stored.some((text) => text?.includes(secret)))).toEqual([]);
});

test("after a restart from another project, an agent waits for its own variables", async () => {
  await json(shop, "down");
  await up(bank);
  await expect.poll(() => Promise.all([bank, blog].map(providerOf)), POLL).toEqual([own(bank), []]);
  await expect.poll(async () => (await agent(shop, "plain")).state, POLL).toBe("idle");
  const waiting = { state: "restarting", detail: expect.stringMatching(/its own OPENAI_.*cotal up --detach/) };
  // A shell without the key must not start the agent with its program's default provider.
  await json({ cwd: shop.cwd }, "team", "up");
  expect(await agent(shop)).toMatchObject(waiting);

  await up(shop);
  await expect.poll(() => providerOf(shop), POLL).toEqual(own(shop));
});

test("a space that had the same values as the new launcher starts by itself, unless they were never recorded", async () => {
  await json(shop, "down");
  rmSync(variablesFile(local.state, "bank"));
  await up({ cwd: blog.cwd, env: shop.env });
  await expect.poll(() => providerOf(shop), POLL).toEqual(own(shop));
  await expect.poll(async () => (await agent(bank)).detail, POLL).toContain("has yet to get its own");
});
