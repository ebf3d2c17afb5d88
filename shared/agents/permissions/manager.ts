/** NATS permissions of the manager. It cannot read or send messages, and gets identities only from the auth service. */
import { StateCommand } from "../../checkpoints/contract/commands.ts";
import { jsApi, kvAll, kvKey } from "../../core/contract/broker-subjects.ts";
import { bucketStream, spaceNames } from "../../core/contract/names.ts";
import { LIVE_QUEUE, Plane, spaceSubjects } from "../../core/contract/subjects.ts";
import { DESCRIBE, EndpointName, endpointSubjects } from "../../endpoints/contract/wire/grammar.ts";
import { anyInstanceGrant } from "../../endpoints/contract/wire/rail-grants.ts";
import { recordFilter } from "../../endpoints/rows/record-kinds.ts";
import { ProvisionerCommand, POOLS_COMMAND, TransferCommand } from "../../core/contract/command-names.ts";
import { agentIdentityRows } from "../../identity/permissions.ts";
import { executorRows } from "../../actions/permissions.ts";
import { SPAWNER_COMMANDS } from "./callers.ts";
import { Account, type Row, pub, queueSub, sub, inbox } from "../../core/contract/permission-row.ts";
import { sessionOpenerRows } from "../../delegation/permissions.ts";
import { REMOTE_COMMANDS, authorityCheckRows } from "./remote-manager.ts";
import { transferManagerRows } from "./transfer.ts";
import { type ServeScope, serveRows } from "../../endpoints/permissions.ts";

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
