/** `cotal team check` and `cotal doctor` name the upgrade steps for a project that was written for 0.9.0. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { upgradeSteps } from "../../cli/agents/team/migrations/upgrade-steps.ts";
import { launcherPaths } from "../../shared/local/state-folder.ts";
import { cli } from "../support/programs/cli.ts";

const root = mkdtempSync(join(tmpdir(), "cotal-upgrade-steps-"));
afterAll(() => rmSync(root, { recursive: true }));

const HEAD = "apiVersion: cotal/v1\nkind: Mesh\nname: desk\n";
function project(files: Record<string, string>): string {
  const folder = mkdtempSync(join(root, "project-"));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return folder;
}
const stepsOf = async (files: Record<string, string>): Promise<string> =>
  (await upgradeSteps(join(project(files), "cotal.yaml"))).map(({ message, next }) => `${message}; ${next}`).join("\n");
const persona = (fields: string) => ({ ".cotal/agents/ada.md": `---\n${fields}\n---\nHelp.\n` });
const SETTLED = "conversations: shared\nmaxTurnsPerHour: 300\n";

test.each([
  ["agent: claude\nmaxTurnsPerHour: 9", "set conversations: shared"],
  ["agent: terminal\ncommand: [cat]\nmaxTurnsPerHour: 9", "every sender and thread but the first"],
  ["agent: claude\nconversations: shared", "set maxTurnsPerHour: 300"],
  [`${SETTLED}agent: claude\nmcpServers: {db: {command: db}}`, "allow its routine tools"],
  [`${SETTLED}agent: claude\npermissions: allow\nmcpServers: {db: {url: "https://example.com"}}`, "used to be ignored"],
  [`${SETTLED}agent: codex\nsandbox: false`, "read your keys"],
  [`${SETTLED}agent: codex`, "could read outside its directory"],
  [
    `${SETTLED}agent: claude\npermissions: allow\npermissionRules: [{decision: deny, tool: fetch}]`,
    "repository's settings",
  ],
  [`${SETTLED}agent: a2a\nurl: https://example.com`, "confirmations: sender"],
  [`${SETTLED}agent: claude\napprovers: [alice]`, "used to be metadata"],
  [`${SETTLED}agent: claude\npromptFormat: xml`, "ada.md:5: promptFormat: expected text or json"],
  [`${SETTLED}agent: acp\ncommand: [a]\npermissions: ask`, "programAsks: true"],
  [`${SETTLED}agent: claude\nx:\n  ${"{a: ".repeat(40)}1${"}".repeat(40)}`, "at most 32 levels"],
])("a persona gets exactly its step: %j", async (fields, step) => {
  expect((await stepsOf(persona(fields))).split("\n")).toEqual([expect.stringContaining(step)]);
});

test.each([
  ["COTAL_AUTH_FACE_CAPABILITY=/keys/x", "COTAL_AUTH_LOOPBACK_SECRET_FILE"],
  ["COTAL_AUTH_ROLES=edge,plane", "write primary"],
  ["COTAL_NODE_IMAGE=node:24-bookworm-slim", "Node 26"],
  ["COTAL_BROKER_SYNC=1s", "syncing every write"],
  ["COTAL_IDP_ISSUER=https://example.com", "COTAL_IDP_REQUIRED_CLAIMS"],
  ["COTAL_MANAGER_EXECUTION=none", "write forward"],
  ["COTAL_A2A_PER_CALLER=4", "each publication"],
  ["COTAL_STRICT=1", "neither true nor false"],
])("the setting %s gets exactly its step", async (line, step) => {
  expect((await stepsOf({ ".env": line })).split("\n")).toEqual([expect.stringContaining(step)]);
});

test.each([
  [
    "services: {auth: {environment: {COTAL_AUTH_FACE_PORT: 7490}}}",
    /^COTAL_AUTH_FACE_PORT in own.yml .*LOOPBACK_PORT$/,
  ],
  ["services: {auth: {environment: !override [COTAL_AUTH_ROLES=plane]}}", /^COTAL_AUTH_ROLES in own.yml .*primary$/],
  ['services: {auth: {environment: {COTAL_AUTH_FACE: "${FACE}"}}}', /^COTAL_AUTH_FACE in own.yml .*LOOPBACK$/],
  ["manager:\n  env:\n    COTAL_MANAGER_EXECUTION: none", /^COTAL_MANAGER_EXECUTION in own.yml .*forward$/],
  ["kind: Service\n---\nenv: {COTAL_AUTH_ROLES: plane}", /^COTAL_AUTH_ROLES in own.yml .*primary$/],
  [
    "env:\n  A: 1\n  COTAL_AUTH_ROLES: a: secret",
    /^\S+own.yml:3: invalid YAML, so its settings were not checked; correct the file$/,
  ],
  ["other: [", /^$/],
  ["env: {COTAL_IDP_ISSUER: https://example.com}", /^$/],
  ['services: {cli: {environment: {COTAL_STRICT: "${COTAL_STRICT:-true}", COTAL_BROKER_SYNC: null}}}', /^$/],
  ["env: {COTAL_STRICT: true} # COTAL_AUTH_FACE: 1", /^$/],
])("the Compose file or Helm values %j get exactly their step", async (text, step) => {
  expect(await stepsOf({ "own.yml": text, ".env": "COTAL_IDP_REQUIRED_CLAIMS=groups=staff" })).toMatch(step);
});

test("a YAML file that cannot be read is reported, and not skipped", async () => {
  expect(await stepsOf({ "own.yml/inside": "" })).toContain("EISDIR");
});

const scheduled = (source: string, more = "") => ({
  "cotal.yaml": `${HEAD}schedules: {nightly: {workflow: flow.js, cron: "0 3 * * *"${more}}}`,
  "flow.js": source,
});

test.each([
  ['for (;;) await wait(message("general"));', "", "previous-step"],
  ['await checkpoint("go", "Go?", { schema: { type: "string" } });', "", "L4022"],
  ['await once(() => ask(ada, { name: "pay" }));', "", "catch L4000"],
  ['await cotal.request({ role: "qa" }, "Check");', ", budget: $5", "countUsage"],
])("the workflow %s gets exactly its step", async (source, more, step) => {
  expect((await stepsOf(scheduled(source, more))).split("\n")).toEqual([expect.stringContaining(step)]);
});

const teamWith = (caller: string, teardown: string) =>
  `${HEAD}agents: {ada: {agent: scripted, conversations: shared}}\nactors: {web: {${caller}}}\n` +
  `publications: {help: {agent: ada, callers: [web]}}\ncommands: {teardown: {command: [./drop]${teardown}}}`;
const EARLIER = { "cotal.yaml": teamWith("", ""), "do.js": "cotal.output(1);", ".env": "COTAL_FACE_PORTS=7490" };
const STEPS = ["web: a listed caller without kind", "COTAL_LOOPBACK_PORT", "automatic: true", "doVersion = 2"];

async function printed(cwd: string, state: string, ...args: string[]) {
  const { code, out, err } = await cli([...args, "--state", state], { cwd });
  return { code, steps: STEPS.filter((step) => (out + err).includes(step)) };
}

test("both commands list the steps with --upgrade, or while the copy from before an upgrade exists", async () => {
  const [folder, state] = [project(EARLIER), mkdtempSync(join(root, "state-"))];
  expect(await printed(folder, state, "team", "check")).toEqual({ code: 0, steps: [] });
  expect(await printed(folder, state, "team", "check", "--upgrade")).toEqual({ code: 0, steps: STEPS });
  expect((await printed(folder, state, "doctor")).steps).toEqual([]);
  expect((await printed(folder, state, "doctor", "--upgrade")).steps).toEqual(STEPS);
  mkdirSync(join(launcherPaths(state).backups, "copy"), { recursive: true });
  expect(await printed(folder, state, "team", "check")).toEqual({ code: 0, steps: STEPS });
  expect((await printed(folder, state, "doctor")).steps).toEqual(STEPS);
}, 120_000);

test("a project that has taken its steps gets none", async () => {
  const folder = project({
    ...persona(
      `${SETTLED}agent: claude\nmcpServers: {db: {command: db}}\npermissionRules: [{decision: allow, server: db}]`,
    ),
    "cotal.yaml": teamWith("kind: caller", ", automatic: true"),
    "do.js": "export const doVersion = 2;\ncotal.output(1);",
    ".env":
      "COTAL_LOOPBACK_PORT=7490\nCOTAL_NODE_IMAGE=node:26\nCOTAL_IDP_ISSUER=https://example.com\nCOTAL_AUTH_POLICY=auto",
  });
  expect(await printed(folder, root, "team", "check", "--upgrade")).toEqual({ code: 0, steps: [] });
  expect(await stepsOf(scheduled('for (;;) await wait(message("a"), { since: "previous-step" });'))).toBe("");
  expect(await upgradeSteps(join(folder, "cotal.yaml"))).toEqual([]);
});
