/**
 * Handles `transcript-receive`, which moves an uploaded transcript from a manager's upload bucket to that manager's
 * disk. Also removes abandoned uploads. A credential can read only one bucket, so each gets its own connection.
 */
import type { NatsConnection } from "@nats-io/transport-node";
import type { Connection } from "../../../shared/core/broker/connection/connect.ts";
import { ApiCode, apiNumber } from "../../../shared/core/broker/errors.ts";
import { type Call, callBuiltin } from "../../../shared/endpoints/client/caller.ts";
import { TRANSFER_BUCKET_CLUSTER, TRANSFER_CLUSTER } from "../../../shared/agents/contract/transfer.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import type { SpaceScope } from "../../../shared/daemon/scope.ts";
import type { JoinedSpace } from "../join-space.ts";
import { resolveManager } from "../routing/remotes.ts";
import { type RoutingContext, assertAdmin } from "../routing/access.ts";
import { type UploadBucket, managersWithUploads, openBucket } from "./bucket.ts";
import { type SendPiece, receiveTranscript } from "./receive.ts";
import { TRANSFER_IDLE_MS } from "../host/staging.ts";

export type BucketAccess = {
  readonly space: string;
  readonly store: NatsConnection;
  readonly connectReader: (instanceId: string) => Promise<Connection>;
};

export function bucketAccess(
  scope: SpaceScope,
  { store, credential, incarnation }: JoinedSpace["instance"],
): BucketAccess {
  const reader = { profile: "transfer-reader", account: "store", epoch: incarnation.epoch } as const;
  return {
    space: scope.space,
    store: store.nc,
    connectReader: async (instanceId) =>
      scope.connectForTask("transfer", await credential({ ...reader, instanceId }, { renew: false })),
  };
}

async function withBucket<T>(
  access: BucketAccess,
  instanceId: string,
  run: (bucket: UploadBucket) => Promise<T>,
): Promise<T> {
  const reader = await access.connectReader(instanceId);
  try {
    return await run(openBucket(reader.nc, access.space, instanceId));
  } finally {
    await reader.close();
  }
}

export function transferHandlers(context: RoutingContext, access: BucketAccess, call: Call): HandlerTable {
  return handlersOf(TRANSFER_CLUSTER, {
    "transcript-receive": async ({ instanceId, hex: digestHex }, { caller }) => {
      await assertAdmin(context, caller);
      const { owner } = caller.principal;
      // Refuses another owner's remote manager.
      await resolveManager(context, owner, instanceId);
      const sendPiece: SendPiece = (piece) => context.fleet.call(instanceId, "stage", { owner, hex: digestHex, piece });
      return withBucket(access, instanceId, (bucket) =>
        receiveTranscript(bucket, digestHex, sendPiece).catch(async (thrown: unknown) => {
          if (apiNumber(thrown) !== ApiCode.StreamNotFound) throw thrown;
          // This manager has no bucket yet, so ask the provisioner to create one.
          await callBuiltin(call, TRANSFER_BUCKET_CLUSTER, "transfer-bucket", { instanceId });
          return receiveTranscript(bucket, digestHex, sendPiece);
        }),
      );
    },
  });
}

export async function removeIdleUploads(access: BucketAccess, now = Date.now()): Promise<void> {
  for (const instanceId of await managersWithUploads(access.store, access.space)) {
    await withBucket(access, instanceId, (bucket) => bucket.removeIdleSince(now - TRANSFER_IDLE_MS));
  }
}
