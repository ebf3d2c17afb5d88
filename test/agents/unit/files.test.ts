import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterAll, describe, expect, test } from "vitest";
import { parseDefinedPersona, parseStoredPersona } from "../../../shared/agents/files/defined-persona.ts";
import { formatPersona, parsePersona, readPersonaFile } from "../../../shared/agents/files/persona-file.ts";
import { readTeamFile } from "../../../shared/agents/files/team-file.ts";
import { refusal } from "../../support/refusal.ts";

const folder = mkdtempSync(join(tmpdir(), "cotal-team-"));
mkdirSync(join(folder, ".cotal/agents"), { recursive: true });
afterAll(() => rmSync(folder, { recursive: true }));

function save(name: string, text: string) {
  writeFileSync(join(folder, name), text);
  return join(folder, name);
}

const persona = (fields: string) => parsePersona(`---\nagent: gemini\n${fields}\n---\nReview.\n`, "reviewer.md");
const team = (body: string) => readTeamFile(save("cotal.yaml", `apiVersion: cotal/v1\nkind: Mesh\n${body}`));

describe("persona files", () => {
  test("a file with a byte order mark and CRLF gets the defaults", () => {
    const file = save("a.md", "\uFEFF---\r\nagent: qwen\r\nsubscribe: general\r\n---\r\nOne.\r\n---\r\nTwo.\r\n");
    expect(readPersonaFile(file).persona).toEqual({
      name: "a",
      agent: "qwen",
      subscribe: ["general"],
      allowSubscribe: ["general"],
      allowPublish: [],
      permissions: "ask",
      instructions: "One.\n---\nTwo.",
      metadata: {},
    });
  });

  test.each([
    ['subscribe: ["#general", 007] # a comment', { subscribe: ["general", "007"] }],
    ["subscribe: general, reviews", { subscribe: ["general", "reviews"] }],
    ["subscribe:", { subscribe: [] }],
    ["model: 4.10", { model: "4.10" }],
    ["supervise: no", { supervise: false }],
    ["supervise: {maxRestarts: 0, restartWindow: 2m}", { supervise: { maxRestarts: 0, restartWindow: 120_000 } }],
    ["maxTokensPerDay: 1_000_000\nturnTimeout: 90s", { maxTokensPerDay: 1e6, turnTimeout: 90_000 }],
    ["color: blue", { metadata: { color: "blue" } }],
  ])("reads and writes back %j", (fields, expected) => {
    const parsed = persona(fields);
    expect(parsed).toMatchObject({ persona: expected, warnings: [] });
    expect(parsePersona(formatPersona(parsed.persona), "other.md")).toEqual(parsed);
  });

  test.each([
    ["subscribe: #general", "3: subscribe: YAML reads #general"],
    ["subscribe: [a, #general]", "3: subscribe: YAML reads #general"],
    ["allowPublish:\n  - a\n  - #general", "5: allowPublish: YAML reads #general"],
    ["subscribe:\n  - a\n  - b..c", "5: subscribe.1:"],
    ["subscribe: a b", "3: subscribe.0: separate channels"],
    ["subscribe: a\nallowSubscribe: b", "3: subscribe: a is not in allowSubscribe"],
    ["permissions: always", "3: permissions: expected ask, allow or deny"],
    ["turnTimeout: 30", "3: turnTimeout: expected a duration"],
    ["command: node agent.js", "3: command: expected a list"],
    ["env: [KEY=secret]", "3: env.0: list the names"],
    ["role:\u00a0a\nmodel: b", "3: invalid YAML: the line contains a non-breaking space"],
    ["```yaml\nmodel: b", "3: invalid YAML: the line contains a Markdown code fence"],
    ["agent: qwen", "3: invalid YAML"],
  ])("rejects %j with its line and field", (fields, expected) => {
    const { message } = refusal(() => persona(fields));
    expect(message).toContain(`reviewer.md:${expected}`);
    expect(message).not.toContain("secret");
  });

  test.each([
    ["subscibe: general", "did you mean subscribe?"],
    ["\u001B[32mpermissions\u001B[0m: deny", "did you mean permissions?"],
    ["allow_publish: [a]", "did you mean allowPublish?"],
    ["description: posts in #reviews", "YAML reads #reviews"],
    ["subscribe:\n  #general", "YAML reads #general"],
  ])("warns about %j", (fields, expected) => {
    expect(persona(fields).warnings).toEqual([expect.stringContaining(expected)]);
  });

  test("any description survives being written and read", async () => {
    const descriptions = fc.string({
      unit: fc.constantFrom("a", " ", "\n", "\r", "#", ": ", "---", '"'),
      minLength: 1,
    });
    await fc.assert(
      fc.property(descriptions, (description) => {
        const original = { ...persona("").persona, description };
        expect(parsePersona(formatPersona(original), "a.md").persona).toEqual(original);
      }),
      { seed: 1 },
    );
  });

  test("a field that is given twice is refused with its line, also in a nested map", () => {
    expect(refusal(() => persona("model: a\nrole: b\nmodel: c")).message).toMatch(
      /:5: invalid YAML: Map keys must be unique/,
    );
    expect(refusal(() => persona("launchOptions:\n  a: b\n  a: c")).message).toMatch(
      /:5: invalid YAML: Map keys must be unique/,
    );
  });

  test("deep nesting and expanding aliases are rejected", () => {
    const aliases = Array.from({ length: 20 }, (_, n) => `a${n + 1}: &a${n + 1} [*a${n}, *a${n}, *a${n}]`);
    expect(refusal(() => persona(`a0: &a0 [x]\n${aliases.join("\n")}`)).code).toBe("bad-request");
    expect(refusal(() => persona(`tags: ${"[".repeat(20_000)}${"]".repeat(20_000)}`)).code).toBe("bad-request");
  });
});

test.each(["", "description: Reviews: anything\n"])(
  "a stored persona loads with a field that is too deep for a file: %j",
  (more) => {
    const text = `---\n${more}agent: gemini\nrole: qa\nnotes:\n  ${"{a: ".repeat(200)}1${"}".repeat(200)}\n---\nReview.\n`;
    expect(refusal(() => parseDefinedPersona(text, "ada.md")).message).toMatch(/nested too deeply/);
    expect(parseStoredPersona(text, "ada.md")).toMatchObject({
      persona: { agent: "gemini", role: "qa", instructions: "Review." },
      warnings: [expect.stringContaining("notes: this field has no effect")],
    });
  },
);

describe("team files", () => {
  test.each([100, 1000, 3000, 20_000])("a value that is nested %i levels deep is refused with that cause", (depth) => {
    for (const value of ["[".repeat(depth) + "]".repeat(depth), `\n      ${"- ".repeat(depth)}x`]) {
      const { message } = refusal(() => team(`agents:\n  ada:\n    agent: scripted\n    launchOptions: ${value}`));
      expect(message).toMatch(/nested too deeply/);
    }
  });

  save(".cotal/agents/coder.md", "---\nagent: gemini\nsubscribe: general\n---\nWrite code.\n");

  test("combines persona files, overrides and channels", () => {
    const { personas } = team(`
x-common: &common {agent: qwen}
agents:
  coder:
  second: .cotal\\agents\\coder.md
  third: {persona: coder, subscribe: other}
  inline: {<<: *common, instructions: Help.}
channels:
  "#reviews": {subscribe: coder, allowSubscribe: [inline], allowPublish: [coder, second]}
`);
    expect(personas).toMatchObject([
      { name: "coder", subscribe: ["general", "reviews"], allowSubscribe: ["general", "reviews"] },
      { name: "second", subscribe: ["general"], allowPublish: ["reviews"], instructions: "Write code." },
      { name: "third", agent: "gemini", allowSubscribe: ["other"], allowPublish: [] },
      { name: "inline", agent: "qwen", subscribe: [], allowSubscribe: ["reviews"], instructions: "Help." },
    ]);
  });

  test.each([
    ["agent:\n  coder:", "3: agent: expected the name of the default preset"],
    ["agnets:\n  coder:", "3: agnets: unknown field"],
    ["agents:\n  a: missing.md", "4: agents.a: the persona file"],
    ["agents:\n  a:\n    agent: acp", "5: agents.a.agent: acp needs a command"],
    ["agents:\n  a-b: coder\n  a_b: coder", "5: agents.a_b: this is the same agent"],
    ["agents:\n  coder:\nchannels:\n  x:\n    subscribe: [bob]", "7: channels.x.subscribe: bob is not listed"],
    ["agents:\n  coder:\nchannels:\n  #x:\n    subscribe: [coder]", "6: YAML reads #x"],
    ["agents:\n  coder:\nchannels:\n  y:\n  #x:\n    subscribe: [coder]", "7: YAML reads #x"],
  ])("rejects %j with its line", (body, expected) => {
    expect(refusal(() => team(body)).message).toContain(`cotal.yaml:${expected}`);
  });
});
