/** Prepares a task for a console without a project. It is what `cotal do --repository` starts with no other option. */
import type { z } from "zod";
import { checkAgents } from "../../cli/task/agents.ts";
import { agentsIn } from "../../cli/task/repository.ts";
import { WORKFLOW, commitMessage } from "../../cli/task/task.ts";
import { builtInWorkflow } from "../../cli/task/workflow.ts";
import { collectInto } from "../../../cli/console/collected-output.ts";
import { checkDestination } from "../../cli/task/destination.ts";
import type { UploadedFile } from "../../../shared/agents/contract/uploads.ts";
import { repositoryName } from "../../../shared/workflows/contract/repository-names.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import type { TASK_MESSAGES } from "../../cli/project-messages.ts";
import type { Login } from "../../../console/server/logins.ts";

export type RepositoryTask = {
  readonly task: string;
  readonly repository: string;
  /** `follow` opens a pull request and follows it until the merge. */
  readonly result: "follow" | "pr" | "push";
  readonly files?: readonly UploadedFile[] | undefined;
};

export async function prepareRepositoryTask(
  { session, author }: Login,
  { task, repository: wanted, result, files = [] }: RepositoryTask,
): Promise<z.infer<typeof TASK_MESSAGES.prepareTask.result>> {
  const repository = repositoryName(wanted);
  const notes: string[] = [];
  const out = collectInto(notes);
  const agents = agentsIn(session, repository);
  const programOf = async (name: string): Promise<string> => {
    const [persona] = (await agents.personas(name)).personas;
    if (persona !== undefined) return persona.agent ?? name;
    const next = `ask its operator for ${name}.md, or choose another persona with cotal do --${name}`;
    throw notExecuted(ErrorCode.NotFound, `the manager of ${repository} has no persona ${name}`, next);
  };
  const [coderName, reviewerName] = await Promise.all([programOf("coder"), programOf("reviewer")]);
  const personas = { coder: "coder", reviewer: "reviewer" };
  await checkAgents({ agents }, personas, out);
  const delivery = { pr: result !== "push", follow: result === "follow" };
  const destination = await checkDestination({ session, out }, { ...delivery, repository }, personas.coder);
  const signedIn = await author();
  const input = {
    task,
    repository,
    ...personas,
    coderName,
    check: "test",
    commitMessage: commitMessage(coderName === "scripted" ? `[scripted] ${task}` : task),
    ...delivery,
    chosen: { ...personas, sandbox: false, isSandboxed: false },
    ...(signedIn && { author: signedIn }),
    ...(files.length > 0 && { attachedFiles: [...files] }),
  };
  const plan = [
    ["repository", repository],
    ["coder", coderName],
    ["reviewer", reviewerName],
    ["tests", "the manager's command test"],
    ...(destination === undefined ? [] : [["result", destination]]),
  ];
  return { args: { source: builtInWorkflow().source, name: WORKFLOW, input }, plan, notes };
}
