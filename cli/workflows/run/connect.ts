/** Connects a command to the workflow host. */
import { runsOf } from "../../../shared/workflows/client/runs.ts";
import type { Runs } from "../../../shared/workflows/client/types.ts";
import { CapabilityName } from "../../../shared/endpoints/contract/wire/capabilities.ts";
import type { Session } from "../../../shared/sdk/session/types.ts";
import { checkedWorkspace, noteOtherTeams } from "../../agents/project.ts";
import { memberCredentials } from "../../identity/identity.ts";
import { operatorCredentials, withClient } from "../../core/connection/operator.ts";
import { withSession } from "../../core/connection/session.ts";
import { waitingForRestarts } from "../../core/connection/slow-space.ts";
import { requireAuthentication } from "../../core/connection/target.ts";
import { oneLine } from "../../core/output/text.ts";
import type { Invocation } from "../../program.ts";
import { actorCredentials } from "../../identity/actor-secret.ts";
import { unlessSpaceIsRemoved } from "../../core/connection/removed-space.ts";

export type OperatorFlag = { readonly operator?: boolean };

export const OPERATOR_OPTION = ["--operator", "act as the space's operator, on the runs of every owner"] as const;

/** With `--operator`, there is a `caller` but no `session`. With `isLongRunning`, it is in the roster. */
export async function withRuns<T>(
  invocation: Invocation<object & OperatorFlag>,
  use: (runs: Runs, caller: Pick<Session, "call">, session?: Session) => Promise<T>,
  isLongRunning = false,
  { waitsIfSlow = false } = {},
): Promise<T> {
  const { options, out } = invocation;
  const target = invocation.target();
  requireAuthentication(target, "workflows", "try the program with cotal run simulate");
  if (options.operator === true)
    return withClient(target, operatorCredentials(target), (client) => use(runsOf(client), client));
  const member = await memberCredentials(target, options, out);
  const credentials = member.kind === "user" ? actorCredentials(target, member.actor) : member;
  return withSession(
    { target, credentials, out, isLongRunning, waitsIfSlow, capability: CapabilityName.Run },
    (opened) => {
      const session = waitsIfSlow ? waitingForRestarts(opened, target) : opened;
      return unlessSpaceIsRemoved(target, () => use(runsOf(session), session, session));
    },
  );
}

/** Like `withRuns`, for a command that starts runs. `project` is where their agents will work, if it is known. */
export async function withProjectRuns<T>(
  invocation: Invocation<object>,
  use: (runs: Runs, project: string | undefined, session?: Session) => Promise<T>,
  isLongRunning = false,
): Promise<T> {
  return withRuns(
    invocation,
    async (runs, caller, session) => {
      const target = invocation.target();
      const project = await checkedWorkspace(invocation, target, caller);
      if (project !== undefined && target.auth !== undefined) noteOtherTeams(invocation.out, target, project);
      return use(runs, project, session);
    },
    isLongRunning,
    { waitsIfSlow: true },
  );
}

/** Returns text such as ` in /home/me/app`, to end a sentence with. */
export const inProject = (project: string | undefined): string =>
  project === undefined ? "" : ` in ${oneLine(project)}`;
