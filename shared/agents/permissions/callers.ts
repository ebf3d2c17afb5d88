/** NATS permissions for calling the manager (§9). Its handlers further limit each caller to its owner's agents. */
import { EndpointName, endpointSubjects } from "../../endpoints/contract/wire/grammar.ts";
import { submitterRows } from "../../actions/permissions.ts";
import { Account, type HolderScope, type Row, pub } from "../../core/contract/permission-row.ts";

const ACTIONS = ["spawn", "spawn-custom", "turn", "ask", "exec", "diff", "land"];
export const SPAWNER_COMMANDS: readonly string[] = [
  "ps",
  "inspect",
  "control",
  "membership",
  "despawn",
  "personas",
  "persona-set",
  "status",
  "models",
  "resolve-cwd",
  "patch",
  "worktrees",
  "worktree-remove",
  "worktree-adopt",
];

const callRows = ({ space, holder }: HolderScope, commands: readonly string[], why: string): Row[] =>
  commands.map((command) =>
    pub(Account.Front, endpointSubjects(space).oneGrant(EndpointName.Manager, command, holder), why),
  );

export const spawnerRows = (scope: HolderScope): Row[] => [
  ...submitterRows(scope, EndpointName.Manager, ACTIONS),
  ...callRows(scope, SPAWNER_COMMANDS, "§9 manage own agents"),
];

export const agentLogRows = (scope: HolderScope): Row[] =>
  callRows(scope, ["inspect", "logs"], "read own agents' logs");

export const managerStatusRows = (scope: HolderScope): Row[] => callRows(scope, ["status"], "check the managers");
