/** `transfer-bucket`: creates the object store in which a manager receives transcripts (§8). */
import { ensureStreams } from "../../../shared/core/broker/streams/ensure.ts";
import { transferStream } from "../../../shared/core/broker/streams/resources.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";
import { TRANSFER_BUCKET_CLUSTER } from "../../../shared/agents/contract/transfer.ts";
import { type HandlerTable, handlersOf } from "../../../shared/endpoints/server/handlers.ts";
import type { SpaceContext } from "../context.ts";

export const transferBucketHandlers = (context: SpaceContext): HandlerTable =>
  handlersOf(TRANSFER_BUCKET_CLUSTER, {
    "transfer-bucket": async ({ instanceId }) => {
      const creator = await context.transferCreator?.(instanceId);
      if (creator === undefined) throw notExecuted(ErrorCode.FailedPrecondition, "an open space has no managers");
      try {
        await ensureStreams(creator.nc, [transferStream(context.space, instanceId, context)]);
      } finally {
        await creator.close();
      }
      return {};
    },
  });
