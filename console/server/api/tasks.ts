/** The console's procedures for the project: its workflows, and tasks as with `cotal do`. */
import { z } from "zod";
import { PROJECT_REQUESTS } from "../../../cli/console/project-messages.ts";
import { parseTask } from "../../../cli/changes/task/task.ts";
import { agentsOf } from "../../../shared/agents/client/agents.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { StartArgs } from "../../../shared/workflows/contract/shapes.ts";
import { askProject } from "../project.ts";
import { procedure } from "./procedure.ts";

export const TASKS = {
  project: procedure(z.object({}), async (login) =>
    login.project === undefined ? null : askProject(login, "describe", {}),
  ),
  workflows: procedure(z.object({}), async (login) =>
    login.project === undefined ? { files: [], isCut: false } : askProject(login, "workflows", {}),
  ),
  workflowSource: procedure(PROJECT_REQUESTS.workflowSource.args, (login, args) =>
    askProject(login, "workflowSource", args),
  ),
  upload: procedure(z.object({ name: z.string(), base64: z.string() }), (login, { name, base64 }) =>
    agentsOf(login.session).upload(name, Buffer.from(base64, "base64")),
  ),
  /** Repeating a call with the same `key` finds the same run. */
  startTask: procedure(
    PROJECT_REQUESTS.prepareTask.args.extend({ key: StartArgs.shape.key }),
    async (login, { key, task, ...options }) => {
      const { args, plan, notes } = await askProject(login, "prepareTask", { task: parseTask(task), ...options });
      const { runId } = await runsOf(login.session).start({ ...args, key });
      return { runId, plan, notes };
    },
  ),
};
