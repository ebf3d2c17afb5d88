/** The problems of roles, agents and publications, in the words of `cotal doctor`. Only the operator can see them. */
import { z } from "zod";
import { describeSubject, failedStates, findingOf } from "../../../cli/requests/doctor.ts";
import type { RequestHealth, SubjectHealth } from "../../../shared/requests/contract/health.ts";
import type { Concern } from "./inbox.ts";
import { procedure } from "./procedure.ts";
import { askOperator } from "./request-admin.ts";

export type RequestProblems = {
  readonly concerns: readonly Concern[];
  /** Why some or all of them are missing. */
  readonly gaps: readonly string[];
};

export const REQUEST_PROBLEMS = {
  requestProblems: procedure(z.object({}), async (login): Promise<RequestProblems> => {
    const { health, messages } = await askOperator("health")(login, {});
    return health === undefined ? { concerns: [], gaps: messages } : problemsIn(health, login.actsAsOperator === true);
  }),
};

export function problemsIn({ subjects, omitted }: RequestHealth, canListRequests: boolean): RequestProblems {
  const concerns = subjects.flatMap((subject) =>
    subject.problems.map((problem): Concern => ({
      key: `requests/${subject.kind}/${subject.name}/${problem}`,
      name: describeSubject(subject)
        .replace(/^the role /, "Role ")
        .replace(/^the publication /, "Publication "),
      state: problem,
      detail: findingOf(subject, problem).message,
      at: undefined,
      path: (canListRequests && listPath(subject, problem)) || "/health",
      hasEnded: false,
    })),
  );
  const more = `${omitted.withProblems} more roles, agents or publications have problems with their requests`;
  return { concerns, gaps: omitted.withProblems > 0 ? [more] : [] };
}

/** The list of requests has no filter for a publication. */
function listPath(subject: SubjectHealth, problem: string): string | undefined {
  const { kind, name } = subject;
  if (kind !== "role" && kind !== "agent") return undefined;
  const isAboutWaiting = problem === "stuck" || problem === "backlog";
  const state = problem === "failing" ? failedStates(subject) : isAboutWaiting ? "waiting,working" : undefined;
  return `/requests?${new URLSearchParams({ [kind]: name, ...(state !== undefined && { state }) })}`;
}
