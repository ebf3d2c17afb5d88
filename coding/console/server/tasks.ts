/** The console's procedures that start a task, as `cotal do` does. */
import { z } from "zod";
import { configuredRepositories } from "../../cli/task/repository.ts";
import { parseTask } from "../../cli/task/task.ts";
import { agentsOf } from "../../client/agents.ts";
import { isTaskInput } from "../../contract/task.ts";
import { badRequest } from "../../../shared/core/contract/errors.ts";
import { TurnFiles } from "../../../shared/agents/contract/uploads.ts";
import { RepositoryName } from "../../../shared/agents/contract/repository-name.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { RunArgs, StartArgs } from "../../../shared/workflows/contract/shapes.ts";
import { TASK_MESSAGES } from "../../cli/project-messages.ts";
import { projectClient } from "../../../console/server/project.ts";
import { procedure } from "../../../console/server/api/procedure.ts";
import { withTaskText } from "./task-again.ts";

const askProject = projectClient(TASK_MESSAGES);

export const TASKS = {
  project: procedure(z.object({}), async (login) =>
    login.project === undefined ? null : askProject(login, "describe", {}),
  ),
  /** The repositories in which a console without a project can start a task. */
  repositories: procedure(z.object({}), ({ session }) => configuredRepositories(agentsOf(session))),
  upload: procedure(z.object({ name: z.string(), base64: z.string() }), (login, { name, base64 }) =>
    agentsOf(login.session).upload(name, Buffer.from(base64, "base64")),
  ),
  /** Repeating a call with the same `key` finds the same run. */
  startTask: procedure(
    TASK_MESSAGES.prepareTask.args.extend({ key: StartArgs.shape.key }),
    async (login, { key, task, ...options }) => {
      const { args, plan, notes } = await askProject(login, "prepareTask", { task: parseTask(task), ...options });
      const { runId } = await runsOf(login.session).start({ ...args, key });
      return { runId, plan, notes };
    },
  ),
  /** Like `startTask`, in one of `repositories`. */
  startRepositoryTask: procedure(
    z.strictObject({
      task: z.string(),
      repository: RepositoryName,
      result: z.enum(["follow", "pr", "push"]),
      files: TurnFiles.optional(),
      key: StartArgs.shape.key,
    }),
    async (login, { key, task, ...options }) => {
      // Imported on demand, because it loads the workflow compiler.
      const { prepareRepositoryTask } = await import("./repository-task.ts");
      const { args, plan, notes } = await prepareRepositoryTask(login, { task: parseTask(task), ...options });
      const { runId } = await runsOf(login.session).start({ ...args, key });
      return { runId, plan, notes };
    },
  ),
  /** Starts a new run with an earlier task's stored program and options. */
  runTaskAgain: procedure(
    RunArgs.extend({ task: z.string(), key: StartArgs.shape.key }),
    async ({ session, author }, { runId, task, key }) => {
      const { name, program } = await runsOf(session).get(runId, { program: true });
      if (program === undefined || !isTaskInput(program.input)) throw badRequest(`run ${runId} is not a task`);
      return runsOf(session).start({ ...program, name, input: withTaskText(program.input, task, await author()), key });
    },
  ),
};
