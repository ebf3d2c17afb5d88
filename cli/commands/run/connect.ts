/** Connects a command to the workflow host. */
import { runsOf } from "../../../shared/client/runs/runs.ts";
import type { Runs } from "../../../shared/client/runs/types.ts";
import { memberCredentials } from "../../auth/identity.ts";
import { operatorCredentials, withClient } from "../../connection/operator.ts";
import { withSession } from "../../connection/session.ts";
import { requireUserAuth } from "../../connection/target.ts";
import type { Invocation } from "../../program.ts";

export type OperatorFlag = { readonly operator?: boolean };

export const OPERATOR_OPTION = ["--operator", "act as the space's operator, on the runs of every owner"] as const;

export async function withRuns<T>(
  invocation: Invocation<object & OperatorFlag>,
  use: (runs: Runs) => Promise<T>,
): Promise<T> {
  const { options, out } = invocation;
  const target = invocation.target();
  requireUserAuth(target, "workflows", "try the program with cotal run simulate");
  if (options.operator === true)
    return withClient(target, operatorCredentials(target), (client) => use(runsOf(client)));
  const credentials = await memberCredentials(target, options, out);
  return withSession({ target, credentials, out, isLongRunning: false }, (session) => use(runsOf(session)));
}
