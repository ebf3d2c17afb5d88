/** NATS permissions of the manager. It cannot read or send messages, and gets identities only from the auth service. */
import { StateCommand } from "../protocol/api/state-contract.ts";
import { jsApi, kvAll, kvKey } from "../protocol/base/broker-subjects.ts";
import { bucketStream, spaceNames } from "../protocol/base/names.ts";
import { LIVE_QUEUE, Plane, spaceSubjects } from "../protocol/base/subjects.ts";
import { DESCRIBE, EndpointName, endpointSubjects } from "../protocol/endpoint/grammar.ts";
import { anyInstanceGrant } from "../protocol/endpoint/rail-grants.ts";
import { recordFilter } from "../protocol/ledger/record-kinds.ts";
import { ProvisionerCommand, POOLS_COMMAND, TransferCommand } from "./commands.ts";
import { type ServeScope, inbox, serveRows } from "./daemon-profiles.ts";
import { agentIdentityRows } from "./identity-grants.ts";
import { executorRows } from "./journal-profiles.ts";
import { SPAWNER_COMMANDS } from "./manager-grants.ts";
import { Account, type Row, pub, queueSub, sub } from "./row.ts";
import { sessionOpenerRows } from "./delegation-profiles.ts";
import { REMOTE_COMMANDS, authorityCheckRows } from "./remote-manager-grants.ts";
import { transferManagerRows } from "./transfer-grants.ts";

const { Front: front, Store: store } = Account;

/**
 * The manager's profile is named `supervisor`. `peer` is the command with which managers forward requests to each
 * other.
 */
export function supervisorRows(scope: ServeScope): Row[] {
  const { space, holder } = scope;
  const [ep, subjects, { bucket, epf }] = [endpointSubjects(space), spaceSubjects(space), spaceNames(space)];
  return [
    inbox(front, scope),
    sub(front, ep.replyGrant(holder), "§13.2 reply rail"),
    ...serveRows(scope, EndpointName.Manager, [
      ...SPAWNER_COMMANDS,
      ...REMOTE_COMMANDS,
      "logs",
      "attach",
      TransferCommand.Receive,
      "peer",
      DESCRIBE,
    ]),
    ...executorRows({ ...scope, endpoint: EndpointName.Manager }),
    ...agentIdentityRows(scope),
    ...sessionOpenerRows(scope),
    ...transferManagerRows(scope),
    ...authorityCheckRows(scope),
    pub(front, anyInstanceGrant(space, holder, EndpointName.Manager, "peer"), "forward to the manager of an agent"),
    pub(front, ep.oneGrant(EndpointName.Provisioner, ProvisionerCommand.Register, holder), "register this instance"),
    pub(front, ep.oneGrant(EndpointName.Provisioner, StateCommand.Checkpoint, holder), "§13.6 request approvals"),
    pub(front, ep.oneGrant(EndpointName.Provisioner, POOLS_COMMAND, holder), "start workers on demand"),
    sub(front, kvAll(bucket.presence), "§13.6 see that an SDK program has started"),
    queueSub(front, subjects.liveServe(Plane.Manager), LIVE_QUEUE(Plane.Manager), "§6.1 liveness, serve filter"),
    pub(front, subjects.liveServeReply(Plane.Manager), "§6.1 liveness, answers"),
    inbox(store, scope),
    pub(store, jsApi.messageGet(bucketStream(bucket.records)), "leader read of a record"),
    pub(store, jsApi.directGet(bucketStream(bucket.records)), "list names and managers"),
    pub(store, jsApi.messageGet(bucketStream(bucket.acl)), "read a caller's capabilities"),
    pub(store, jsApi.messageGet(epf), "see that a spawn has its result"),
    // `epname` records which agent has a name, and `goaleff` which manager launches the agent for a spawn goal.
    ...(["epname", "goaleff", "personas"] as const).map((kind) =>
      pub(store, kvKey(bucket.records, recordFilter(kind)), "write names, launches and personas"),
    ),
  ];
}
