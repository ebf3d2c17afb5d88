/** Who may call the commands of the workflow host. Its handlers also limit a caller to its owner's runs. */
import { EndpointName, endpointSubjects } from "../../endpoints/contract/wire/grammar.ts";
import { Account, type HolderScope, type Row, pub } from "../../core/contract/permission-row.ts";

/**
 * For both members and the operator, who manages every owner's runs but cannot read their programs, steps or results.
 */
const SHARED_COMMANDS = ["run-list", "run-cancel", "run-resume", "schedule-list"];
const OPERATOR_COMMANDS = ["run-prune"];
const MEMBER_COMMANDS = [
  "run-start",
  "run-fork",
  "run-show",
  "run-steps",
  "run-answer",
  "run-migrate",
  "schedule-set",
  "schedule-delete",
];

export const WORKFLOW_COMMANDS: readonly string[] = [...SHARED_COMMANDS, ...OPERATOR_COMMANDS, ...MEMBER_COMMANDS];

/** Granted by the capability `run`. */
export const runCallerRows = (scope: HolderScope): Row[] => callRows(scope, MEMBER_COMMANDS);
export const runOperatorRows = (scope: HolderScope): Row[] => callRows(scope, OPERATOR_COMMANDS);

function callRows({ space, holder }: HolderScope, commands: readonly string[]): Row[] {
  const ep = endpointSubjects(space);
  return [...SHARED_COMMANDS, ...commands].map((command) =>
    pub(Account.Front, ep.oneGrant(EndpointName.Workflow, command, holder), "§14 manage workflow runs"),
  );
}
