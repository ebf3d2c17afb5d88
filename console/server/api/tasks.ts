/** The console's procedures for the project: its workflows, and tasks as with `cotal do`. */
import { z } from "zod";
import { PROJECT_REQUESTS } from "../../../cli/console/project-messages.ts";
import { configuredRepositories } from "../../../cli/changes/task/repository.ts";
import { parseTask } from "../../../cli/changes/task/task.ts";
import { createSubjectFinder } from "../../../cli/checkpoints/subjects.ts";
import { describeSubject } from "../../../shared/workflows/contract/subject.ts";
import { approvalsOf } from "../../../shared/checkpoints/client/approvals.ts";
import { agentsOf } from "../../../shared/sdk/agents/agents.ts";
import { TurnFiles } from "../../../shared/agents/contract/uploads.ts";
import { RepositoryName } from "../../../shared/agents/contract/repository-name.ts";
import { runsOf } from "../../../shared/workflows/client/index.ts";
import { StartArgs } from "../../../shared/workflows/contract/shapes.ts";
import { askProject } from "../project.ts";
import { procedure } from "./procedure.ts";

export const TASKS = {
  project: procedure(z.object({}), async (login) =>
    login.project === undefined ? null : askProject(login, "describe", {}),
  ),
  /** The repositories in which a console without a project can start a task. */
  repositories: procedure(z.object({}), ({ session }) => configuredRepositories(agentsOf(session))),
  workflows: procedure(z.object({}), async (login) =>
    login.project === undefined ? { files: [], isCut: false } : askProject(login, "workflows", {}),
  ),
  workflowSource: procedure(PROJECT_REQUESTS.workflowSource.args, (login, args) =>
    askProject(login, "workflowSource", args),
  ),
  /** Names the repository and the issue that an agent's request is about. */
  approvalSubject: procedure(z.object({ id: z.string() }), async ({ session }, { id }) => {
    const subject = await createSubjectFinder().ofApproval(session, await approvalsOf(session).get(id));
    return subject === undefined ? null : describeSubject(subject);
  }),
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
      const { prepareRepositoryTask } = await import("../repository-task.ts");
      const { args, plan, notes } = await prepareRepositoryTask(login, { task: parseTask(task), ...options });
      const { runId } = await runsOf(login.session).start({ ...args, key });
      return { runId, plan, notes };
    },
  ),
};
