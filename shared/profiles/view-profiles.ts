/**
 * Grants for views: fixed profiles that the auth callout mints in place of `agent` (§9, §10).
 *
 * Each `…Rows` function lists one view's NATS permissions. A row is an account, a subject and the reason to allow it.
 *
 * Invariants
 * 1. A view inherits none of an agent's messaging, presence or channel grants.
 * 2. A view can reach only the instance, session or object named in its bearer token.
 * 3. Every row applies to the front account. Unlike in the specification, a client never requests stream info or a last
 *    message from the store.
 */
import { inboxGrant, jsAck, jsApi, objectChunks, objectMeta } from "../core/contract/broker-subjects.ts";
import { dmDurable, spaceNames, transferBucket, transferObject } from "../core/contract/names.ts";
import { EndpointName, endpointSubjects } from "../endpoints/contract/wire/grammar.ts";
import {
  DEPLOYER_COMMANDS,
  DEPLOYER_READS,
  FEED_COMMANDS,
  MANAGER_COMMANDS,
  ProvisionerCommand,
  ReadCommand,
} from "../core/contract/command-names.ts";
import { Account, type Row, pub, sub, type HolderScope } from "../core/contract/permission-row.ts";

export type ManagerCallerScope = HolderScope & {
  readonly managerInstanceId: string;
  /** Current capabilities from the actor's ledger row. */
  readonly capabilities: readonly string[];
};

export type SessionCallerScope = HolderScope & {
  /** A two-way message stream with an endpoint (§13.6), not an SDK or chat session. */
  readonly session: { readonly endpoint: string; readonly sessionId: string; readonly epoch: number };
};

export type TransferWriterScope = HolderScope & {
  /** The manager instance that receives a transcript, and the transcript's SHA-256 digest. */
  readonly transferWriter: { readonly instanceId: string; readonly hex: string };
};

const front = Account.Front;

const inbox = ({ holder, inboxNonce }: HolderScope): Row =>
  sub(front, inboxGrant(holder.uid, inboxNonce), "§9 own reply inbox");

const replies = ({ space, holder }: HolderScope): Row =>
  sub(front, endpointSubjects(space).replyGrant(holder), "§13.2 reply rail");

/** Allows calling the given provisioner commands and mediated reads, and receiving the replies. */
function callerRows(
  scope: HolderScope,
  commands: readonly ProvisionerCommand[],
  why: string,
  reads: readonly ReadCommand[] = [ReadCommand.Channels],
): Row[] {
  const ep = endpointSubjects(scope.space);
  return [
    inbox(scope),
    replies(scope),
    ...commands.map((command) => pub(front, ep.oneGrant(EndpointName.Provisioner, command, scope.holder), why)),
    ...reads.map((command) => pub(front, ep.oneGrant(EndpointName.Delivery, command, scope.holder), why)),
  ];
}

const { ChannelSet, ChannelPurge, HistoryPurge } = ProvisionerCommand;

export const channelWriterRows = (scope: HolderScope): Row[] =>
  callerRows(scope, [ChannelSet], "edit channel settings");

export const channelPurgerRows = (scope: HolderScope): Row[] => callerRows(scope, [ChannelPurge], "§10 channel-purger");

export const purgerRows = (scope: HolderScope): Row[] =>
  callerRows(scope, [ChannelPurge, HistoryPurge], "purge history");

export function deployerRows(scope: HolderScope): Row[] {
  const ep = endpointSubjects(scope.space);
  return [
    ...callerRows(scope, DEPLOYER_COMMANDS, "compare and apply a manifest", DEPLOYER_READS),
    ...FEED_COMMANDS.map((command) =>
      pub(front, ep.oneGrant(EndpointName.Delivery, command, scope.holder), "§8 deployer, list channel members"),
    ),
  ];
}

export function managerCallerRows(scope: ManagerCallerScope): Row[] {
  const ep = endpointSubjects(scope.space);
  const commands = scope.capabilities.flatMap((scopeName) => MANAGER_COMMANDS.get(scopeName) ?? []);
  return [
    inbox(scope),
    replies(scope),
    ...["describe", ...new Set(commands)].map((command) =>
      pub(
        front,
        ep.instGrant(EndpointName.Manager, scope.managerInstanceId, command, scope.holder),
        "§9 call one manager instance",
      ),
    ),
  ];
}

export function sessionCallerRows(scope: SessionCallerScope): Row[] {
  const ep = endpointSubjects(scope.space);
  const { endpoint, sessionId, epoch } = scope.session;
  return [
    inbox(scope),
    pub(front, ep.session(endpoint, sessionId, epoch, "in"), "§13.6 send session input"),
    sub(front, ep.session(endpoint, sessionId, epoch, "out"), "§13.6 receive session output"),
  ];
}

export function transferWriterRows(scope: TransferWriterScope): Row[] {
  const { instanceId, hex } = scope.transferWriter;
  const bucket = transferBucket(scope.space, instanceId);
  return [
    inbox(scope),
    pub(front, objectChunks(bucket, hex), "§8 chunks of one transcript"),
    pub(front, objectMeta(bucket, transferObject(hex)), "§8 metadata that commits the transcript"),
  ];
}

export function dmReaderRows(scope: HolderScope): Row[] {
  const { dm } = spaceNames(scope.space);
  const durable = dmDurable(scope.holder.principal, scope.holder.uid);
  return [
    inbox(scope),
    pub(front, jsApi.next(dm, durable), "§9 dm-reader, own inbox"),
    pub(front, jsAck.of(dm, durable), "§9 dm-reader, own inbox"),
  ];
}
