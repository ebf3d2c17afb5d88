/** Answers the console's requests about starting a task in the project. */
import type { z } from "zod";
import { ErrorCode, notExecuted, toCotalError } from "../../shared/core/contract/errors.ts";
import { provideVariables } from "../../cli/core/connection/space-settings.ts";
import { withSession } from "../../cli/core/connection/session.ts";
import { collectInto } from "../../cli/console/collected-output.ts";
import { type ProjectHandlers, projectHandler } from "../../cli/console/project-handlers.ts";
import { requireBranch } from "./task/checkout.ts";
import { prepareTask } from "./task/prepare.ts";
import { parseTask } from "./task/task.ts";
import { preparePlan } from "./plan/prepare.ts";
import { TASK_MESSAGES } from "./project-messages.ts";

function obstacleIn(directory: string): z.infer<typeof TASK_MESSAGES.describe.result>["obstacle"] {
  try {
    requireBranch(directory);
    return undefined;
  } catch (thrown) {
    const { message, next } = toCotalError(thrown);
    return { message, next };
  }
}

export const TASK_REQUESTS: ProjectHandlers = {
  describe: projectHandler(TASK_MESSAGES.describe, async ({ directory }) => ({
    directory,
    canSandbox: process.platform === "linux",
    obstacle: obstacleIn(directory),
  })),
  prepareTask: projectHandler(
    TASK_MESSAGES.prepareTask,
    async ({ target, credentials, directory }, { task, sandbox, ...others }) => {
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
  ),
};
