/** Sets a test space's member group count before any writer starts. */
import type { NatsConnection } from "@nats-io/transport-node";
import { leaderLast } from "../../../shared/core/broker/storage/reads.ts";
import { kvKey } from "../../../shared/core/contract/broker-subjects.ts";
import { bucketStream, spaceNames } from "../../../shared/core/contract/names.ts";
import { SPACE_KEY } from "../../../shared/messaging/contract/channel-config.ts";
import { LONG_TIMEOUT } from "../broker/request-timeout.ts";

export async function inGroups(store: NatsConnection, groups: number): Promise<void> {
  const { channels } = spaceNames("main").bucket;
  const subject = kvKey(channels, SPACE_KEY);
  const row = await leaderLast(store, bucketStream(channels), subject);
  const settings = JSON.parse(new TextDecoder().decode(row?.data)) as object;
  await store.request(subject, JSON.stringify({ ...settings, groups }), LONG_TIMEOUT);
}
