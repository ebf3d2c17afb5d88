/**
 * Delivers a service's inputs in order, through a temporary push consumer. The backlog quota limits how many can wait.
 *
 * Invariant: no input is skipped. After a lost delivery or missed heartbeats the feed fails, and processing restarts
 * from the stored cursor. The nats.js ordered consumer is not used because it resumes from a position in memory, which
 * skips inputs if the broker lost messages.
 */
import { type Msg, type Subscription, nuid } from "@nats-io/transport-node";
import { hedge } from "../../../shared/core/async/hedge.ts";
import { apiRequest } from "../../../shared/core/broker/api.ts";
import { newInbox } from "../../../shared/core/broker/connection/inbox.ts";
import { jsApi, parseAck } from "../../../shared/core/contract/broker-subjects.ts";
import { CotalError, ErrorCode } from "../../../shared/core/contract/errors.ts";
import { Header } from "../../../shared/core/contract/headers.ts";
import { type Input, parseInput } from "./inputs.ts";
import { originOf } from "../../../shared/serving/contract/subjects.ts";
import type { ServingStore } from "../store.ts";

const HEARTBEAT_MS = 1000;
const SILENCE_MS = 5 * HEARTBEAT_MS;
/** For minutes after a server has crashed, a cluster still places new consumers on it, and then nobody answers. */
const CREATE_HEDGE = { afterMs: 750, attempts: 5 };

export type FeedHandlers = {
  /** `remaining` is the number of stored inputs after this one. */
  readonly onInput: (input: Input, remaining: number) => void;
  /** Called about once a second while there are no inputs. */
  readonly onIdle: () => void;
  readonly onFailure: (error: CotalError) => void;
};

/** Starts after the stream sequence `cursor`, and returns a function that stops the feed. */
export function feedInputs(store: ServingStore, service: number, cursor: number, handlers: FeedHandlers): () => void {
  let received = 0;
  let subscription: Subscription | undefined;
  let isStopped = false;
  const stop = (): void => {
    isStopped = true;
    clearTimeout(silence);
    subscription?.unsubscribe();
  };
  const fail = (cause: unknown): void => {
    if (isStopped) return;
    stop();
    handlers.onFailure(new CotalError(ErrorCode.Unavailable, "the feed of inputs was interrupted", { cause }));
  };
  const receive = (message: Msg): void => {
    silence.refresh();
    // A message without an ack subject is a heartbeat, whose header has the number of deliveries sent so far.
    const delivery = parseAck(message.reply);
    if (delivery !== undefined) received += 1;
    const sent = delivery?.consumerSequence ?? Number(message.headers?.get(Header.LastConsumer));
    if (sent !== received) return fail("a delivery was lost");
    if (delivery === undefined) return handlers.onIdle();
    handlers.onInput(parseInput(delivery.streamSequence, originOf(message.subject), message.data), delivery.pending);
  };
  const subscribe = (inbox: string): void => {
    if (isStopped) return;
    silence.refresh();
    subscription = store.nc.subscribe(inbox, {
      callback: (error, message) => (error === null ? receive(message) : fail(error)),
    });
  };
  const silence = setTimeout(() => fail("the broker sent no heartbeat"), SILENCE_MS);
  hedge(CREATE_HEDGE, () => createConsumer(store, service, cursor))
    .then(subscribe)
    .catch(fail);
  return stop;
}

/** Returns its delivery subject. It delivers nothing until that has a subscriber, and expires if none comes. */
async function createConsumer(
  { nc, stream, subjects }: ServingStore,
  service: number,
  cursor: number,
): Promise<string> {
  const inbox = newInbox(nc);
  const name = nuid.next();
  await apiRequest(nc, jsApi.consumerCreate(stream, name), `follow the inputs in ${stream}`, {
    stream_name: stream,
    config: {
      name,
      filter_subject: subjects.inputs(service),
      deliver_subject: inbox,
      deliver_policy: "by_start_sequence",
      opt_start_seq: cursor + 1,
      ack_policy: "none",
      idle_heartbeat: HEARTBEAT_MS * 1e6,
      inactive_threshold: SILENCE_MS * 1e6,
      mem_storage: true,
      num_replicas: 1,
    },
  });
  return inbox;
}
