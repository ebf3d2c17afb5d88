/** NATS permissions for transferring transcripts (§8). The uploader's permissions are in `view-profiles.ts`. */
import { jsApi } from "../../core/contract/broker-subjects.ts";
import { objectStream, transferBucket } from "../../core/contract/names.ts";
import { Account, type HolderScope, type Row, pub, inbox } from "../../core/contract/permission-row.ts";

const { Store: store } = Account;

/** `instanceId` is the manager that the bucket is for. */
export type TransferBucketScope = HolderScope & { readonly instanceId: string };

function bucketRows(scope: TransferBucketScope, apis: readonly ((stream: string) => string)[], why: string): Row[] {
  const stream = objectStream(transferBucket(scope.space, scope.instanceId));
  return [inbox(store, scope), ...[jsApi.streamInfo, ...apis].map((api) => pub(store, api(stream), why))];
}

/** For the short-lived credential with which the provisioner creates a manager's bucket. */
export const transferCreatorRows = (scope: TransferBucketScope): Row[] =>
  bucketRows(scope, [jsApi.streamCreate], "§8 create one transfer bucket");

/** For the short-lived credential with which a manager reads its bucket. */
export const transferReaderRows = (scope: TransferBucketScope): Row[] =>
  bucketRows(scope, [jsApi.messageGet, jsApi.streamPurge], "§8 read and remove one bucket's transfers");
