/**
 * NATS permissions of managers that run outside the space's deployment, and for administering them (§13.1).
 *
 * Invariant: such a manager receives `peer`, the command with which managers forward requests, only on its own
 * instance's subject, and may never send it.
 */
import { inboxGrant, kvKey } from "../../core/contract/broker-subjects.ts";
import { spaceNames } from "../../core/contract/names.ts";
import { DESCRIBE, EndpointName, Route, endpointSubjects } from "../../endpoints/contract/wire/grammar.ts";
import { Account, type HolderScope, type Row, pub, sub } from "../../core/contract/permission-row.ts";

export type RemoteManagerScope = HolderScope & { readonly instanceId: string; readonly epoch: number };

const front = Account.Front;
const { Auth, Manager } = EndpointName;

const OPERATOR_COMMANDS = ["platform-assign", "platform-register", "environment-admit", "authority-revoke"];
/** Served by the auth service. */
export const AUTHORITY_COMMANDS: readonly string[] = ["manager-register", "manager-check", ...OPERATOR_COMMANDS];
/** Served by the space's own managers. */
export const REMOTE_COMMANDS: readonly string[] = ["relay", "remote-list", "remote-remove"];

const callRows = ({ space, holder }: HolderScope, endpoint: string, commands: readonly string[], why: string): Row[] =>
  commands.map((command) => pub(front, endpointSubjects(space).oneGrant(endpoint, command, holder), why));

/** For a hosting platform's manager, which runs no agents and only answers the space's own managers. */
export function controlManagerRows({ space, holder, inboxNonce, instanceId, epoch }: RemoteManagerScope): Row[] {
  const ep = endpointSubjects(space);
  return [
    sub(front, inboxGrant(holder.uid, inboxNonce), "§9 own reply inbox"),
    ...["peer", DESCRIBE]
      .flatMap((command) => ep.serve(Manager, instanceId, command))
      .filter(({ route }) => route === Route.Inst)
      .map(({ subject }) => sub(front, subject, "receive requests from the space's managers")),
    ...ep
      .serveReplies(Manager, instanceId, epoch)
      .map((subject) => pub(front, subject, "§13.9 serve, derived replies")),
  ];
}

export function remoteManagerRows(scope: RemoteManagerScope): Row[] {
  const { space, holder } = scope;
  const ownersPresence = kvKey(spaceNames(space).bucket.presence, `${holder.principal.owner}.*`);
  return [
    ...controlManagerRows(scope),
    sub(front, endpointSubjects(space).replyGrant(holder), "§13.2 reply rail"),
    ...callRows(scope, Manager, ["relay"], "claim names and request identities for own agents"),
    sub(front, ownersPresence, "§13.6 see that an SDK program has started"),
  ];
}

export const remoteAdminRows = (scope: HolderScope): Row[] =>
  callRows(scope, Manager, ["remote-list", "remote-remove"], "list and remove remote managers");

export const authorityOperatorRows = (scope: HolderScope): Row[] => [
  ...remoteAdminRows(scope),
  ...callRows(scope, Auth, OPERATOR_COMMANDS, "§13.1 create and revoke instance authorities"),
];

export const authorityEdgeRows = (scope: HolderScope): Row[] =>
  callRows(scope, Auth, ["manager-register"], "forward a registration to the authority plane");

export const authorityCheckRows = (scope: HolderScope): Row[] =>
  callRows(scope, Auth, ["manager-check", "authority-revoke"], "§13.1 check and revoke remote managers");
