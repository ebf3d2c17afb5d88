/** The field `peers` in persona and team files. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { parseStoredPersona } from "../../../shared/agents/files/defined-persona.ts";
import { formatPersona, parsePersona } from "../../../shared/agents/files/persona-file.ts";
import { readTeamFile } from "../../../shared/agents/files/team-file.ts";

const parse = (line: string) => parsePersona(`---\n${line}\n---\n`, "lead.md");

function team(...lines: string[]) {
  const directory = mkdtempSync(join(tmpdir(), "cotal-peers-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, "cotal.yaml");
  writeFileSync(
    file,
    ["apiVersion: cotal/v1", "kind: Mesh", "name: shop", "agent: claude", "agents:", ...lines].join("\n"),
  );
  return readTeamFile(file);
}

test.each([
  ['peers: [billing, "@ada"]', { billing: "", "@ada": "" }],
  ["peers:\n  billing: Reads invoices\n  shipping:", { billing: "Reads invoices", shipping: "" }],
])("%j is read, and is the same after it has been written", (line, peers) => {
  const { persona, warnings } = parse(line);
  expect([persona.peers, warnings]).toEqual([peers, []]);
  expect(parsePersona(formatPersona(persona), "lead.md").persona).toEqual(persona);
});

test.each([
  "Ada and Bob",
  "[Ada Lovelace]",
  "[user]",
  '[ada, "@ada"]',
  "[[billing]]",
  "[{billing: x}]",
  `[${"a".repeat(41)}]`,
])("peers: %s is an error in a file, and a stored persona loads without it", (value) => {
  expect(() => parse(`peers: ${value}`)).toThrow(/lead\.md:2: peers.*: expected /);
  const { persona, warnings } = parseStoredPersona(`---\npeers: ${value}\n---\n`, "lead.md");
  expect([persona.peers, warnings]).toEqual([undefined, [expect.stringContaining("peers: this field has no effect")]]);
});

test("a peer has the description of its own persona, unless the list gives one", () => {
  const { personas, warnings } = team(
    '  lead: { peers: { billing: , shipping: Knows parcels, "@ada": } }',
    "  bill: { role: billing, description: Reads invoices }",
    "  ship: { role: shipping, description: Ships }",
    "  ada: { agent: program, command: [node, ada.js] }",
  );
  expect([personas[0].peers, warnings]).toEqual([
    { billing: "Reads invoices", shipping: "Knows parcels", "@ada": "" },
    [],
  ]);
});

test.each([
  ["Billing", "its peer Billing is no role of this file; did you mean the role billing?"],
  ["bill", 'its peer bill is no role of this file; write "@bill" for the agent of that name'],
  ['"@billing"', "its peer billing is no agent of this file; did you mean the role billing?"],
  ['"@ship"', "its peer ship is no agent of this file"],
  ["legal", "its peer legal is no role of this file; its questions wait unless something else provides it"],
])("a team whose lead has the peer %s gets the warning %j", (peer, warning) => {
  const { warnings } = team(
    `  lead: { peers: [orders, ${peer}] }`,
    "  bill: { role: billing }",
    "  ship: { role: shipping }",
    "roles: { shipping: 2 }",
    "actors: { stock: { role: orders } }",
  );
  expect(warnings).toEqual([expect.stringContaining(warning)]);
});
