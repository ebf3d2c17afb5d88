/** Reaches the space's project through the `cotal console` command that signed the user in. */
import {
  PROJECT_REQUESTS,
  type ProjectArgs,
  type ProjectRequestName,
  type ProjectResult,
} from "../../cli/console/project-messages.ts";
import { ErrorCode, notExecuted } from "../../shared/core/contract/errors.ts";
import type { Login } from "./logins.ts";

export async function askProject<Name extends ProjectRequestName>(
  { project }: Login,
  name: Name,
  args: ProjectArgs<Name>,
): Promise<ProjectResult<Name>> {
  if (project === undefined) {
    const next = "run cotal up and cotal console in your project's directory";
    throw notExecuted(ErrorCode.FailedPrecondition, "this console has no project", next);
  }
  return PROJECT_REQUESTS[name].result.parse(await project(name, args)) as ProjectResult<Name>;
}
