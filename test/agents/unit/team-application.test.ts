/** The sections of a team file that describe an application, and the plan for a role's holders. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test, vi } from "vitest";
import { loadWorkflows } from "../../../cli/agents/team/application/workflows.ts";
import { planTeam } from "../../../cli/agents/team/plan.ts";
import { personaVersion } from "../../../shared/agents/client/agents.ts";
import { formatPersona } from "../../../shared/agents/files/persona-file.ts";
import { readTeamFile } from "../../../shared/agents/files/team-file.ts";

const folder = mkdtempSync(join(tmpdir(), "cotal-application-"));
const file = join(folder, "cotal.yaml");
afterAll(() => rmSync(folder, { recursive: true }));
writeFileSync(join(folder, "ok.js"), "cotal.output(1);");
writeFileSync(join(folder, "broken.js"), "cotal.output(missing);");

const AGENTS = "agents: {writer: {agent: scripted, role: write}}";
const write = (...lines: string[]) => writeFileSync(file, ["apiVersion: cotal/v1", "kind: Mesh", ...lines].join("\n"));
const team = (...lines: string[]) => (write(...lines), readTeamFile(file));

test("the example's file declares a service's actor, callers and a publication", () => {
  const { application, roles } = readTeamFile("examples/support-triage/cotal.yaml");
  expect(application).toMatchObject({
    actors: [{ name: "orders", kind: "program", capabilities: ["serve"] }, { name: "shop", kind: "caller" }, {}],
    services: ["com.example.orders"],
    publications: [{ name: "support", workflow: "examples/support-triage/ticket.js", callers: ["shop"] }],
    retentionDays: 14,
  });
  expect(roles.get("classifier")).toMatchObject({ holders: 1, drainMs: 300_000 });
});

test("an approver is an actor of the file if it has one of that name, and otherwise a person", () => {
  const withApprovers = (approvers: string, actors = "{lead: {}, other: {}}") =>
    team("name: it", `agents: {writer: {agent: scripted, approvers: ${approvers}}}`, `actors: ${actors}`);
  const { personas, application } = withApprovers("[lead, other.cli, owner]");
  expect(personas[0].approvers).toEqual(["owner.lead", "other.cli", "owner"]);
  expect(application.actors.map(({ capabilities }) => capabilities)).toEqual([["approve-named"], []]);
  expect(() => withApprovers("[lead]", "{lead: {kind: caller}}")).toThrow("its approver lead is a caller");
  expect(() => withApprovers("[writer]")).toThrow("its approver writer is an agent");
  expect(() => withApprovers("[]")).toThrow("expected 1 to 16 approvers");
  expect(() => withApprovers('"*"')).toThrow("expected a name such as alice");
});

test("a field of an agent that is named like a new section stays metadata", () => {
  const { personas, roles } = team("agents: {writer: {agent: scripted, role: write, holders: 3, url: '${X}'}}");
  expect(personas[0].metadata).toEqual({ holders: "3", url: "${X}" });
  expect(roles.size).toBe(0);
});

test("an A2A agent's url can be a variable", () => {
  const url = (text: string) => team(`agents: {far: {agent: a2a, url: "${text}"}}`).personas[0].url;
  expect(url("${FAR_URL:-http://127.0.0.1:9}")).toBe("http://127.0.0.1:9");
  expect(() => url("${FAR_URL}")).toThrow("FAR_URL is not set");
  vi.stubEnv("FAR_URL", "http://far:9");
  expect(url("${FAR_URL:-http://127.0.0.1:9}")).toBe("http://far:9");
  vi.unstubAllEnvs();
});

test("a section for the operator needs a name", () => {
  expect(() => team("actors: {shop: }")).toThrow("needs a name for the team");
  expect(team("name: a", "actors: {shop: }").application.actors).toHaveLength(1);
});

test.each([
  ["roles: {read: 2}", "no agent has this role"],
  ["roles: {write: 65}", "at most 64"],
  ["roles: {write: {holder: 2}}", "unknown field"],
  ["retention: 6d", "from 7d to 3650d, or none"],
  ["retention: 30", "from 7d to 3650d, or none"],
  ["retention: {dm: 30d}", "from 7d to 3650d, or none"],
  ["actors: {cli: }", "reserved"],
  ["actors: {writer: }", "an agent has the same name"],
  ["actors: {a-b: }", "letters, digits and _"],
  ["actors: {shop: {capabilities: [fly]}}", 'the capability "fly" is unknown'],
  ["actors: {shop: {kind: caller, role: write}}", "a caller cannot take requests"],
  ["services: {orders: shop}", "such as com.example.orders"],
  ["services: {com.example.orders: shop}", "shop is not a program"],
  ["actors: {shop: {kind: program}}\npublications: {p: {role: write, callers: shop}}", "is a full credential"],
  ["publications: {p: {role: write, callers: [shop]}}", "shop is not in the section actors"],
  ["actors: {shop: }\npublications: {p: {callers: shop}}", "exactly one of agent, role and workflow"],
  ["actors: {shop: }\npublications: {p: {role: write, callers: shop, budget: 5usd}}", "only a workflow"],
  ["actors: {shop: }\npublications: {p: {role: write, callers: shop, maxOpen: 65}}", "at most 64"],
  ["actors: {shop: }\npublications: {p: {workflow: ok.js, callers: shop}}", "lacks the capability run"],
  ["roles: {write: 1}\nactors: {shop: }\npublications: {p: {agent: writer, callers: shop}}", "get new names"],
  ["schedules: {s: {workflow: ok.js, cron: '* * * * *', input: {days: 7}}}", "expected JSON in quotes"],
  ["schedules: {s: {workflow: ok.js, cron: '* * * * *', input: '[1234567890123456789]'}}", "too large to send exactly"],
  ["schedules: {s: {workflow: ok.js, cron: never}}", "schedules.s: the cron expression"],
  ["schedules: {s: {workflow: ok.js, cron: '* * * * *', budget: lots}}", "schedules.s: "],
  ["schedules: {s: {workflow: broken.js, cron: '* * * * *'}}", "is not a valid workflow"],
  ["schedules: {s: {workflow: missing.js, cron: '* * * * *'}}", "missing.js"],
])("%j is refused", (lines, message) => {
  const out = { item: () => undefined, note: () => undefined };
  expect(() => loadWorkflows(out, team("name: a", AGENTS, lines).application)).toThrow(message);
});

function plan(roles: string, running: Record<string, object>, usedNames: string[] = []) {
  const { personas, roles: parsed } = team(AGENTS, roles);
  const current = {
    team: "t",
    persona: "writer",
    state: "idle",
    personaVersion: personaVersion(formatPersona(personas[0])),
  };
  const agents = Object.entries(running).map(([name, fields], spawnedAt) => ({
    ...current,
    name,
    spawnedAt,
    ...fields,
  }));
  const changes = planTeam({ labels: ["t"], personas, roles: parsed, usedNames }, agents);
  return changes.map(({ action, name }) => `${action} ${name}`);
}
const OLD = { personaVersion: "old" };

test("a new version gets new names, and the old holders drain", () => {
  expect(plan("roles: {write: 2}", { writer_1: OLD }, ["writer_4"])).toEqual([
    "drain writer_1",
    "start writer_5",
    "start writer_6",
  ]);
});

test("of too many holders, the oldest that work stay", () => {
  const running = { writer_1: { state: "restarting" }, writer_2: {}, writer_3: {} };
  expect(plan("roles: {write: 1}", running)).toEqual(["drain writer_1", "keep writer_2", "drain writer_3"]);
});

test("a holder that is draining does not count", () => {
  expect(plan("roles: {write: 1}", { writer_1: { state: "stopping" } })).toEqual(["drain writer_1", "start writer_2"]);
});

test("listing a role keeps its agent, and unlisting it drains its holders", () => {
  expect(plan("roles: {write: 2}", { writer: {} })).toEqual(["keep writer", "start writer_1"]);
  expect(plan("", { writer_1: {} })).toEqual(["drain writer_1", "start writer"]);
  expect(plan("", { writer: OLD })).toEqual(["replace writer"]);
});
