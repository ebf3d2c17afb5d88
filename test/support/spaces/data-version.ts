import type { NatsConnection } from "@nats-io/transport-node";
import { bucketOf } from "../../../shared/core/broker/storage/bucket.ts";

/** Makes the space look as if it had had this many migrations. */
export const setSpaceVersion = (store: NatsConnection, version: number, space = "main") =>
  bucketOf({ store, space }, "records").update("migrations.space", () => ({ version }));
