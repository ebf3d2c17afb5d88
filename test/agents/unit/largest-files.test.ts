/** A persona or a team file just inside each limit that the manual states loads. */
import { expect, test } from "vitest";
import { parsePersona } from "../../../shared/agents/files/persona-file.ts";
import { readTeamFile } from "../../../shared/agents/files/team-file.ts";
import { KIB, justUnder, listOf } from "../../support/sized-inputs.ts";
import { writeScratch } from "../../support/workflows/dry-run.ts";

const loadsPersona =
  (fields: object, instructions = "Help.") =>
  () =>
    expect(
      parsePersona(`---\n${JSON.stringify({ agent: "claude", ...fields })}\n---\n${instructions}`, "a.md").warnings,
    ).toEqual([]);

const TEAM = "apiVersion: cotal/v1\nkind: Mesh\nagents:\n  a: {agent: scripted, instructions: Help.}\n#";
const entriesOf = (prefix: string, entry: object) => Object.fromEntries(listOf(100, (n) => [prefix + n, entry]));

function expectLargestApplicationLoads() {
  const team = {
    apiVersion: "cotal/v1",
    kind: "Mesh",
    name: "large",
    agents: { a: { agent: "scripted", role: "triage", instructions: "Help." } },
    roles: { triage: { perCaller: { maxOpenRequests: 10_000 } } },
    actors: entriesOf("a", { kind: "program", capabilities: ["serve"] }),
    services: Object.fromEntries(listOf(100, (n) => [`com.example.s${n}`, `a${n}`])),
    publications: entriesOf("p", { role: "triage", callers: ["a0"], fullSecrets: true }),
    schedules: entriesOf("s", { workflow: "report.js", cron: "0 9 * * *" }),
  };
  const { application } = readTeamFile(writeScratch({ "cotal.yaml": JSON.stringify(team), "report.js": "log(1);" }));
  for (const section of ["services", "publications", "schedules"]) expect(application[section]).toHaveLength(100);
}

const LIMITS = [
  ["a persona can have up to 64 KiB", loadsPersona({}, justUnder(64 * KIB))],
  ["a team file up to 256 KiB", () => readTeamFile(writeScratch({ "cotal.yaml": TEAM.padEnd(256 * KIB) }))],
  [
    "up to 32 servers",
    loadsPersona({ mcpServers: Object.fromEntries(listOf(32, (n) => [`s${n}`, { command: "a" }])) }),
  ],
  ["sections with 100 entries", expectLargestApplicationLoads],
  ["up to 64 turns at once", loadsPersona({ maxConcurrentTurns: 64 })],
  [
    "up to 256 permission rules",
    loadsPersona({ permissionRules: listOf(256, (n) => ({ decision: "deny", command: `c${n}` })) }),
  ],
] as const;

test.each(LIMITS)("%s", async (_limit, useLargestInput) => {
  await expect(Promise.try(useLargestInput)).resolves.not.toThrow();
});
