/**
 * NATS permissions of managers that run outside the space's deployment (§13.1).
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
const { Manager } = EndpointName;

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
    ...["ps", "status", "models", "resolve-cwd"]
      .flatMap((command) => endpointSubjects(space).serve(Manager, scope.instanceId, command))
      .filter(({ route }) => route === Route.Inst)
      .map(({ subject }) => sub(front, subject, "§9 answer its owner's manager-caller view")),
    sub(front, endpointSubjects(space).replyGrant(holder), "§13.2 reply rail"),
    sub(front, ownersPresence, "§13.6 see that an SDK program has started"),
  ];
}
