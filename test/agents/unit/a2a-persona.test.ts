import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { parseDefinedPersona, parseStoredPersona } from "../../../shared/agents/files/defined-persona.ts";
import { formatPersona, parsePersona } from "../../../shared/agents/files/persona-file.ts";
import { readTeamFile } from "../../../shared/agents/files/team-file.ts";
import { checkLaunch } from "../../../shared/agents/programs/find.ts";

const textOf = (...fields: string[]): string => `---\n${fields.join("\n")}\n---\n`;
const A2A = ["agent: a2a", "url: http://triage:9000/a2a"];
const HEADERS = 'headers: {Authorization: "Bearer ${TOKEN}"}';

test("a stored persona may name only an allowed origin, and a file any", () => {
  const launch = (parse, origins: string, ...fields: string[]) =>
    checkLaunch(parse(textOf(...A2A, ...fields), "a.md").persona, ".", { COTAL_MANAGER_A2A_ORIGINS: origins }).a2a;
  expect(launch(parsePersona, "").origins).toEqual(["http://triage:9000"]);
  expect(launch(parseStoredPersona, "https://a.example, HTTP://Triage:9000/").url).toBe("http://triage:9000/a2a");
  for (const origins of ["", "http://triage:900", "https://triage:9000", "http://triage:9000/other"])
    expect(() => launch(parseStoredPersona, origins, "isFromClient: false")).toThrow("may not call http://triage:9000");
});

test("only a file can have headers, whose variables must be set", () => {
  const { persona } = parsePersona(textOf(...A2A, HEADERS), "a.md");
  expect(parsePersona(formatPersona(persona), "a.md").persona).toEqual(persona);
  expect(checkLaunch(persona, ".", { TOKEN: "abc\n" }).a2a.headers).toEqual({ Authorization: "Bearer abc" });
  expect(() => checkLaunch(persona, ".", {})).toThrow("TOKEN is not set");
  expect(() => checkLaunch(persona, ".", { TOKEN: "a\nb" })).toThrow("invalid character");
  expect(() => parseDefinedPersona(textOf(...A2A, HEADERS), "a.md")).toThrow("may set headers");
});

test("only a file can name a source of tokens, and only one", () => {
  const file = "bearerTokenFile: /run/token";
  const client = 'oauthClient: {tokenUrl: "https://login/token", clientId: cotal, clientSecret: "${TOKEN}"}';
  const launch = (...fields: string[]) =>
    checkLaunch(parsePersona(textOf(...A2A, ...fields), "a.md").persona, ".", { TOKEN: "abc" }).a2a;
  expect(launch(file).bearerTokenFile).toBe("/run/token");
  expect(launch(client)).toMatchObject({ oauthClient: { clientSecret: "abc" }, secrets: ["abc"] });
  expect(() => launch(file, client)).toThrow("more than one credential");
  expect(() => launch(file, HEADERS)).toThrow("more than one credential");
  expect(() => launch("bearerTokenFile: token")).toThrow("absolute path");
  for (const field of [file, client, "confirmations: sender"])
    for (const parse of [parseDefinedPersona, parseStoredPersona])
      expect(() => parse(textOf(...A2A, field), "a.md")).toThrow(`may set ${field.split(":")[0]}`);
});

test.each([
  [["agent: a2a"], "needs a url"],
  [["agent: a2a", "url: localhost:9000"], "expected an address"],
  [["agent: a2a", "url: http://user:word@triage"], "without a user"],
  [[...A2A, "sandbox: true"], "cannot confine"],
  [[...A2A, "conversations: shared", "maxConcurrentTurns: 2"], "one turn at a time"],
  [["agent: terminal", "command: sh", "conversations: per-thread"], "apart"],
])("%j is refused", (fields, message) => {
  expect(() => parsePersona(textOf(...fields), "a.md")).toThrow(message);
});

test("in any other persona, url is still metadata, even if a spawn changes its agent", () => {
  const { persona, warnings } = parseStoredPersona(textOf("url: http://triage:9000"), "a.md");
  expect([persona.metadata, warnings]).toEqual([{ url: "http://triage:9000" }, []]);
  expect(() => checkLaunch({ ...persona, agent: "a2a" }, ".", {})).toThrow("it has no url");
});

test("streaming can be turned off, and another value is an error except in a stored persona", () => {
  const parse = (field: string) => parseStoredPersona(textOf(...A2A, field), "a.md");
  const { persona, warnings } = parse("streaming: false");
  expect([persona.streaming, persona.metadata, warnings]).toEqual([false, {}, []]);
  expect(parseStoredPersona(formatPersona(persona), "a.md").persona).toEqual(persona);
  expect(checkLaunch(persona, ".", { COTAL_MANAGER_A2A_ORIGINS: "http://triage:9000" }).a2a.streaming).toBe(false);
  expect(() => parsePersona(textOf(...A2A, "streaming: tokens"), "a.md")).toThrow(/streaming: expected true or false/);
  const stored = parse("streaming: tokens");
  expect(stored.persona.streaming).toBeUndefined();
  expect(stored.warnings).toEqual([expect.stringContaining("streaming: this field has no effect")]);
  expect(parse("streamng: false").warnings).toEqual([expect.stringContaining("did you mean streaming?")]);
});

/** Reads a team with the agent `triage`, and with a persona file for it if `file` has fields. */
function readTriage(team: string, entry: string, ...file: string[]) {
  const directory = mkdtempSync(join(tmpdir(), "cotal-a2a-team-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  mkdirSync(join(directory, ".cotal/agents"), { recursive: true });
  if (file.length > 0) writeFileSync(join(directory, ".cotal/agents/triage.md"), textOf(...file));
  const text = `apiVersion: cotal/v1\nkind: Mesh\n${team}\nagents:\n  triage: {${entry}}\n`;
  writeFileSync(join(directory, "cotal.yaml"), text);
  const { personas, warnings } = readTeamFile(join(directory, "cotal.yaml"));
  return { ...personas[0], warnings };
}

const ENTRY = 'url: "http://triage:9000", streaming: false';
const FILE = ["url: http://triage:9000", "streaming: false"];

test.each([
  ["the team's default", "the entry", ["agent: a2a", ENTRY]],
  ["the team's default", "a variable", ["agent: a2a", 'url: "${NO_SUCH_URL:-http://triage:9000}", streaming: false']],
  ["the team's default", "the persona file", ["agent: a2a", "", ...FILE]],
  ["the entry", "the persona file", ["", "agent: a2a", ...FILE]],
  ["the persona file", "the entry", ["", ENTRY, "agent: a2a"]],
  ["the persona file", "both", ["", ENTRY, "agent: a2a", "url: http://other:1"]],
])("in a team file, a2a can come from %s, and its fields from %s", (_agent, _fields, [team, entry, ...file]) => {
  const { metadata, warnings, ...persona } = readTriage(team, entry, ...file);
  expect(persona).toMatchObject({ agent: "a2a", url: "http://triage:9000", streaming: false });
  expect([metadata, warnings]).toEqual([{}, []]);
});

test("the default agent: a2a still needs a url, and leaves other presets alone", () => {
  expect(() => readTriage("agent: a2a", "role: triage")).toThrow("a2a needs a url");
  for (const entry of ["agent: claude", "command: [node, agent.js]"])
    expect(readTriage("agent: a2a", `${entry}, url: wiki`).metadata).toEqual({ url: "wiki" });
});
