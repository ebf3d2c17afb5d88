/** NATS permissions with which a daemon that has no signing keys requests identities and credentials. */
import { inboxGrant } from "../core/contract/broker-subjects.ts";
import { EndpointName, endpointSubjects } from "../endpoints/contract/wire/grammar.ts";
import { AuthCommand } from "../core/contract/command-names.ts";
import { Account, type HolderScope, type Row, pub, sub } from "../core/contract/permission-row.ts";
import { RetentionCommand } from "../spaces/contract/retention.ts";

const { AgentEnrol, AgentResume, AgentTakeover, AgentRetire, RunAdmit, RunLogin, RunRetire } = AuthCommand;

export const AGENT_IDENTITY_COMMANDS: readonly string[] = [AgentEnrol, AgentResume, AgentTakeover, AgentRetire];
export const RUN_IDENTITY_COMMANDS: readonly string[] = [
  RunAdmit,
  RunLogin,
  RunRetire,
  RetentionCommand.PruneIdentities,
];

const callRow = ({ space, holder }: HolderScope, endpoint: string, command: string, why: string): Row =>
  pub(Account.Front, endpointSubjects(space).oneGrant(endpoint, command, holder), why);

/** Allows asking whichever daemon writes the ledger for the holder's own credentials, and nothing else. */
export function credentialRequesterRows(scope: HolderScope): Row[] {
  return [
    sub(Account.Front, inboxGrant(scope.holder.uid, scope.inboxNonce), "§9 own reply inbox"),
    sub(Account.Front, endpointSubjects(scope.space).replyGrant(scope.holder), "§13.2 reply rail"),
    ...[EndpointName.Auth, EndpointName.Provisioner].map((endpoint) =>
      callRow(scope, endpoint, AuthCommand.DaemonCredential, "request own credentials"),
    ),
  ];
}

export const agentIdentityRows = (scope: HolderScope): Row[] =>
  AGENT_IDENTITY_COMMANDS.map((command) => callRow(scope, EndpointName.Auth, command, "§13.1 managed lifecycles"));

export const runIdentityRows = (scope: HolderScope): Row[] =>
  RUN_IDENTITY_COMMANDS.map((command) => callRow(scope, EndpointName.Auth, command, "§14 identities of runs"));
