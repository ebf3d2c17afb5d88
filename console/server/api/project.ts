/** The console's procedures for the project's workflows, and for the subject of a run. */
import { z } from "zod";
import { PROJECT_REQUESTS } from "../../../cli/console/project-messages.ts";
import { createSubjectFinder } from "../../../cli/checkpoints/subjects.ts";
import { describeSubject } from "../../../shared/workflows/contract/subject.ts";
import { approvalsOf } from "../../../shared/checkpoints/client/approvals.ts";
import { projectClient } from "../project.ts";
import { procedure } from "./procedure.ts";

const askProject = projectClient(PROJECT_REQUESTS);

export const PROJECT = {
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
};
