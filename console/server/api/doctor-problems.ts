/** The errors of `cotal doctor`, for the operator's inbox. Its checks are costly, so the inbox uses a recent report. */
import { z } from "zod";
import type { OperatorReport } from "../../../cli/console/messages.ts";
import { REQUESTS_CHECK } from "../../../cli/requests/doctor.ts";
import type { Login } from "../logins.ts";
import type { Concern } from "./inbox.ts";
import { procedure } from "./procedure.ts";

/** How long a report is used. An error is checked again sooner, so that it leaves the inbox once it is repaired. */
const FRESH_MS = { clean: 120_000, withErrors: 15_000 };

const lastErrors = new WeakMap<Login, { readonly at: number; readonly errors: readonly Concern[] }>();

/** Returns undefined for anyone but the operator. */
export function runDoctor(login: Login): Promise<OperatorReport> | undefined {
  return login.operatorReport?.().then((report) => {
    lastErrors.set(login, { at: performance.now(), errors: errorsIn(report) });
    return report;
  });
}

export const DOCTOR_PROBLEMS = {
  doctorProblems: procedure(z.object({}), async (login): Promise<readonly Concern[]> => {
    const { at = -Infinity, errors = [] } = lastErrors.get(login) ?? {};
    if (performance.now() - at > FRESH_MS[errors.length > 0 ? "withErrors" : "clean"]) await runDoctor(login);
    return lastErrors.get(login)?.errors ?? [];
  }),
};

/** The problems of requests have their own section. */
function errorsIn({ findings }: OperatorReport): Concern[] {
  return findings
    .filter(({ level, check }) => level === "error" && check !== REQUESTS_CHECK)
    .map(({ check, level, message, next }) => ({
      key: `doctor/${check}/${message}`,
      name: check,
      state: level,
      detail: `${message}; ${next}`,
      at: undefined,
      path: "/health",
      hasEnded: false,
    }));
}
