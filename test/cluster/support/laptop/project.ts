/** The repository of the laptop's tasks, and the files through which a test holds a coder in its turn. */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { PLANNED_PERSONA } from "../../../support/agents/coding-agent.ts";
import { REPOSITORY, createServedRepository } from "../../../support/changes/git-server.ts";
import { git, writeFiles } from "../../../support/changes/repository.ts";
import { LAPTOP, MACHINES, type MachineName, addressOf } from "../topology.ts";

export const GIT_PORT = 3000;
export const projectDirectory = (root: string): string => join(root, "project");

export function createProject(root: string): void {
  createServedRepository(projectDirectory(root));
  writeFiles(projectDirectory(root), {
    ...PLANNED_PERSONA,
    ".cotal/agents/helper.md": "---\nagent: scripted\n---\n",
    ".cotal/agents/cotal.yaml": "commands:\n  test: { command: [test, -f, README.md] }\n",
  });
}

export const managerSettings = (root: string): Record<string, string> => ({
  COTAL_MANAGER_REPOSITORY: `http://${addressOf(LAPTOP)}:${GIT_PORT}/${REPOSITORY}`,
  COTAL_MANAGER_PERSONAS: join(projectDirectory(root), ".cotal", "agents"),
  COTAL_MANAGER_MOVE_AFTER_SECONDS: "15",
});

/** The lines that a task's coders have added to the repository's branch. */
export function landedLines(root: string, id: string): string[] {
  return git(join(projectDirectory(root), REPOSITORY), "show", `main:${id}.txt`).split("\n");
}

export function turnGate(root: string) {
  const closed = join(projectDirectory(root), "closed");
  const holding = join(projectDirectory(root), "holding");
  return {
    close: (): void => writeFileSync(closed, ""),
    open: (): void => rmSync(holding, { force: true }),
    /** The machine of the coder that is being held. */
    holder: (): MachineName | undefined => {
      const worktree = existsSync(holding) ? readFileSync(holding, "utf8") : "";
      return MACHINES.find((machine) => worktree.startsWith(`${join(root, machine)}/`));
    },
    /** A coder's turn. One that was held loses its machine, and writes an extra line that must never land. */
    script: (id: string): string => `
      if mv ${closed} ${holding} 2>/dev/null; then
        pwd > ${holding}
        while [ -e ${holding} ]; do sleep 0.2; done
        echo replaced coder >> ${id}.txt
      fi
      echo ${id} >> ${id}.txt`,
  };
}
