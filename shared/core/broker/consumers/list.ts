/** Lists a stream's consumers. If one has no leader, throws `unavailable` instead of returning a partial list. */
import type { NatsConnection } from "@nats-io/transport-node";
import type { ConsumerInfo } from "@nats-io/jetstream";
import { isCountingConsumer } from "./count.ts";
import { type DurableState, stateOf } from "./durable-state.ts";
import { jsApi } from "../../contract/broker-subjects.ts";
import { isFromLeader, noLeaderError } from "../leader-answer.ts";
import { apiRequest } from "../api.ts";

/** `missing` names the consumers that did not answer. */
type Page<T> = { readonly total: number; readonly consumers?: T[] | null; readonly missing?: string[] | null };

export async function* consumersOf(nc: NatsConnection, stream: string): AsyncGenerator<DurableState> {
  for await (const info of list<ConsumerInfo>(nc, stream, jsApi.consumerList(stream))) {
    if (!isFromLeader(nc, info) && !isCountingConsumer(info.name)) throw noLeaderError(`${info.name} of ${stream}`);
    yield stateOf(info);
  }
}

/** Only the names, which is much cheaper: the broker does not have to query each consumer. */
export const consumerNames = (nc: NatsConnection, stream: string): AsyncGenerator<string> =>
  list(nc, stream, jsApi.consumerNames(stream));

async function* list<T>(nc: NatsConnection, stream: string, subject: string): AsyncGenerator<T> {
  for (let offset = 0; ;) {
    const page = (await apiRequest(nc, subject, `list the consumers of ${stream}`, { offset })) as Page<T>;
    // A consumer that only counted messages may have been removed while the list was made.
    const leaderless = page.missing?.find((name) => !isCountingConsumer(name));
    if (leaderless !== undefined) throw noLeaderError(`${leaderless} of ${stream}`);
    const consumers = page.consumers ?? [];
    yield* consumers;
    const listed = consumers.length + (page.missing?.length ?? 0);
    offset += listed;
    if (listed === 0 || offset >= page.total) return;
  }
}
