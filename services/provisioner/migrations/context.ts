/** What the migrations of a space work with. */
import type { NatsConnection } from "@nats-io/transport-node";
import type { SpaceContext } from "../context.ts";

export type MigrationContext = Pick<SpaceContext, "space" | "names" | "store" | "writer" | "replicas" | "now"> & {
  /** Runs `change` on a connection with the `store-upgrader` profile, which may write what `store` may only read. */
  readonly withUpgrader: (change: (upgrader: NatsConnection) => Promise<void>) => Promise<void>;
};
