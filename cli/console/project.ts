/** Answers the console server's requests about the space's project, with the rights of the signed-in user. */
import { join } from "node:path";
import { ErrorCode, badRequest, notExecuted } from "../../shared/core/contract/errors.ts";
import type { Credentials } from "../../shared/identity/client/identity.ts";
import { readWorkflow } from "../../shared/workflows/client/read-workflow.ts";
import { sizeProblem } from "../../shared/workflows/language/syntax/bundle.ts";
import { isLocal } from "../agents/team/personas.ts";
import { localWorkspace } from "../core/connection/project-notices.ts";
import type { Target } from "../core/connection/target.ts";
import { findWorkflows } from "../workflows/run/find-workflows.ts";
import { application } from "../extension.ts";
import type { ProjectRequest } from "./messages.ts";
import { PROJECT_REQUESTS } from "./project-messages.ts";
import { type ProjectHandlers, projectHandler } from "./project-handlers.ts";

const MAX_WORKFLOWS = 200;

const HANDLERS: ProjectHandlers = {
  workflows: projectHandler(PROJECT_REQUESTS.workflows, async ({ directory }) => {
    const files = findWorkflows(directory);
    return { files: files.slice(0, MAX_WORKFLOWS), isCut: files.length > MAX_WORKFLOWS };
  }),
  workflowSource: projectHandler(PROJECT_REQUESTS.workflowSource, async ({ directory }, { file }) => {
    if (!findWorkflows(directory).some((each) => each.file === file))
      throw notExecuted(ErrorCode.NotFound, `the project has no workflow ${file}`, "reload the page");
    const workflow = readWorkflow(join(directory, file));
    const problem = sizeProblem(workflow.source);
    if (problem === undefined) return workflow;
    throw badRequest(`cannot use ${file}: ${problem}`, "make it or its imports smaller");
  }),
};

/** Returns undefined unless the space's agents work in a directory of this machine. */
export function openProject(
  target: Target,
  credentials: Credentials,
): ((request: ProjectRequest) => Promise<unknown>) | undefined {
  const directory = target.auth !== "open" && isLocal(target) ? localWorkspace(target) : undefined;
  if (directory === undefined) return undefined;
  return async ({ name, args }) => {
    const handlers = { ...HANDLERS, ...(await application?.projectRequests()) };
    const handler = Object.hasOwn(handlers, name) ? handlers[name] : undefined;
    if (handler === undefined)
      throw notExecuted(ErrorCode.Unimplemented, "cotal console is older than the console server", "upgrade it");
    return handler({ target, credentials, directory }, args);
  };
}
