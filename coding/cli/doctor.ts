/** The checks of `cotal doctor` for coding tasks. */
import type { WorktreeInfo } from "../contract/workspace.ts";
import { type Agents, agentsOf } from "../client/agents.ts";
import type { PersonaInfo, StatusAnswer } from "../../shared/agents/contract/manager-shapes.ts";
import type { Finding } from "../../shared/spaces/contract/provisioner-shapes.ts";
import { formatBytes, plural } from "../../cli/core/output/text.ts";
import type { Note } from "../../cli/spaces/doctor/server-findings.ts";
import type { DoctorChecks } from "../../cli/extension.ts";
import { SKIPPED_TEARDOWN } from "./task/teardown.ts";

export function worktreeFindings(worktrees: readonly WorktreeInfo[]): Note[] {
  const unused = worktrees.filter(({ inUse, path }) => !inUse && path !== undefined);
  if (unused.length === 0) return [];
  const sizes = unused.flatMap(({ bytes }) => bytes ?? []);
  const total = formatBytes(sizes.reduce((sum, bytes) => sum + bytes, 0));
  const unmeasured = sizes.length < unused.length ? `, without ${unused.length - sizes.length} not measured yet` : "";
  return [
    {
      check: "worktrees",
      level: "note",
      message: `${plural(unused.length, "worktree")} not in use: ${total}${unmeasured}`,
      next: "see cotal run worktree list; a run's directory is removed a week after it ends, and its branch is kept",
    },
  ];
}

/** One manager that can start a persona is enough, unless the others work on other repositories. */
async function byRepository(client: Agents, personas: readonly PersonaInfo[]): Promise<readonly PersonaInfo[]> {
  const hasFindings = personas.some(({ checks = [] }) => checks.some(({ findings }) => findings.length > 0));
  if (!hasFindings) return personas;
  const { repositories } = await client.repositories();
  const names = [...new Set(repositories.map(({ name }) => name))];
  if (names.length < 2) return personas;
  const personasOf = async (repository: string): Promise<PersonaInfo[]> =>
    (await client.personas(undefined, repository)).personas.map((persona) =>
      Object.assign(persona, { name: `${persona.name} of ${repository}` }),
    );
  return (await Promise.all(names.map(personasOf))).flat();
}

function managerFindings({ managers, strandedTasks = [] }: StatusAnswer): (Finding | Note)[] {
  const findings: (Finding | Note)[] = [];
  for (const problem of managers.flatMap(({ commandProblems = [] }) => commandProblems)) {
    findings.push({ check: "commands", level: "warning", ...problem });
  }
  // As a warning, this would change the exit code for a project in which nothing is wrong.
  if (managers.some(({ skipsTeardown }) => skipsTeardown === true))
    findings.push({ check: "commands", level: "note", ...SKIPPED_TEARDOWN });
  for (const { repository, instanceId, isolationProblems = [] } of managers) {
    const manager = repository === undefined ? `manager ${instanceId}` : `manager ${instanceId} of ${repository}`;
    for (const { message, next } of isolationProblems)
      findings.push({ check: "isolation", level: "warning", message: `${manager}: ${message}`, next });
  }
  for (const problem of managers.flatMap(({ forgeProblems = [] }) => forgeProblems)) {
    findings.push({ check: "forge", level: "warning", ...problem });
  }
  for (const { repository, diskProblems = [] } of managers) {
    const tasks = repository === undefined ? "new tasks" : `new tasks in ${repository}`;
    for (const { message, next } of diskProblems)
      findings.push({ check: "manager disk", level: "error", message: `${tasks} wait, because ${message}`, next });
  }
  for (const problem of [...strandedTasks, ...managers.flatMap(({ takeoverProblems = [] }) => takeoverProblems)]) {
    findings.push({ check: "tasks", level: "error", ...problem });
  }
  return findings;
}

export const DOCTOR_CHECKS: DoctorChecks = {
  ofManagers: managerFindings,
  ofUser: async (session) => worktreeFindings((await agentsOf(session).worktrees()).worktrees),
  personas: (session, all) => byRepository(agentsOf(session), all),
};
