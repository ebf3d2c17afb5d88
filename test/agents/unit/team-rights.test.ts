/** Team files in the shapes that people write for other implementations, and the rights that they give. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, test } from "vitest";
import { readTeamFile } from "../../../shared/agents/files/team-file.ts";
import { runCommand } from "../../support/programs/cli.ts";
import { refusal } from "../../support/refusal.ts";

const folder = mkdtempSync(join(tmpdir(), "cotal-team-rights-"));
const file = join(folder, "cotal.yaml");
afterAll(() => rmSync(folder, { recursive: true }));

mkdirSync(join(folder, ".cotal/agents"), { recursive: true });
function persona(name: string, fields: string): string {
  const path = join(folder, ".cotal/agents", `${name}.md`);
  writeFileSync(path, `---\n${fields}\n---\nWork.\n`);
  return path;
}
function team(body: string) {
  writeFileSync(file, `apiVersion: cotal/v1\nkind: Mesh\n${body}\n`);
  return readTeamFile(file);
}
const containing = (text: string): unknown => expect.stringContaining(text);

const LEAD = persona(
  "lead",
  "agent: scripted\nrole: lead\nsubscribe: [general, ops]\nallowPublish: [general, ops]\ncapabilities: [spawn]",
);
const CHANNELS = "channels:\n  general: {subscribe: [lead]}";

describe("fields", () => {
  test("the default preset applies to agents that choose none", () => {
    persona("plain", "role: qa");
    persona("custom", "command: [node, agent.js]");
    const agents = "{plain: , custom: , lead: , inline: {instructions: Help.}, own: {agent: gemini-cli}}";
    expect(team(`agent: claude-code\nagents: ${agents}`).personas.map(({ agent }) => agent)).toEqual([
      "claude",
      undefined,
      "scripted",
      "claude",
      "gemini",
    ]);
  });

  test("channel settings override the defaults, and an invalid one is left out with a warning", () => {
    const { channels, warnings } = team(`defaults: {replay: true, replayWindow: 50, deliveryClass: durable}
agents: {}
channels:
  stock:
    description: >
      Stock levels.
    replay: false
  alerts: {deliveryClass: live, replayWindow: 24h, description: ${"x".repeat(201)}}
  team.>:`);
    expect(channels).toEqual([
      { channel: "stock", config: { replay: false, deliveryClass: "durable", description: "Stock levels." } },
      { channel: "alerts", config: { replay: true, deliveryClass: "live", replayWindow: "24h" } },
    ]);
    expect(warnings).toEqual([
      containing(":3: defaults.replayWindow: this value has no effect; expected a duration"),
      containing(":10: channels.alerts.description: this value has no effect; expected text of at most 200"),
      containing(":11: channels.team.>: settings have no effect on a pattern"),
    ]);
  });

  test("fields that have no effect are accepted with a warning that does not quote them", () => {
    const { warnings } = team(`broker: {servers: "nats://me:hunter2@host", auth: false}
runtime: tmux
agents:
  lead: {prompt: Begin., continuity: exact, personaPermission: reject}`);
    expect(warnings.map((warning) => /: (\S+): this field has no effect/.exec(warning)?.[1])).toEqual([
      "broker",
      "runtime",
      "agents.lead.prompt",
      "agents.lead.continuity",
      "agents.lead.personaPermission",
    ]);
    expect(warnings.join("\n")).not.toContain("hunter2");
  });

  test.each([
    ["agent: unknown\nagents: {}", "3: agent: expected one of"],
    ["agent: claude\nagents:\n  laed:", "5: agents.laed: the persona file"],
    ["agent: claude\nagents:\n  a: {persona: missing.md}", "5: agents.a: the persona file"],
    ["personaPermissions: none\nagents: {}", "3: personaPermissions: expected merge, include or reject"],
    ["agents:\n  lead: {personaPermissions: false}", "4: agents.lead.personaPermissions: expected merge"],
    ["agents: {}\ndefaults: {allowPublish: [lead]}", "4: defaults.allowPublish: unknown field"],
    ["agents: {}\nchannels:\n  a: {alowPublish: []}", "5: channels.a.alowPublish: unknown field"],
  ])("rejects %j", (body, expected) => {
    expect(refusal(() => team(body)).message).toContain(`cotal.yaml:${expected}`);
  });
});

describe("personaPermissions", () => {
  const both = ["general", "ops"];
  test.each([
    ["", both, both, ["spawn"], 1],
    ["personaPermissions: merge", both, both, ["spawn"], 0],
    ["personaPermissions: include", both, ["ops"], ["spawn"], 0],
    ["personaPermissions: reject", ["general"], [], undefined, 0],
  ])("with %j", (policy, reads, posts, capabilities, warningCount) => {
    const { personas, rightsWarnings } = team(`${policy}\nagents: {lead: }\n${CHANNELS}`);
    expect(personas).toMatchObject([{ role: "lead", subscribe: reads, allowSubscribe: reads, allowPublish: posts }]);
    expect(personas[0]?.capabilities).toEqual(capabilities);
    expect(rightsWarnings).toHaveLength(warningCount);
  });

  test("an entry overrides the file's value, and its own rights always apply", () => {
    const { personas } = team(`personaPermissions: reject
agents:
  lead: {allowPublish: [notes], capabilities: [run]}
  second: {persona: lead, personaPermissions: include}
${CHANNELS}`);
    expect(personas).toMatchObject([
      { allowSubscribe: ["general"], allowPublish: ["notes"], capabilities: ["run"] },
      { allowSubscribe: ["ops"], allowPublish: ["ops"], capabilities: ["spawn"] },
    ]);
    expect(personas[1]?.metadata).toEqual({});
  });

  test("with include, a pattern cannot add a right on a listed channel", () => {
    persona("wide", "subscribe: [team.news]\nallowSubscribe: [team.>]\nallowPublish: ['>', ops.*]");
    const body = (members: string) => `personaPermissions: include\nagents: {wide: }\nchannels:\n  team.hr: ${members}`;
    const closed = team(body("{}"));
    expect(closed.personas).toMatchObject([{ allowSubscribe: ["team.news"], allowPublish: ["ops.*"] }]);
    expect(closed.rightsWarnings).toEqual([containing("(allowSubscribe team.>, allowPublish >)")]);
    expect(team(body("{subscribe: wide}")).personas).toMatchObject([{ allowSubscribe: ["team.>", "team.hr"] }]);
  });

  test("there is no warning if the persona adds nothing, or the file has no channels", () => {
    persona("modest", "role: qa\nsubscribe: general");
    expect(team("agents: {modest: }\nchannels:\n  general: {subscribe: modest}").rightsWarnings).toEqual([]);
    expect(team("agents: {modest: }\nchannels: {}").rightsWarnings).toHaveLength(1);
    expect(team("agents: {lead: }").rightsWarnings).toEqual([]);
    const restated = "{subscribe: ops, allowPublish: ops, capabilities: spawn}";
    expect(team(`agents: {lead: ${restated}}\nchannels: {}`).rightsWarnings).toEqual([]);
  });
});

test("team check shows the source of each right, and warns about those that only a persona gives", async () => {
  team(`agents:\n  lead: {allowPublish: [notes]}\n${CHANNELS}`);
  const { code, out, err } = await runCommand(["team", "check", file]);
  expect(code).toBe(0);
  expect(err).toContain("adds rights that this file does not give (subscribe ops, capabilities spawn)");
  expect(out.split("\n").map((line) => line.split(/ {2,}/).slice(1))).toEqual(
    expect.arrayContaining([
      ["subscribe", "general", `${file} (channels)`],
      ["allowPublish", "notes", `${file} (agents)`],
      ["subscribe", "general,ops", LEAD],
      ["allowPublish", "general,ops", `${LEAD} (not applied)`],
      ["capabilities", "spawn", LEAD],
    ]),
  );
  const items = (await runCommand(["team", "check", file, "--json"])).items();
  expect(items.find(({ kind }) => kind === "team-agent")?.["rights"]).toContainEqual({
    right: "capabilities",
    value: "spawn",
    source: "persona",
    file: LEAD,
    applied: true,
  });
});
