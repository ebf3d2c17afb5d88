/** NATS permissions for transferring transcripts (§8). The uploader's permissions are in `view-profiles.ts`. */
import { inboxGrant, jsApi } from "../../core/contract/broker-subjects.ts";
import { objectStream, transferBucket } from "../../core/contract/names.ts";
import { EndpointName, endpointSubjects } from "../../endpoints/contract/wire/grammar.ts";
import { TransferCommand } from "../../core/contract/command-names.ts";
import { Account, type HolderScope, type Row, pub, sub } from "../../core/contract/permission-row.ts";

const { Front: front, Store: store } = Account;

/** `instanceId` is the manager that the bucket is for. */
export type TransferBucketScope = HolderScope & { readonly instanceId: string };

function bucketRows(scope: TransferBucketScope, apis: readonly ((stream: string) => string)[], why: string): Row[] {
  const stream = objectStream(transferBucket(scope.space, scope.instanceId));
  return [
    sub(store, inboxGrant(scope.holder.uid, scope.inboxNonce), "§9 own reply inbox"),
    ...[jsApi.streamInfo, ...apis].map((api) => pub(store, api(stream), why)),
  ];
}

/** For the short-lived credential with which the provisioner creates a manager's bucket. */
export const transferCreatorRows = (scope: TransferBucketScope): Row[] =>
  bucketRows(scope, [jsApi.streamCreate], "§8 create one transfer bucket");

/** For the short-lived credential with which a manager reads its bucket. */
export const transferReaderRows = (scope: TransferBucketScope): Row[] =>
  bucketRows(scope, [jsApi.messageGet, jsApi.streamPurge], "§8 read and remove one bucket's transfers");

/** For an actor with the `admin` capability. */
export const transferCallerRows = ({ space, holder }: HolderScope): Row[] => [
  pub(
    front,
    endpointSubjects(space).oneGrant(EndpointName.Manager, TransferCommand.Receive, holder),
    "§8 transfer a transcript",
  ),
];

/** For a manager's own credential. */
export const transferManagerRows = ({ space, holder }: HolderScope): Row[] => [
  pub(
    front,
    endpointSubjects(space).oneGrant(EndpointName.Provisioner, TransferCommand.Bucket, holder),
    "§8 request a transfer bucket",
  ),
  pub(store, jsApi.streamList, "§8 find buckets with abandoned transfers"),
];
