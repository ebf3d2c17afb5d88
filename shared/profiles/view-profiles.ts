/**
 * Grants for views: fixed profiles that the auth callout mints in place of `agent` (§9, §10).
 *
 * Each `…Rows` function lists one view's NATS permissions. A row is an account, a subject and the reason to allow it.
 *
 * Invariants
 * 1. A view inherits none of an agent's messaging, presence or channel grants.
 * 2. A view can reach only the instance, session or object named in its bearer token.
 * 3. Every row applies to the front account. The delivery service answers a view's JetStream API requests.
 */
import { followerRows } from "../actions/permissions.ts";
import { jsAck, jsApi, objectChunks, objectMeta } from "../core/contract/broker-subjects.ts";
import { dmDurable, objectStream, spaceNames, transferBucket, transferObject } from "../core/contract/names.ts";
import { spaceSubjects } from "../core/contract/subjects.ts";
import { EndpointName, endpointSubjects, DESCRIBE } from "../endpoints/contract/wire/grammar.ts";
import { Account, type Row, pub, sub, type HolderScope, inbox } from "../core/contract/permission-row.ts";
import { callerRows } from "../endpoints/permissions.ts";
import { redirected } from "../messaging/contract/jetstream-api.ts";
import { commandsFor } from "./command-rows.ts";
import { Scope } from "../endpoints/contract/wire/views.ts";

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

export function managerCallerRows(scope: ManagerCallerScope): Row[] {
  const ep = endpointSubjects(scope.space);
  const { epc } = spaceNames(scope.space);
  const commands = scope.capabilities.includes(Scope.Spawn) ? commandsFor("pinned-spawner") : [];
  return [
    ...callerRows(scope),
    pub(front, ep.oneGrant(EndpointName.Delivery, "artifacts", scope.holder), "§9 contract reads"),
    // The command above needs digests, which this view cannot get, because it may not describe the delivery service.
    ...[jsApi.messageGet(epc), jsApi.directGet(epc), jsApi.directGetLast(epc, spaceSubjects(scope.space).epcAll)].map(
      (subject) => pub(front, redirected(scope.space, subject), "§9 contract reads by subject"),
    ),
    ...(commands.length > 0 ? followerRows(scope, EndpointName.Manager) : []),
    ...[DESCRIBE, ...commands.map(({ name }) => name)].map((command) =>
      pub(
        front,
        ep.instGrant(EndpointName.Manager, scope.managerInstanceId, command, scope.holder),
        "§9 call one manager instance",
      ),
    ),
  ];
}

export function managerServiceRows(scope: HolderScope): Row[] {
  const describe = endpointSubjects(scope.space).oneGrant(EndpointName.Auth, DESCRIBE, scope.holder);
  return [...callerRows(scope), pub(front, describe, "§13.9 find the digests of its command")];
}

export function sessionCallerRows(scope: SessionCallerScope): Row[] {
  const ep = endpointSubjects(scope.space);
  const { endpoint, sessionId, epoch } = scope.session;
  return [
    inbox(front, scope),
    pub(front, ep.session(endpoint, sessionId, epoch, "in"), "§13.6 send session input"),
    sub(front, ep.session(endpoint, sessionId, epoch, "out"), "§13.6 receive session output"),
  ];
}

export function transferWriterRows(scope: TransferWriterScope): Row[] {
  const { instanceId, hex } = scope.transferWriter;
  const bucket = transferBucket(scope.space, instanceId);
  const [chunks, meta] = [objectChunks(bucket, hex), objectMeta(bucket, transferObject(hex))];
  return [
    inbox(front, scope),
    pub(front, chunks, "§8 chunks of one transcript"),
    pub(front, meta, "§8 metadata that commits the transcript"),
    ...[chunks, meta].map((subject) =>
      pub(front, redirected(scope.space, jsApi.directGetLast(objectStream(bucket), subject)), "§8 continue the upload"),
    ),
  ];
}

export function dmReaderRows(scope: HolderScope): Row[] {
  const { dm } = spaceNames(scope.space);
  const durable = dmDurable(scope.holder.principal, scope.holder.uid);
  return [
    inbox(front, scope),
    pub(front, redirected(scope.space, jsApi.consumerInfo(dm, durable)), "§9 dm-reader, own inbox"),
    pub(front, jsApi.next(dm, durable), "§9 dm-reader, own inbox"),
    pub(front, jsAck.of(dm, durable), "§9 dm-reader, own inbox"),
  ];
}
