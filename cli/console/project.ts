/** Answers the console server's requests about the space's project, with the rights of the signed-in user. */
import { join } from "node:path";
import { ErrorCode, badRequest, notExecuted, toCotalError } from "../../shared/core/contract/errors.ts";
import type { Credentials } from "../../shared/identity/client/identity.ts";
import { readWorkflow } from "../../shared/workflows/client/read-workflow.ts";
import { sizeProblem } from "../../shared/workflows/language/syntax/bundle.ts";
import { isLocal } from "../agents/team/personas.ts";
import { localWorkspace } from "../core/connection/project-notices.ts";
import { provideVariables } from "../core/connection/space-settings.ts";
import { withSession } from "../core/connection/session.ts";
import type { Target } from "../core/connection/target.ts";
import { requireBranch } from "../changes/task/checkout.ts";
import { prepareTask } from "../changes/task/prepare.ts";
import { parseTask } from "../changes/task/task.ts";
import { preparePlan } from "../changes/plan/prepare.ts";
import { findWorkflows } from "../workflows/run/find-workflows.ts";
import { collectInto } from "./collected-output.ts";
import type { ProjectRequest } from "./messages.ts";
import { PROJECT_REQUESTS, type ProjectArgs, type ProjectRequestName, type ProjectResult } from "./project-messages.ts";

type Project = { readonly target: Target; readonly credentials: Credentials; readonly directory: string };
type Handlers = {
  readonly [Name in ProjectRequestName]: (project: Project, args: ProjectArgs<Name>) => Promise<ProjectResult<Name>>;
};

const MAX_WORKFLOWS = 200;

function obstacleIn(directory: string): ProjectResult<"describe">["obstacle"] {
  try {
    requireBranch(directory);
    return undefined;
  } catch (thrown) {
    const { message, next } = toCotalError(thrown);
    return { message, next };
  }
}

const HANDLERS: Handlers = {
  describe: async ({ directory }) => ({
    directory,
    canSandbox: process.platform === "linux",
    obstacle: obstacleIn(directory),
  }),
  workflows: async ({ directory }) => {
    const files = findWorkflows(directory);
    return { files: files.slice(0, MAX_WORKFLOWS), isCut: files.length > MAX_WORKFLOWS };
  },
  workflowSource: async ({ directory }, { file }) => {
    if (!findWorkflows(directory).some((each) => each.file === file))
      throw notExecuted(ErrorCode.NotFound, `the project has no workflow ${file}`, "reload the page");
    const workflow = readWorkflow(join(directory, file));
    const problem = sizeProblem(workflow.source);
    if (problem === undefined) return workflow;
    throw badRequest(`cannot use ${file}: ${problem}`, "make it or its imports smaller");
  },
  prepareTask: async ({ target, credentials, directory }, { task, sandbox, ...others }) => {
    // A box that is not ticked leaves the default.
    const options = { ...others, sandbox: sandbox === true ? true : undefined };
    const notes: string[] = [];
    const out = collectInto(notes);
    provideVariables(out, target);
    const prepared = await withSession({ target, credentials, out, isLongRunning: false }, (session) =>
      (options.approve === undefined ? prepareTask : preparePlan)(
        { target, session, project: directory, out },
        parseTask(task),
        options,
      ),
    );
    if (prepared === undefined)
      throw notExecuted(ErrorCode.FailedPrecondition, "the project's do.js has errors", notes.join("\n"));
    const { args, plan, branch = "" } = prepared;
    return { args, plan: [...plan, ["lands on", branch]], notes };
  },
};

/** Returns undefined unless the space's agents work in a directory of this machine. */
export function openProject(
  target: Target,
  credentials: Credentials,
): ((request: ProjectRequest) => Promise<unknown>) | undefined {
  const directory = target.auth !== "open" && isLocal(target) ? localWorkspace(target) : undefined;
  if (directory === undefined) return undefined;
  return async ({ name, args }) => {
    if (!Object.hasOwn(HANDLERS, name))
      throw notExecuted(ErrorCode.Unimplemented, "cotal console is older than the console server", "upgrade it");
    const known = name as ProjectRequestName;
    return HANDLERS[known]({ target, credentials, directory }, PROJECT_REQUESTS[known].args.parse(args) as never);
  };
}
